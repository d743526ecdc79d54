"""`penncloud import directory` with real directories, and a cloud in memory."""

import contextlib
import errno
import io
import os
import shutil
import socket
import sys
from functools import partial
from pathlib import Path
from unittest.mock import Mock

from attrs import evolve
from twisted.internet.defer import ensureDeferred, maybeDeferred
from twisted.internet.task import deferLater
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.cli._main import run
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.tree.tree import Tree
from penncloud.services.moving.directory.local_tree import LocalTree
from penncloud.services.moving.directory.origin import DirectoryOrigin
from penncloud.store.lsm.content_directory import root_name
from penncloud.store.table import StorageFull
from tests.harness.memory_connector import MemoryConnector
from tests.services.moving.acls import posix_acl
from tests.services.moving.destination_case import DestinationCase

LARGE = bytes(range(256)) * 20_000
ARRIVED = "Everything has arrived."


class Killed(BaseException):
    """Stands for the end of the process."""


class DirectoryCase(DestinationCase, SynchronousTestCase):
    def setUp(self):
        super().setUp()
        self.nas = Path(self.mktemp()).absolute()
        self.nas.mkdir()
        self.patch(sys, "stdin", io.StringIO())

    def environment(self):
        return evolve(super().environment(), run_in_thread=maybeDeferred)

    def connector(self):
        return MemoryConnector(self.cloud)

    def write(self, files):
        for name, content in files.items():
            path = self.nas / os.fsdecode(name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)

    def command(self, *options, code=0, owner="ada", path=None):
        words = ["import", "directory", owner, str(path or self.nas), *options]
        with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(out):
            found = run(words, self.connector())
        self.assertEqual(found, code, out.getvalue())
        return out.getvalue()

    def entries(self, owner="ada"):
        async def read():
            tree = self.cloud.files.tree(owner)
            return {"/".join(path): each async for path, each in tree.descendants(ROOT)}

        return self.do(read())

    def assert_settled(self, *options):
        """Another run adds nothing, and the check finds everything."""
        before = self.entries()
        self.assertIn("Imported files: 0", self.command(*options))
        self.assertEqual(self.entries(), before)
        self.assertIn(ARRIVED, self.command("--check", *options))

    def before_reading(self, act):
        """Call `act(name, offset)` before each read of a local file."""
        read = LocalTree.read

        def acting(tree, file, offset, size):
            act(file.path[-1], offset)
            return read(tree, file, offset, size)

        return self.patch(LocalTree, "read", acting)


