"""Changes files in a cloud, and prints how soon Nextcloud's desktop app has them. It polls once a day.

suite_desktop.py runs it in a network that has only loopback: `isolated_desktop DIRECTORY single|cluster`
"""

import os
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from penncloud.store.placement.tablets import row_hash
from tests.interop.dav_servers import PASSWORD, USERS, send
from tests.processes.cluster import RunningCluster
from tests.waiting import PATIENCE_S, wait_until

_SETUPS = {"single": ["--single"], "cluster": ["--http=2"]}
_SETTINGS = r"""
[Nextcloud]
remotePollInterval={poll_ms}
forceSyncInterval=86400000
[Accounts]
version=2
0\version=1
0\url={url}
0\authType=webflow
0\webflow_user={user}
0\dav_user={user}
0\Folders\1\version=2
0\Folders\1\localPath={files}/
0\Folders\1\targetPath=/
"""
# The app reads its password from a keyring.
_SESSION = """
printf keyring | gnome-keyring-daemon --unlock --components=secrets
printf %s "$2" | secret-tool store --label=cloud server Nextcloud type plaintext user "$1"
exec nextcloud --background --logfile - --logflush
"""
_CHANGES = 10


class DesktopApp:
    """The app of the first user. It ends with the namespace."""

    def __init__(self, home, url, poll_ms=86_400_000):
        self._url, self._files, self._log = url, home / "files", home / "log"
        settings = home / ".config/Nextcloud/nextcloud.cfg"
        settings.parent.mkdir(parents=True)
        self._files.mkdir()
        settings.write_text(
            _SETTINGS.format(poll_ms=poll_ms, url=url, user=USERS[0], files=self._files)
        )
        environment = {"HOME": str(home), "PATH": os.defpath, "QT_QPA_PLATFORM": "offscreen"}
        environment |= {"XDG_CURRENT_DESKTOP": "GNOME", "QT_QUICK_BACKEND": "software"}
        # The path of the keyring's socket can have only 107 bytes.
        self._sockets = TemporaryDirectory(prefix="penncloud-desktop-")
        environment["XDG_RUNTIME_DIR"] = self._sockets.name
        command = [
            "dbus-run-session",
            "--",
            "sh",
            "-c",
            _SESSION,
            "sh",
            f"{USERS[0]}:{url}:0",
            PASSWORD,
        ]
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    @property
    def log(self):
        return self._log.read_text(errors="replace")

    def wait(self, condition):
        wait_until(condition, lambda: self.log[-5000:], PATIENCE_S, look_s=0.01)

    def receive(self, path):
        """Upload a file when the app is idle. Return the seconds from then until the app has it."""
        self.wait(lambda: time.time() - self._log.stat().st_mtime > 1)
        began, told = time.monotonic(), self.log.count('"notify_file"')
        send(self._url, "PUT", f"dav/{path}", b"text")
        self.wait((self._files / path).exists)
        delay_s = time.monotonic() - began
        self.wait(lambda: self.log.count('"notify_file"') > told)
        return delay_s


def main(directory, setup):
    assert os.getpid() == 1, "the app calls home, so it needs namespaces"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    cloud = RunningCluster(f"{directory}/cloud", _SETUPS[setup])
    cloud.start()
    cloud.penncloud("user", "add", USERS[0], stdin=PASSWORD.encode())
    app = DesktopApp(Path(directory, "home"), cloud.url)
    app.wait(lambda: '"authenticated"' in app.log)
    cloud.penncloud("group", "create", "lab")
    cloud.penncloud("group", "add", "lab", USERS[0])
    cloud.penncloud("group", "set", "lab", "--folder")
    for title, folder in (("own files", ""), ("team folder", "lab/")):
        delays = [app.receive(f"{folder}{number}.txt") for number in range(_CHANGES)]
        print(f"{setup}, {title}: median {median(delays):.2f} s, slowest {max(delays):.2f} s")
    if setup == "cluster":
        position = row_hash(f"files/{USERS[0]}".encode())
        [tablet] = [x for x in cloud.status["tablets"] if position in range(*x["range"])]
        cloud.kill(tablet["primary"])
        print(f"cluster, after the primary was killed: {app.receive('failover.txt'):.2f} s")


if __name__ == "__main__":
    main(*sys.argv[1:])
