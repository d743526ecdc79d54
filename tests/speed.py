"""Removes costs that every test would pay. Importing this module changes the process."""

import atexit
import gc
import os
import shutil
import tempfile
from pathlib import Path

from argon2 import PasswordHasher
from hypothesis.configuration import set_hypothesis_home_dir
from twisted.internet.protocol import Factory
from twisted.trial import _synctest

from penncloud.services.identity import passwords

# The processes of a run share their compiled templates in this directory.
if "PENNCLOUD_TEST_CACHE" not in os.environ:
    os.environ["PENNCLOUD_TEST_CACHE"] = tempfile.mkdtemp(prefix="penncloud-tests-")
    atexit.register(shutil.rmtree, os.environ["PENNCLOUD_TEST_CACHE"], ignore_errors=True)
CACHE = os.environ["PENNCLOUD_TEST_CACHE"]

# The fastest parameters of argon2.
QUICK = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
passwords.default_hasher = lambda: QUICK

# Each worker would have its own, and compute the tables of characters again.
set_hypothesis_home_dir(Path(__file__).parents[1] / ".hypothesis")

# Workers would send two lines of log to trial for each connection.
Factory.noisy = False

# At its end, each worker would spend many seconds on collecting the garbage of all its tests.
atexit.register(gc.freeze)


def _collect_young_garbage(_modules):
    """Free the objects of the previous test while they are still in the processor's cache."""
    gc.collect(0 if gc.get_count()[1] < 50 else 1)


# Before each test, trial calls this to reset the warnings of all modules. That takes longer than most
# tests, and Python does it anyway when trial changes the filters.
_synctest._setWarningRegistryToNone = _collect_young_garbage