class CopyingTests(DirectoryCase):
    def test_files_and_folders_keep_their_contents_and_times(self):
        files = {"a/b/large": LARGE, "a/moon.txt": b"landing", "epoch": b"", "future": b"x"}
        self.write(files)
        (self.nas / "empty").mkdir()
        times = {"a/b/large": 1e9 + 0.5, "a/moon.txt": -14_182_940, "epoch": 0, "future": 4e9}
        times |= {"a/b": 0, "a": -86_400, "empty": 12e8}
        for name, time in times.items():
            os.utime(self.nas / name, (time, time))
        self.assertIn("Missing: 5.", self.command("--check", code=1))
        self.assertEqual(self.command(), "Imported files: 4\n")
        self.assertEqual(self.files(), files)
        self.assertEqual({name: x.modified for name, x in self.entries().items()}, times)
        self.assert_settled()

    def test_a_change_is_imported_even_if_size_and_time_are_the_same(self):
        self.write({"vault": b"one"})
        file = self.nas / "vault"
        os.utime(file, (-5, -5))
        self.command()
        before = file.stat()
        while file.stat().st_ctime_ns == before.st_ctime_ns:  # The kernel's clock has ticks.
            file.write_bytes(b"two")
            os.utime(file, (-5, -5))
        self.assertIn("vault: the source has a newer version", self.command("--check", code=1))
        self.command()
        self.assertEqual(self.files(), {"vault": b"two"})

    def test_another_disk_at_the_same_mount_point_replaces_no_file(self):
        self.write({"gone": b"first", "photo": b"first", "same": b"same"})
        second = self.nas.with_name("second")
        self.nas.rename(first := self.nas.with_name("first"))
        self.nas.mkdir()
        self.write({"gone": b"second", "photo": b"second", "same": b"same"})
        self.nas.rename(second)
        self.clock.advance(second.stat().st_ctime + 60)
        first.rename(self.nas)
        self.command()
        self.do(self.cloud.files.home("ada").delete([Item(ROOT, "gone")]))
        self.nas.rename(first)
        second.rename(self.nas)
        self.command()
        found = sorted(self.files().values())
        self.assertEqual(found, [b"first", b"same", b"second", b"second"])
        self.assert_settled()

    def test_two_directories_go_into_one_team_folder(self):
        self.do(self.cloud.groups.create("sales"))
        self.do(self.cloud.groups.update("sales", has_folder=True))
        self.write({"one/x": b"1", "two/x": b"2"})
        for name in ("one", "two"):
            self.command(f"--folder=/Old/{name}/", owner="sales", path=self.nas / name)
        found = {path.partition("/")[2]: x for path, x in self.files("sales").items()}
        self.assertEqual(found, {"Old/one/x": b"1", "Old/two/x": b"2"})
        self.assertIn("not allowed", self.command("--folder=a/..", code=2))

    def test_a_small_file_takes_few_reads_however_deep_it_is(self):
        self.write({f"a/b/c/d/e/f/{number}": LARGE[:10_000] for number in range(100)})
        table = self.cloud.table
        spies = {x: Mock(wraps=getattr(table, x)) for x in ("get", "get_many", "get_with_ranges")}
        for name, spy in spies.items():
            self.patch(table, name, spy)
        self.command()
        self.assertLess(sum(each.call_count for each in spies.values()), 100 * 5)

    def test_a_missing_mount_is_no_success(self):
        self.assertIn("Nothing was found to import", self.command("--folder=NAS", code=1))
        self.assertEqual(self.entries(), {})
        self.assertIn("No such file", self.command(path=self.nas / "typo", code=1))


class NameTests(DirectoryCase):
    def test_names_of_an_old_code_page_are_decoded_once(self):
        folder, name = "Bücher für Schüler", "Größe der Räume.txt"
        self.write({f"{folder}/{name}".encode("cp1252"): b"old", "é".encode(): b"new"})
        self.assertIn("is read as Windows-1252", self.command())
        self.assertEqual(self.files(), {f"{folder}/{name}": b"old", "é": b"new"})
        self.assert_settled("--encoding=cp850")

    def test_no_file_is_lost_if_names_collide(self):
        names = ["e\u0301", "\xe9", "a\n", "a_", "Read", "read", " ", "d\t/x", "d_/x", "\u202ex"]
        files = {name.encode(): b"%d" % number for number, name in enumerate(names)}
        files[b"\xe9" * 250 + b".txt"] = b"long"
        self.write(files)
        output = self.command("--encoding=cp1252")
        found = self.files()
        self.assertCountEqual(found.values(), files.values())
        self.assertEqual([found[x] for x in ("é", "é (2)", "a_", "read")], [b"1", b"0", b"3", b"5"])
        self.assertIn("a?: its name is taken or not allowed here, so it is “a_ (2)”", output)
        self.assertIn("read: it differs from “Read” only in case", output)
        self.assert_settled("--encoding=cp1252")

    def test_only_the_folders_that_are_too_deep_are_refused(self):
        parent = os.open(self.nas, os.O_RDONLY)
        for _ in range(66):  # The path is longer than PATH_MAX.
            os.mkdir("d" * 100, dir_fd=parent)
            child = os.open("d" * 100, os.O_RDONLY, dir_fd=parent)
            os.close(parent)
            os.close(os.open("f", os.O_CREAT, dir_fd=child))
            parent = child
        os.close(parent)
        self.addCleanup(shutil.rmtree, self.nas)
        self.assertIn("up to 64 levels deep\nImported files: 64, failed: 1", self.command(code=1))


