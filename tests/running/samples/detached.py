import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

_SERVER = """
import os, signal, time
if os.fork() == 0:
    os.setsid()
    while time.process_time() < 0.3: pass
    print(os.getpid(), flush=True)
    os.close(1)
    signal.pause()
"""


class Detached(SynchronousTestCase):
    def test_leaves_a_server(self):
        pid = subprocess.check_output([sys.executable, "-c", _SERVER], text=True)
        self.assertTrue(Path(f"/proc/{int(pid)}").exists())
        Path("../server.pid").write_text(pid)
