"""`penncloud extract`. The oracles are the answers of each release, and Python's readers of the formats."""

import hashlib
import json
import mailbox
import os
import shutil
from contextlib import closing
from datetime import datetime

import icalendar

from penncloud.cli._progress import Progress
from penncloud.cli.exporting.directory import DirectoryOutput, open_journal
from penncloud.cli.exporting.writer import Writer
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.declarations import small_file
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.rows import USER_INDEX_ROW
from penncloud.store.lsm.keys import pack
from penncloud.store.lsm.record import encode
from tests.cli.exporting.case import MB, ExportCase, tree_of
from tests.compatibility.make_release_data import RELEASES
from tests.tiers import sample


def digest(content):
    return f"{len(content)} bytes {hashlib.sha256(content).hexdigest()[:16]}"


def subjects_in(path):
    with closing(mailbox.mbox(path)) as box:
        return [each["Subject"] for each in box]


def state_of(root):
    return {each: (each.stat().st_size, each.stat().st_mtime_ns) for each in root.rglob("*")}


class ReleaseTests(ExportCase):
    def unpack(self, archive):
        root = self.directory / archive.name
        shutil.unpack_archive(archive, root)
        return root

    def check_files(self, folder, expected):
        self.assertEqual(sorted(os.listdir(folder)), sorted(expected))
        for name, entry in expected.items():
            path = folder / name
            if entry["kind"] == "folder":
                self.check_files(path, entry["content"])
            elif path.suffix not in (".md", ".xlsx"):  # They get their unsaved edits.
                self.assertEqual(digest(path.read_bytes()), entry["content"], path)
                modified = datetime.fromisoformat(entry["modified"]).timestamp()
                self.assertEqual(int(path.stat().st_mtime), modified, path)

    def check(self, root, source, *options):
        self.output, before = root / f"from-{source}", state_of(root / source)
        self.extract(0, *options, source=root / source)
        self.assertEqual(state_of(root / source), before)
        alice = json.loads((root / "expected.json").read_text())["data"]["alice"]
        own = {name: x for name, x in alice["files"].items() if name not in ("lab", "club")}
        self.check_files(self.output / "alice/files/home", own)
        self.assertEqual(len(subjects_in(self.output / "alice/mail/Sent.mbox")), len(alice["sent"]))
        for path in self.output.rglob("*.ics"):
            self.assertEqual(icalendar.Calendar.from_ical(path.read_bytes()).name, "VCALENDAR")
        self.assertEqual({x.stat().st_mode & 0o77 for x in self.output.rglob("*")}, {0})

    def test_backups_and_data_directories_of_all_releases(self):
        for archive in sample(sorted(RELEASES.glob("*.tar.xz")), every=3):
            root = self.unpack(archive)
            self.check(root, "backup")
            self.check(root, "data", "--user=alice")

    def test_encrypted_backup_needs_its_key(self):
        root = self.unpack(RELEASES / "0.8.tar.xz")
        self.assertIn("--key-file", self.extract(2, source=root / "encrypted"))
        self.check(root, "encrypted", f"--key-file={root / 'recovery-key.txt'}", "--user=Alice")
        self.assertEqual(sorted(os.listdir(self.output)), [".penncloud-extract", "alice"])
        cards = b"".join(each.read_bytes() for each in self.output.rglob("*.vcf"))
        self.assertGreater(cards.count(b"BEGIN:VCARD\r\n"), 0)
        self.assertEqual(cards.count(b"BEGIN:VCARD\r\n"), cards.count(b"END:VCARD\r\n"))