class LeftOutTests(DirectoryCase):
    def test_links_and_special_files_are_all_listed(self):
        self.write({"file": b"x"})
        (self.nas / "hard").hardlink_to(self.nas / "file")
        links = {"loop": ".", "outside": __file__} | {f"broken{x}": "gone" for x in range(150)}
        for name, target in links.items():
            (self.nas / name).symlink_to(target)
        os.mkfifo(self.nas / "pipe")
        with socket.socket(socket.AF_UNIX) as listener, contextlib.chdir(self.nas):
            listener.bind("socket")
        expected = [f"{x}: left out: it is a symbolic link to {y}" for x, y in links.items()]
        expected += [f"{x}: left out: it is a socket, pipe or device" for x in ("pipe", "socket")]
        self.assertCountEqual(self.command().splitlines(), [*expected, "Imported files: 2"])
        self.assertEqual(self.files(), {"file": b"x", "hard": b"x"})

    def test_what_a_nas_adds_is_left_out_but_not_what_only_looks_like_it(self):
        wanted = {"._notes": b"mine", "a/#recycled": b"mine"}
        self.write(wanted | {"@eaDir/t": b"", "a/@eaDir/t": b"", "#recycle/old": b"deleted"})
        self.write({"a/.DS_Store": b"", "._a": b"\0\5\x16\7\0\2"})
        output = self.command()
        self.assertEqual(self.files(), wanted)
        self.assertRegex(output, r"(?s)#recycle: left out.*\.DS_Store.*\._\*.*@eaDir.*\(2 in all\)")
        self.command(path=self.nas / "#recycle")
        self.assertEqual(self.files(), wanted | {"old": b"deleted"})

    def test_the_data_of_a_cloud_is_never_imported(self):
        self.write({"cloud/LOCK": b"", "cloud/etc/key": b"secret", "cloud/logs/x": b"", "f": b"x"})
        self.write({"disk/1.values": b"of others"})
        configuration = Path(self.mktemp())
        configuration.write_text(f'[cluster]\n[storage]\ndata_dir = "{self.nas}/disk"')
        output = self.command(f"--config={configuration}")
        self.assertEqual(self.files(), {"f": b"x"})
        self.assertEqual(output.count("left out: it contains a cloud's own data"), 2)
        self.assertIn("cannot be imported", self.command(path=self.nas / "cloud/etc", code=1))

    def test_other_files_on_the_disk_with_the_contents_are_imported(self):
        values = f"{root_name('storage-1', bytes(8))}/lsm/values"
        self.write({f"{values}/1.values": b"of others", "photos/f": b"x"})
        configuration = Path(self.mktemp())
        configuration.write_text(f'[cluster]\n[storage]\ncontent_dir = "{self.nas}"')
        option = f"--config={configuration}"
        self.command(option, path=self.nas / "photos")
        self.assertEqual(self.files(), {"f": b"x"})
        self.assertIn("left out: it contains a cloud's own data", self.command(option))
        self.assertEqual(self.files(), {"f": b"x", "photos/f": b"x"})
        self.assertIn("cannot be imported", self.command(option, path=self.nas / values, code=1))

    def test_a_group_gets_restricted_items_only_on_request(self):
        self.do(self.cloud.groups.create("sales"))
        self.do(self.cloud.groups.update("sales", has_folder=True))
        self.write({"boss/pay": b"1", "diary": b"2", "ours": b"3", "public": b"4"})
        modes = {".": 0o750, "boss": 0o700, "diary": 0o600, "ours": 0o640, "public": 0o644}
        for name, mode in modes.items():
            (self.nas / name).chmod(mode)
        self.assertIn("boss: fewer people may read it", self.command(owner="sales", code=1))
        self.assertCountEqual(self.files("sales").values(), [b"3", b"4"])
        self.assertIn("files: 2, there", self.command("--ignore-permissions", owner="sales"))
        self.assertIn("files: 4", self.command())

    def test_a_group_gets_nothing_that_an_acl_restricts(self):
        self.do(self.cloud.groups.create("sales"))
        self.do(self.cloud.groups.update("sales", has_folder=True))
        self.write({"pay": b"1", "ours": b"2"})
        try:
            for name, group in ((".", 2000), ("ours", 2000), ("pay", 2001)):
                os.setxattr(self.nas / name, "system.posix_acl_access", posix_acl({group: 5}))
        except OSError as error:
            raise SkipTest("the file system has no ACLs") from error
        self.assertIn("pay: fewer people may read it", self.command(owner="sales", code=1))
        self.assertCountEqual(self.files("sales").values(), [b"2"])

    def test_an_unreadable_item_fails_alone_and_comes_later(self):
        files = {"a/x": b"1", "b": b"2", "c/y": b"3"}
        self.write(files)
        real_open = os.open

        def refusing(name, *arguments, **options):  # Root can read all files.
            if name in (b"a", b"b"):
                raise OSError(errno.EACCES, "Permission denied")
            return real_open(name, *arguments, **options)

        patch = self.patch(os, "open", refusing)
        output = self.command(code=1)
        self.assertEqual(output.count(": it cannot be read: Permission denied"), 2)
        self.assertEqual(self.files(), {"c/y": b"3"})
        self.assertIn("Not everything has arrived", self.command("--check", code=1))
        patch.restore()
        self.command()
        self.assertEqual(self.files(), files)


