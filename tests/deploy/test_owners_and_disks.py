"""Data directories of another user, and on disks that are missing, full or read-only."""

import errno
import io
import os
import shutil
import tempfile
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path, PurePosixPath

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.cli._main import parser, run_parser
from penncloud.deploy.child import rotated_log
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.machines.directory_lock import lock_directory
from penncloud.deploy.systemd_units import SINGLE, Paths, plan_directory, plan_installation, service
from penncloud.platform.disks.disk_problems import (
    DISK_VARIABLE,
    explained,
    mount_advice,
    require_access,
    require_disk,
)
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.plain_files import PlainFiles, as_owner_of, replace_file
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.storage.files import Directory, write_file

OWNER = 4711


class OwnerTests(SynchronousTestCase):
    def setUp(self):
        if os.geteuid() != 0:
            raise SkipTest("only root can act as two users")
        self.outside = Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.outside)
        self.outside.chmod(0o755)
        self.root = self.outside / "data"
        self.root.mkdir()
        os.chown(self.root, OWNER, OWNER)
        self.layout = Layout(self.root)
        lock_directory(self.layout).release()
        self.parser = parser("ca")

    def of_root(self):
        return sorted(each.name for each in self.outside.rglob("*") if each.lstat().st_uid == 0)

    def ca(self, command):
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()) as errors:
            run_parser(self.parser, ["ca", command, f"--data={self.root}"])
        return errors.getvalue()

    def test_files_belong_to_the_owner_from_their_creation(self):
        storage = str(self.layout.data("storage-1"))
        DirectoryLock(storage).release()
        PlainFiles(storage).create("table").close()
        RealDisk(storage, None).makedirs("lsm/log")
        self.layout.authority.mkdir(parents=True)
        replace_file(self.layout.authority / "key", b"", 0o600)
        rotated_log(str(self.layout.log("http-1")), "text")
        self.assertEqual(self.of_root(), [])

    def test_owner_learns_the_remedy_and_any_command_of_root_repairs(self):
        self.ca("init")
        os.chown(self.layout.authority, 0, 0)
        with as_owner_of(self.root):
            text = self.ca("init")
            self.assertRaises(PermissionError, require_access, self.root)
        self.assertIn(f"{self.layout.authority} belongs to root", text)
        self.assertIn(f"`chown -hR {OWNER}:{OWNER} {self.root}`", text)
        self.ca("show")
        self.assertEqual(self.of_root(), [])

    def test_chown_is_suggested_only_for_a_data_directory(self):
        for name, is_suggested in (("new", False), ("etc/agent-1.toml", True)):
            with as_owner_of(self.root):
                text = explained(OSError(errno.EACCES, "denied", str(self.outside / name)))
            self.assertEqual("chown" in text, is_suggested, text)

    def test_log_of_root_does_not_stop_the_owner(self):
        log = self.layout.log("http-1")
        log.touch(0o600)
        with as_owner_of(self.root):
            rotated_log(str(log), "text")
        self.assertEqual(self.of_root(), ["http-1.log.other-user"])

    def test_links_and_other_files_of_root_give_the_owner_nothing(self):
        secret, etc = self.outside / "secret", self.layout.etc
        secret.write_text("secret")
        (self.root / "notes").touch()
        (etc / "hard").hardlink_to(self.root / "notes")
        with as_owner_of(self.root):
            (etc / "folder").symlink_to(self.outside)
            for name in ("a.new", "a.log", "LOCK"):
                (etc / name).symlink_to(secret)
        replace_file(etc / "a", b"new", 0o644)
        replace_file(etc / "folder/b", b"new", 0o644)
        rotated_log(str(etc / "a.log"), "text")
        self.assertRaises(ConfigurationError, DirectoryLock, str(etc))
        self.layout.give_to_owner()
        self.assertEqual(self.of_root(), ["b", "hard", "notes", "secret"])
        self.assertEqual((secret.read_text(), (etc / "a.log").read_text()), ("secret", ""))

    def test_backup_of_root_goes_only_to_the_user_who_has_begun_the_target(self):
        target = Directory(self.root)
        write_file(target, "FORMAT", b"")
        for founder in (0, OWNER):
            os.chown(self.root / "FORMAT", founder, founder)
            target.lock()
            write_file(target, "packs/a", b"")
            target.close()
            self.assertEqual((self.root / "packs/a").stat().st_uid, founder)


class DiskTests(SynchronousTestCase):
    def setUp(self):
        self.disk = Path(self.mktemp()).resolve()
        self.layout = Layout(self.disk / "cloud")
        self.addCleanup(os.environ.pop, DISK_VARIABLE, None)

    def test_installed_service_creates_no_cloud(self):
        os.environ[DISK_VARIABLE] = str(self.disk)
        error = self.assertRaises(ConfigurationError, lock_directory, self.layout)
        self.assertIn(f"`mount {self.disk}`", str(error))
        self.assertFalse(self.disk.exists())
        self.layout.create()
        self.layout.configuration("agent-201").touch()
        os.environ[DISK_VARIABLE] = str(self.disk)
        lock_directory(self.layout).release()

    def test_installed_server_begins_only_on_its_disk(self):
        data = str(self.layout.root)
        require_disk(data)
        os.environ[DISK_VARIABLE] = str(self.disk)
        self.assertRaises(ConfigurationError, require_disk, data)
        DirectoryLock(data).release()
        require_disk(data)

    def test_unit_waits_for_its_disk_and_starts_with_it(self):
        data = PurePosixPath("/mnt/disk-1/cloud")
        planned = "".join(plan_directory(SINGLE, data, [], Paths().bin).files.values())
        self.assertIn(f"\nRequiresMountsFor={data}\n", planned)
        self.assertIn(f"\nEnvironment={DISK_VARIABLE}=/", planned)
        unit = service(SINGLE, Paths(configuration=data, disk=Path(data.parent)))
        self.assertIn("\nWantedBy=mnt-disk\\x2d1.mount\n", unit)

    def test_unit_may_write_to_the_second_disk(self):
        storage = {"id": "storage-1", "content_dir": "/large/cloud"}
        document = {"cluster": {"coordinators": ["127.0.0.1:8600"]}, "storage": storage}
        paths = PurePosixPath("/opt/bin"), PurePosixPath("/etc/cloud.toml")
        plan = plan_installation(document, ["storage"], *paths)
        self.assertIn("\nReadWritePaths=-/large/cloud\n", "".join(plan.files.values()))

    def test_disk_in_fstab_that_is_not_mounted(self):
        fstab = Path(self.mktemp())
        fstab.write_text("# /b x y\n\na / ext4 rw\nb none swap sw\nc /my\\040disk xfs nofail\n")
        self.assertIn("`mount '/my disk'`", mount_advice(Path("/my disk/backups"), fstab))
        self.assertEqual(mount_advice(Path("/b/c"), fstab), "")

    def test_full_and_read_only_disks(self):
        for number, text in ((errno.ENOSPC, "is full"), (errno.EROFS, "is read-only")):
            error = ConfigurationError("cannot write")
            error.__cause__ = OSError(number, "")
            self.assertIn(f"cannot write; the disk {text}, so", explained(error))
