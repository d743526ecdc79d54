"""Shifts the clock of each Python process that has this directory on its path. Forks can shift it again."""

import os
import time

time.time = lambda real=time.time: real() + float(os.environ.get("CLOCK_OFFSET_S", "0"))