class ChangeTests(DirectoryCase):
    def test_a_file_that_changes_is_never_stored_half_old(self):
        self.write({"once": LARGE, "always": LARGE, "deleted": b"x"})
        new = LARGE[::-1] + b"!"

        def change(name, offset):
            path = self.nas / name
            if name == "deleted":
                path.unlink()
            elif offset and name == "always":
                path.write_bytes(path.read_bytes() + b"!")
            elif offset and path.stat().st_size == len(LARGE):
                path.write_bytes(new)

        self.before_reading(change)
        output = self.command(code=1)
        self.assertEqual(self.files(), {"once": new})
        self.assertIn("always: it keeps changing", output)
        self.assertIn("deleted: it was moved or deleted during the import", output)

    def test_a_folder_that_its_user_deletes_meanwhile_is_created_again(self):
        self.write({"a/1": b"1", "a/2": bytes(2**20), "a/3": b"3", "b/1": b"1", "b/2": b"2"})
        folders = ["a", "b"]

        def delete(name, _):
            if name == "2":
                item = Item(ROOT, folders.pop(0))
                self.successResultOf(ensureDeferred(self.home.delete([item])))

        self.before_reading(delete)
        self.assertIn("a/2: this folder has been deleted", self.command(code=1))
        self.assertEqual(self.files(), {"a/3": b"3", "b/2": b"2"})

    def test_a_file_that_its_user_adds_to_the_new_folder_meanwhile_is_kept(self):
        self.write({"a/1": LARGE[:5000], "a/2": b"2"})

        def add(name, _):
            if name == "1":
                folder = self.successResultOf(ensureDeferred(self.home.lookup(["a"])))
                self.successResultOf(ensureDeferred(self.home.create_file(folder.id, "1", b"mine")))

        self.before_reading(add)
        self.command()
        self.assertEqual(self.files(), {"a/1": b"mine", "a/1 (2)": LARGE[:5000], "a/2": b"2"})
        self.assert_settled()

    def test_a_link_or_pipe_that_takes_the_place_of_an_item_is_not_read(self):
        self.write({"home/a/x": b"mine", "home/y": b"mine", "home/z": b"", "other/x": b"not mine"})
        home = self.nas / "home"

        def replace(name, _):
            if name == "x":
                shutil.rmtree(home / "a")
                (home / "a").symlink_to("../other")
                return
            (home / name).unlink()
            if name == "y":
                (home / name).symlink_to("../other/x")
            else:
                os.mkfifo(home / name)

        self.before_reading(replace)
        self.assertIn("Imported files: 0, failed: 3", self.command(path=home, code=1))


