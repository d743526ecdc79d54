"""Two computers with Nextcloud's sync client, and a cluster with two frontends."""

from __future__ import annotations

import random
import shutil
from functools import partial
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.long import IS_LONG
from tests.processes.cluster import WITHOUT_REPLICAS, RunningCluster
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until
from tests.web.nextcloud.device import PROGRAM, Device

PHASE = "servers"

_PASSWORD = "correct horse battery"
_ODD_NAMES = (
    *("a b", "100%", "%41", "a#b?c", "a+b&c=d;e", "l'été", "日本語", "😀", "~tilde", ".hidden"),
    *("[x] {y} (1)", "@$!^`,", "é" * 100),
)
_LARGE = random.Random(1).randbytes(5_500_000)


class DesktopClientTests(SynchronousTestCase):
    if PROGRAM is None:
        skip = "no nextcloudcmd"

    def setUp(self) -> None:
        directory = Path(self.mktemp()).absolute()
        self.cluster = RunningCluster(str(directory / "cluster"), [*WITHOUT_REPLICAS, "--http=2"])
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()
        User(self.cluster.url, "ann", timeout_s=60).sign_up(_PASSWORD)
        self.first, self.second = self.devices = [
            Device(directory / name, self.cluster.url, _PASSWORD) for name in ("first", "second")
        ]

    def sync(self) -> None:
        """Synchronize both devices, and check that they have the same files."""
        for device in (self.first, self.second, self.first):
            device.sync()
        self.assertEqual(self.first.contents(), self.second.contents())

    def test_changes_reach_the_other_device(self) -> None:
        first, second = self.first, self.second
        for number, name in enumerate(_ODD_NAMES):
            first.write(name, b"%d" % number)
            second.write(f"{name} folder/{name}", b"%d" % number)
        first.write("empty", b"")
        first.write("large", _LARGE)
        (first.files / "empty folder").mkdir()
        self.sync()
        self.assertEqual(first.contents()["large"], _LARGE)
        self.assertEqual(len(first.contents()), 3 * len(_ODD_NAMES) + 3)

        # Renames, moves, edits and deletions on both devices.
        (first.files / "large").rename(first.files / "empty folder" / "moved")
        (first.files / "😀 folder").rename(first.files / "empty folder" / "folder")
        first.write("100%", b"edited")
        shutil.rmtree(first.files / "%41 folder")
        second.write("large, too", _LARGE + b"more")
        (second.files / "a b").unlink()
        (second.files / "a#b?c").rename(second.files / "renamed")
        expected = {**first.contents(), "renamed": b"3", "large, too": _LARGE + b"more"}
        del expected["a b"], expected["a#b?c"]
        self.sync()
        self.assertEqual(first.contents(), expected)

    @second_tier
    def test_conflict(self) -> None:
        """If a file is changed on both devices, both get both contents."""
        self.first.write("report.txt", b"original")
        self.sync()
        self.first.write("report.txt", b"changed by the first")
        self.second.write("report.txt", b"and by the second")
        self.sync()
        contents = self.first.contents()
        self.assertEqual(contents["report.txt"], b"changed by the first")
        self.assertEqual(len(contents), 2)
        self.assertIn(b"and by the second", contents.values())

    @second_tier
    def test_restored_backup(self) -> None:
        """Devices keep the files and contents that are newer than the backup, and upload them again."""
        backups = str(Path(self.mktemp()).absolute())
        self.first.write("unchanged", b"")
        self.first.write("report.txt", b"original")
        self.first.sync()
        self.cluster.penncloud("backup", backups)
        self.first.write("report.txt", b"changed later")
        self.first.write("folder/new.txt", b"added later")
        self.first.sync()
        self.cluster.penncloud("restore", backups, "--stop-frontends", "--replace")
        wait_until(
            lambda: self.first.start().wait(PATIENCE_S) == 0, "no frontend has started", PATIENCE_S
        )
        self.sync()
        contents = self.second.contents()
        self.assertEqual(contents.get("folder/new.txt"), b"added later")
        self.assertIn(b"changed later", contents.values())

    @second_tier
    def test_failures_of_frontends(self) -> None:
        """Frontends fail while both devices synchronize. Afterwards, both have all changes.

        The client undoes the renaming of a local file if the request for it fails, so files may have their
        old names.
        """
        # The client would ask the user what to do if all files had changed.
        self.first.write("unchanged", b"")
        self.sync()
        chance = random.Random(2)
        for number in range(4 if IS_LONG else 2):
            expected: set[bytes] = set()
            for device in self.devices:
                files = _own_files(device)
                for _ in range(10):
                    _change(device, files, chance)
                device.write("both", f"{number} {device.directory.name}".encode())
                expected |= {*files.values(), f"{number} {device.directory.name}".encode()}
            running = [device.start() for device in self.devices]
            self.first.wait_for_upload(running[0])
            victim = f"http-{1 + number % 2}"
            self.cluster.kill(victim)
            for process in running:
                process.wait()
            is_restarted = partial(self.cluster.is_listening, victim)
            wait_until(is_restarted, f"{victim} is not restarted", PATIENCE_S)
        self.sync()
        self.assertLessEqual(expected, set(self.first.contents().values()))


def _own_files(device: Device) -> dict[str, bytes]:
    """Return the files in the folder that only this device changes."""
    return {
        name: content
        for name, content in device.contents().items()
        if name.startswith(f"{device.directory.name}/") and content is not None
    }


def _change(device: Device, files: dict[str, bytes], chance: random.Random) -> None:
    """Create, edit, rename, move or delete one of the `files` of a device."""
    name = f"{device.directory.name}/{chance.choice(('', 'a/', 'b/'))}{chance.choice(_ODD_NAMES)}"
    action = chance.choice(("write", "write", "move", "delete")) if files else "write"
    if action == "write":
        files[name] = chance.randbytes(chance.choice((0, 100, 100_000, 3_000_000)))
        device.write(name, files[name])
        return
    old = chance.choice(sorted(files))
    content = files.pop(old)
    if action == "delete":
        (device.files / old).unlink()
        return
    (device.files / name).parent.mkdir(exist_ok=True)
    (device.files / old).rename(device.files / name)
    files[name] = content
