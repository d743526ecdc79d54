"""One byte of a stored photo changes on a single machine, with and without a backup."""

import json
import random
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import RunningCluster
from tests.processes.user import RequestFailed, User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PHOTO, OTHER = (random.Random(seed).randbytes(2_500_000) for seed in (1, 2))
PASSWORD = "a long password of ada"
LABEL = "ada: the file “photo.jpg”"


class DamagedPhotoTests(SynchronousTestCase):
    def setUp(self):
        self.directory = Path(self.mktemp()).absolute()
        self.directory.mkdir()
        self.cluster = RunningCluster(str(self.directory / "data"), ["--single"])
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()
        self.cluster.penncloud("user", "add", "ada", stdin=PASSWORD.encode())
        self.ada = User(self.cluster.url, "ada", timeout_s=PATIENCE_S)
        self.ada.log_in(PASSWORD)
        self.ada.upload("photo.jpg", PHOTO)
        self.ada.upload("other.jpg", OTHER)

    def flip(self, needle):
        """Change the first of these bytes on the disk, while the cloud is stopped."""
        self.cluster.stop()
        files = self.cluster.layout.root.rglob("*.values")
        [path] = [each for each in files if needle in each.read_bytes()]
        with path.open("r+b") as file:
            file.seek(path.read_bytes().index(needle))
            file.write(bytes([needle[0] ^ 1]))
        self.cluster.start()

    def change_a_byte(self):
        """Damage the photo, and let a download find that."""
        self.flip(PHOTO[1_500_000:1_500_064])
        self.assertIsNone(self.download())
        self.assertEqual(self.ada.download("other.jpg"), OTHER)

    def download(self):
        try:
            return self.ada.download("photo.jpg")
        except RequestFailed:
            return None

    def details(self, subject):
        findings = json.loads(self.cluster.penncloud("doctor", "--json", expect=None).stdout)
        return [
            x
            for each in findings["findings"]
            if each["subject"] == subject
            for x in each["details"]
        ]

    def notifications(self, user):
        return self.cluster.penncloud("notification", "list", user).stdout.decode()

    @second_tier
    def test_with_a_backup_the_photo_heals_itself(self):
        target, key = self.directory / "backups", self.directory / "key"
        self.cluster.penncloud("backup-plan", "set", str(target), f"--key-file={key}")
        wait_until(lambda: list(target.glob("backups/*/manifest.json")), "no backup", PATIENCE_S)
        self.change_a_byte()
        wait_until(lambda: LABEL in self.notifications("admin"), "nobody is told", PATIENCE_S)
        self.assertEqual(self.download(), PHOTO)
        self.assertEqual(self.details("damaged data"), [])
        self.assertIn(f"{LABEL} (repaired from", self.details("repairs")[0])
        self.assertNotIn("photo.jpg", self.notifications("ada"))

    @second_tier
    def test_without_a_backup_it_is_named_until_it_is_deleted(self):
        self.change_a_byte()
        self.assertEqual(self.details("damaged data"), [LABEL])
        self.assertEqual(
            self.cluster.penncloud("damage", "list", expect=1).stdout.decode(), LABEL + "\n"
        )
        wait_until(lambda: "photo.jpg" in self.notifications("ada"), "ada is not told", PATIENCE_S)
        self.cluster.penncloud(
            "backup", str(self.directory / "partial"), "--allow-missing", expect=None
        )
        done = self.cluster.penncloud(
            "restore",
            str(self.directory / "partial"),
            "--user=ada",
            "--folder=photo.jpg",
            "--replace",
            expect=1,
        )
        self.assertIn(b"photo.jpg", done.stdout + done.stderr)
        body = json.dumps({"folder": "root", "items": [{"name": "photo.jpg"}]}).encode()
        answer = self.ada.request(
            "POST", "/file/delete", [body], {"content-type": "application/json"}
        )
        self.assertEqual(answer.status, 200, answer.body)
        self.assertEqual(self.details("damaged data"), [])
        wait_until(
            lambda: "Removed" in self.notifications("ada"), "it stays in the trash", PATIENCE_S
        )
        self.cluster.penncloud("backup", str(self.directory / "complete"))

    @second_tier
    def test_a_restore_replaces_it_if_the_cloud_does_not_find_the_backup(self):
        self.cluster.penncloud("backup", str(self.directory / "backups"))
        moved = (self.directory / "backups").rename(self.directory / "moved")
        self.change_a_byte()
        self.cluster.penncloud(
            "restore", str(moved), "--user=ada", "--folder=photo.jpg", "--replace"
        )
        self.assertEqual(self.download(), PHOTO)
        self.cluster.penncloud("damage", "list")

    @second_tier
    def test_the_command_deletes_a_damaged_contact_after_a_confirmation(self):
        note = PHOTO[:60_000].hex()
        card = f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:Grace\r\nNOTE:{note}\r\nEND:VCARD\r\n"
        (self.directory / "grace.vcf").write_text(card)
        self.cluster.penncloud("import", "contacts", "ada", str(self.directory / "grace.vcf"))
        self.flip(note[1000:1016].encode())
        self.cluster.penncloud("backup", str(self.directory / "backups"), expect=None)
        self.assertIn(
            "“Grace”", self.cluster.penncloud("damage", "delete", expect=2).stdout.decode()
        )
        self.cluster.penncloud("damage", "list", expect=1)
        self.cluster.penncloud("damage", "delete", "--yes")
        self.cluster.penncloud("damage", "list")

    @second_tier
    def test_the_command_repairs_it_from_another_target(self):
        self.cluster.penncloud("backup", str(self.directory / "backups"))
        moved = (self.directory / "backups").rename(self.directory / "moved")
        self.change_a_byte()
        self.assertIn(LABEL, self.cluster.penncloud("damage", "repair", str(moved)).stdout.decode())
        self.assertEqual(self.download(), PHOTO)
