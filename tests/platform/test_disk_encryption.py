from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.disks.disk_encryption import DiskEncryption


class DiskEncryptionTests(SynchronousTestCase):
    def setUp(self):
        self.root = Path(self.mktemp()).resolve()
        for each in (
            "my data/cloud",
            "proc/self",
            "sys/dev/block",
            "sys/class/block",
            "dev/mapper",
        ):
            (self.root / each).mkdir(parents=True)
        self.outputs = {}
        self.device("sda")
        self.device("sda/sda1")
        self.device("luks", "sda1", uuid="CRYPT-LUKS2-0123-data")
        (self.root / "dev/mapper/data").symlink_to("../luks")

    def device(self, name, *below, uuid=""):
        path = self.root / "sys/devices" / name
        path.mkdir(parents=True)
        if "/" in name:
            (path / "partition").touch()
        if uuid:
            (path / "dm").mkdir()
            (path / "dm/uuid").write_text(uuid)
        self.link(path / "slaves", *below)
        for each in ("sys/class/block", "sys/dev/block"):
            (self.root / each / path.name).symlink_to(path)
        return path.name

    def link(self, directory, *devices):
        directory.mkdir(parents=True, exist_ok=True)
        for each in devices:
            (directory / each).symlink_to(self.root / "sys/class/block" / each)

    def covers(self, device, kind="ext4", source="/dev/mapper/data"):
        """The name of a device stands for its number. The root and a hidden mount are encrypted."""
        place = f"{self.root}/my data".replace(" ", r"\040")
        (self.root / "proc/self/mountinfo").write_text(
            f"2 1 luks / {place} rw - ext4 /dev/luks rw\n"
            f"3 2 {device} / {place} rw shared:1 - {kind} {source} rw\n"
            f"4 3 luks / {place}/cl rw - ext4 /dev/luks rw\n"
            "1 0 luks / / rw - ext4 /dev/luks rw\n"
        )
        encryption = DiskEncryption(self.root, lambda program, *_: self.outputs[program])
        return encryption.covers(f"{self.root}/my data/cloud")

    def test_every_way_to_a_disk_has_to_pass_dm_crypt(self):
        for device, expected in (
            ("sda1", False),
            ("luks", True),
            (self.device("md0", "luks"), True),
            (self.device("md0/md0p1"), True),
            (self.device("volume", "md0p1", uuid="LVM-0123"), True),
            (self.device("extended", "luks", "sda1", uuid="LVM-0123"), False),
            (self.device("checked", "sda1", uuid="CRYPT-INTEGRITY-data"), False),
            (self.device("loop0"), None),
        ):
            self.assertIs(self.covers(device), expected, device)

    def test_file_systems_without_a_device(self):
        found = [self.covers("0:30", kind) for kind in ("overlay", "nfs4", "ecryptfs")]
        self.assertEqual(found, [None, None, True])

    def test_all_devices_of_btrfs_count(self):
        for device, expected in (("luks", True), ("sda1", False)):
            self.link(self.root / "sys/fs/btrfs/0123/devices", device)
            self.assertIs(self.covers("0:30", "btrfs"), expected)

    def test_zfs_encrypts_by_itself_or_is_on_luks(self):
        for cipher, device, expected in (
            ("aes-256-gcm", "sda1", True),
            ("off", "mapper/data", True),
            ("off", "sda1", False),
        ):
            self.outputs = {"zfs": f"{cipher}\n", "zpool": f"tank\t9G\n\t/dev/{device}\t9G\n"}
            self.assertIs(self.covers("0:30", "zfs", "tank/data"), expected)

    def test_a_system_without_proc_is_unknown(self):
        self.assertIsNone(DiskEncryption(self.root).covers(str(self.root)))