class BackupTests(ExportCase):
    def test_damaged_value_costs_one_file_and_is_listed_by_every_run(self):
        contents = {name: self.upload(name, MB + 9000) for name in "abc"}
        self.back_up()
        intact = tree_of(self.backups)
        self.damage(self.backups, contents["b"][-100:])
        for _ in range(2):
            self.assertIn(
                "leavy/files/home/b: 9,000 bytes from offset 1,048,576 are", self.extract(1)
            )
        home = tree_of(self.output / "leavy/files/home")
        self.assertEqual(
            (home["a"], home["c"], home.get("b")), (contents["a"], contents["c"], None)
        )
        self.assertEqual(home["b.damaged"][:MB], contents["b"][:MB])
        self.assertEqual(len((self.output / "MISSING.txt").read_text().splitlines()), 1)
        for name, content in intact.items():
            (self.backups / name).write_bytes(content)
        self.extract()
        self.assertEqual((self.output / "leavy/files/home/b").read_bytes(), contents["b"])
        self.assertFalse((self.output / "MISSING.txt").exists())

    def test_the_intact_parts_after_the_damage_are_kept(self):
        video = self.upload("video", 5 * MB + 9000)
        self.back_up()
        expected = bytearray(video)
        for start in (0, 2 * MB, 3 * MB):
            self.damage(self.backups, video[start : start + 100])
            expected[start : start + MB] = bytes(MB)
        self.extract(1)
        self.assertTrue((self.output / "leavy/files/home/video.damaged").read_bytes() == expected)
        self.assertEqual(
            (self.output / "MISSING.txt").read_text().splitlines(),
            [
                "leavy/files/home/video: 1,048,576 bytes from offset 0 are replaced with zeros",
                "leavy/files/home/video: 2,097,152 bytes from offset 2,097,152 are replaced with zeros",
            ],
        )

    def damage_block(self, manifest, row, col):
        """Damage the block of the newest layer that has a cell."""
        cells, key = Repository(self.backups).indexed(manifest.tablets), pack(row, col)
        tablet = next(x for x in manifest.tablets if x.lo <= int.from_bytes(key[:4]) < x.hi)
        stack = cells.stack(tablet)
        layer = stack.layers[0]
        frame = next(each for each in stack.frames(layer) if each.last_key >= key)
        with (self.backups / "layers" / f"{layer.name}.cells").open("r+b") as file:
            file.seek(frame.offset + 4)
            file.write(b"\0\0\0\0")

    def test_damaged_layer_brings_back_no_old_version_and_keeps_unchanged_files(self):
        kept = self.upload("kept", 5000)
        old = self.upload("changed", 5000)
        self.back_up()
        tree = self.world.cloud.files.as_owner("leavy")
        before = dict(self.world.table.rows()[b"files/leavy"])
        home = self.world.cloud.files.home("leavy")
        upload = self.world.run(
            home.upload(ROOT, "changed", replace=self.world.run(tree.find(ROOT, "changed")).version)
        )
        self.world.run(upload.write(b"new"))
        self.world.run(upload.finish())
        cells = self.world.table.rows()[b"files/leavy"]
        changed = next(col for col in cells if cells[col] != before.get(col) and b"changed" in col)
        self.damage_block(self.back_up(), b"files/leavy", changed)
        self.assertIn("records of files/leavy are unreadable", self.extract(1))
        home = tree_of(self.output / "leavy/files/home")
        self.assertEqual(home["kept"], kept)
        self.assertNotIn(old, home.values())

    def test_owners_are_found_without_their_list(self):
        content = self.upload("photo", 5000)
        self.back_up()
        index = self.world.table.rows()[USER_INDEX_ROW.row()]
        for col, (_, value) in list(index.items()):
            self.world.run(self.world.table.put(USER_INDEX_ROW.row(), col, value))
        self.damage_block(self.back_up(), USER_INDEX_ROW.row(), next(iter(index)))
        self.extract(1)
        self.assertEqual((self.output / "leavy/files/home/photo").read_bytes(), content)

    def test_unplugged_target_is_no_damage_and_the_next_run_continues_within_a_file(self):
        video = self.upload("video", 40 * MB)
        self.back_up()
        first = self.count_reads(limit=25 * MB)
        self.assertIn("can no longer be read", self.extract(3))
        self.assertNotIn("leavy/files/home/video", tree_of(self.output))
        self.patched.restore()
        second = self.count_reads()
        self.assertIn("Continuing", self.extract())
        self.assertTrue((self.output / "leavy/files/home/video").read_bytes() == video)
        self.assertLess(sum(first + second), 42.1 * MB)

    def test_mbox_continues_at_a_message(self):
        subjects = self.add_mail(40, 100_000)
        self.back_up()
        reads, value = [], Repository.value

        def fail_once(repository, cell):
            reads.append(cell.row)
            if len(reads) == 30:
                raise OSError(28, "No space left on device")
            return value(repository, cell)

        self.patch(Repository, "value", fail_once)
        self.assertIn("run the command again", self.extract(1, "--user=leavy"))
        self.extract(0, "--user=leavy")
        self.assertEqual(subjects_in(self.output / "leavy/mail/INBOX.mbox")[-41:][1:], subjects)
        self.assertLessEqual(len(reads) - len(set(reads)), 4)

    def test_refusals(self):
        first = self.back_up()
        self.assertIn("no user or group nobody", self.extract(1, "--user=nobody"))
        self.extract()
        self.upload("later", 10)
        self.back_up()
        self.assertIn(f"--name {first.name}", self.extract(2))
        self.extract(0, f"--name={first.name}")
        self.output = self.backups / "inside"
        self.assertIn("outside of", self.extract(2))
        self.output = self.directory
        self.assertIn("not empty", self.extract(2))