class InterruptionTests(DirectoryCase):
    FILES = {"a/large": LARGE[:5000], "a/b/small": b"x", "c\n": b"1", "c_": b"2"}

    def copy(self):
        origin = DirectoryOrigin(self.cloud.environment, LocalTree(self.nas))
        results = []
        ensureDeferred(origin.copy_to(self.destination())).addBoth(results.append)
        if results != [None]:
            results[0].raiseException()

    def fail_writes(self, after, error):
        """Let each write to the store fail, from the one with this number on."""
        table, left = self.cloud.table, [after]

        def failing(write):
            async def call(*arguments, **options):
                left[0] -= 1
                if left[0] < 0:
                    raise error
                return await write(*arguments, **options)

            return call

        return [self.patch(table, x, failing(getattr(table, x))) for x in ("put", "mutate")]

    def test_it_continues_after_a_stop_at_any_write(self):
        expected = {"a/large": LARGE[:5000], "a/b/small": b"x", "c_ (2)": b"1", "c_": b"2"}
        for after in range(100):
            self.setUp()
            self.write(self.FILES)
            os.utime(self.nas / "a", (1e9, 1e9))
            patches = self.fail_writes(after, Killed())
            with contextlib.suppress(Killed):
                self.copy()
                break
            for each in patches:
                each.restore()
            self.copy()
            self.assertEqual(self.files(), expected, after)
            self.assertEqual(self.entries()["a"].modified, 1e9, after)
            self.assertEqual(len(self.entries()), 6, after)
        self.assertTrue(10 < after < 99, after)

    def test_a_second_run_at_the_same_time_adds_no_folder(self):
        self.write({"a/x": b"1"})
        find = Tree.find

        def overtaken(*arguments):
            patch.restore()
            self.copy()
            return find(*arguments)

        patch = self.patch(Tree, "find", overtaken)
        self.copy()
        self.assertEqual(list(self.entries()), ["a", "a/x"])

    def test_a_full_disk_stops_it_with_advice(self):
        self.command(code=1)
        self.write(self.FILES)
        self.fail_writes(3, StorageFull("the disk is full"))
        self.assertRegex(self.command(code=3), "(?s)more disk space, and run.*the disk is full")

    def test_a_full_quota_stops_it_until_there_is_more(self):
        self.write({"a": b"1", "b": LARGE, "c": b"3"})
        self.do(self.cloud.accounts.set_quota("ada", 1_000_000))
        self.assertIn("Give ada more space, and run the command again", self.command(code=1))
        self.do(self.cloud.accounts.set_quota("ada", 10_000_000))
        self.command()
        self.assertEqual(self.files(), {"a": b"1", "b": LARGE, "c": b"3"})


class SlowDiskTests(DirectoryCase):
    """Each read takes a turn of the reactor, so that files are imported side by side."""

    def environment(self):
        environment = super().environment()
        return evolve(environment, run_in_thread=partial(deferLater, environment.reactor, 0))

    def connector(self):
        return MemoryConnector(self.cloud, finish=self.do)

    def test_a_changed_name_does_not_displace_a_slower_file_or_a_folder(self):
        self.write({b"a\n": b"changed", b"a_": LARGE, b"d\t/x": b"changed", b"d_/x": b"kept"})
        self.command()
        sizes = {name: len(content) for name, content in self.files().items()}
        self.assertEqual(sizes, {"a_": len(LARGE), "a_ (2)": 7, "d_/x": 4, "d_ (2)/x": 7})