class NameTests(ExportCase):
    def test_every_file_stays_inside_and_keeps_its_content(self):
        deep = "/".join(["d" * 200] * 30)
        paths = ["a/../../x", "a/..", "a/./b", "/etc", "a/n\0ul", "a/" + "é" * 200, "a/A", "a/a"]
        paths += [
            "a/twice",
            "a/twice",
            "a/twice (2)",
            "a/file",
            "a/file/below",
            f"a/{deep}/f",
            "a/b:c",
        ]
        for _ in range(2):
            with closing(open_journal(self.output)) as journal:
                output = DirectoryOutput(self.output, journal, 0.0)
                writer = Writer(output, journal, Progress(), self.world.environment)
                for number, path in enumerate(paths):
                    self.world.run(writer.add(small_file(path, b"%d" % number)))
                output.finish()
        self.assertEqual(os.listdir(self.directory), ["output"])
        files = tree_of(self.output)
        renamed = files.pop("RENAMED.txt").decode()
        self.assertEqual(sorted(map(int, files.values())), list(range(len(paths))))
        self.assertLessEqual({"a/A", "a/a", "a/b:c", "a/twice"}, files.keys())
        self.assertIn("a/twice: written as a/twice (2)\n", renamed)
        self.assertIn("written as too deep/", renamed)


class DataDirectoryTests(ExportCase):
    def setUp(self):
        super().setUp()
        self.photo = self.upload("photo", 300_000)
        self.back_up()

    def restore(self, *options):
        self.restore_offline(0, *options)
        return self.data

    def test_running_machine_is_refused(self):
        root = self.restore("--single")
        self.addCleanup(DirectoryLock(str(root)).release)
        self.assertIn("is running", self.extract(2, source=root))

    def test_damaged_value_comes_from_another_replica_or_is_listed(self):
        root = self.restore("--no-single")
        for number in "12":
            self.damage(root / f"storage-{number}", self.photo[:100])
        self.extract(source=root)
        self.assertEqual((self.output / "leavy/files/home/photo").read_bytes(), self.photo)
        self.damage(root / "storage-3", self.photo[:100])
        self.output = self.directory / "second"
        self.assertIn("leavy/files/home/photo: missing", self.extract(1, source=root))

    def test_damaged_table_and_lost_manifest_are_reported(self):
        root = self.restore("--single")
        table = max(root.glob("storage-1/lsm/tables/*.table"), key=lambda x: x.stat().st_size)
        intact = table.read_bytes()
        table.write_bytes(bytes(10) + intact[10:])
        self.assertIn(table.name, self.extract(1, source=root))
        table.write_bytes(intact)
        for manifest in root.glob("storage-1/lsm/MANIFEST*"):
            manifest.unlink()
        self.output = self.directory / "second"
        self.assertIn("all data: lsm/MANIFEST", self.extract(1, source=root))
        self.assertEqual((self.output / "leavy/files/home/photo").read_bytes(), self.photo)

    def test_one_machine_of_several_is_not_taken_for_the_whole(self):
        root = self.restore("--no-single")
        members = ["storage-1", "storage-2", "storage-3"]
        tablet = {
            "id": 1,
            "lo": 0,
            "hi": 2**32,
            "epoch": 1,
            "primary": members[1],
            "members": members,
        }
        assignment = json.dumps({"map_version": 1, "tablets": [tablet]}).encode()
        (root / "storage-1/assignment").write_bytes(b"".join(encode([assignment], 0, 0)))
        for name in members[1:]:
            shutil.rmtree(root / name)
        self.assertIn("storage-2, storage-3 may have later changes", self.extract(1, source=root))
        self.assertEqual((self.output / "leavy/files/home/photo").read_bytes(), self.photo)
