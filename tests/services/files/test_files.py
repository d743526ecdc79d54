from __future__ import annotations

import random
import unicodedata
from collections.abc import AsyncIterator, Coroutine
from functools import partial
from typing import Any

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.blobs import CHUNK_BYTES, EXPIRE_S, INLINE_BYTES, UploadExpired
from penncloud.services.files.history.trash import KEPT_S
from penncloud.services.files.home.home import Home
from penncloud.services.files.tree.entries import (
    ROOT,
    AlreadyStored,
    BadName,
    Changed,
    Entry,
    Folder,
    IntoItself,
    Item,
    NameTaken,
    NoSuchEntry,
    TooDeep,
    TooManyProperties,
    clean_name,
    numbered_name,
)
from penncloud.services.files.writing.uploads import Upload, find_uploaded
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import PutCell, Unavailable
from tests.harness.clouds import cloud_on
from tests.services.files.case import ROW, FilesCase

DAY_S = 86_400


class NameTests(SynchronousTestCase):
    def test_valid_names_are_unchanged(self) -> None:
        for name in (" ", "a b", ";%#?&", "日本語.txt", "…", ".hidden", "C:\\x", "<b>", "x" * 255):
            self.assertEqual(clean_name(name), name)

    def test_invalid_names_are_refused(self) -> None:
        for name in (
            "",
            ".",
            "..",
            "a/b",
            "/",
            "a\0b",
            "a\nb",
            "\x7f",
            "\ud800",
            "é" * 128,
            "\u202egpj.exe",
        ):
            with self.assertRaises(BadName) as caught:
                clean_name(name)
            self.assertTrue(str(caught.exception))

    def test_decomposed_names_are_normalized(self) -> None:
        self.assertEqual(clean_name(unicodedata.normalize("NFD", "Übung")), "Übung")

    def test_numbered_name_keeps_extension_and_maximum_length(self) -> None:
        self.assertEqual(numbered_name("report.pdf", 2), "report (2).pdf")
        self.assertEqual(numbered_name("README", 3), "README (3)")
        self.assertEqual(numbered_name(".profile", 2), ".profile (2)")
        long = numbered_name("é" * 125 + ".txt", 2)
        self.assertLessEqual(len(long.encode()), 255)
        self.assertTrue(long.endswith("é (2).txt"))


class FolderTests(FilesCase):
    def test_folders_come_first_in_alphabetical_order(self) -> None:
        async def fill() -> None:
            for name in ("b", "Z", "a", "É"):
                await self.home.create_folder(ROOT, name)
            for name in ("y.txt", "X.txt", "w.txt"):
                await self.world.upload(ROOT, name, b"")

        self.run_now(fill())
        names = [entry.name for entry in self.run_now(self.home.list(ROOT)).entries]
        self.assertEqual(names, ["a", "b", "Z", "É", "w.txt", "X.txt", "y.txt"])

    def test_file_and_folder_cannot_have_the_same_name(self) -> None:
        self.run_now(self.home.create_folder(ROOT, "a"))
        self.run_now(self.home.create_folder(ROOT, "A"))
        self.fails(self.home.create_folder(ROOT, "a"), NameTaken)
        error = self.fails(self.world.upload(ROOT, "a", b"x"), NameTaken)
        self.assertTrue(error.entry.is_folder)
        self.assertEqual(self.world.table.chunk_rows(), [])

    def test_pages_contain_every_entry_once(self) -> None:
        async def fill() -> list[str]:
            for number in range(25):
                await self.home.create_folder(ROOT, f"{number:02}")
            seen, cursor = [], None
            while True:
                page = await self.home.list(ROOT, cursor, limit=10)
                seen += [entry.name for entry in page.entries]
                cursor = page.cursor
                if cursor is None:
                    return seen

        self.assertEqual(self.run_now(fill()), [f"{number:02}" for number in range(25)])
        self.fails(self.home.list(ROOT, "€"), NoSuchEntry)

    def test_resolve_path(self) -> None:
        a = self.run_now(self.home.create_folder(ROOT, "a"))
        b = self.run_now(self.home.create_folder(a.id, "b c"))
        self.run_now(self.world.upload(b.id, "f", b"x"))
        found = self.run_now(self.home.resolve(["a", "b c"]))
        assert isinstance(found, Folder)
        self.assertEqual((found.id, found.names), (b.id, ("a", "b c")))
        self.assertEqual(self.run_now(self.home.folder(b.id)), found)
        self.assertIsInstance(self.run_now(self.home.resolve(["a", "b c", "f"])), Entry)
        for path in (["b c"], ["a", "x"], ["a", "b c", "f", "g"], ["a", ".."], [""]):
            self.fails(self.home.resolve(path), NoSuchEntry)
        for folder in ("", "nope", "../a", "a/b", "é", "x" * 2000):
            self.fails(self.home.folder(folder), NoSuchEntry)

    def test_nesting_depth_is_limited(self) -> None:
        async def nest() -> str:
            at = ROOT
            for _ in range(64):
                at = (await self.home.create_folder(at, "d")).id
            return at

        deepest = self.run_now(nest())
        self.fails(self.home.create_folder(deepest, "d"), TooDeep)
        self.run_now(self.home.create_folder(ROOT, "e"))
        self.fails(self.home.rename(Item(ROOT, "e"), "e", deepest), TooDeep)
        self.run_now(self.world.upload(deepest, "file", b""))


class UploadTests(FilesCase):
    def test_file_is_visible_after_finish_only(self) -> None:
        """An aborted upload leaves nothing."""
        upload = self.run_now(self.home.upload(ROOT, "f"))
        self.run_now(upload.write(bytes(CHUNK_BYTES + 1)))
        self.assertEqual(self.run_now(self.home.list(ROOT)).entries, ())
        self.run_now(upload.abort())
        self.assertEqual(self.world.table.chunk_rows(), [])
        self.assertEqual(self.world.table.columns(ROW), [])

    def test_abort_after_finish_keeps_the_file(self) -> None:
        upload = self.run_now(self.home.upload(ROOT, "f"))
        self.run_now(upload.write(b"x"))
        entry = self.run_now(upload.finish())
        self.run_now(upload.abort())
        self.assertEqual(self.run_now(self.world.content(entry)), b"x")

    def test_replacing_a_file_needs_its_version(self) -> None:
        first = self.run_now(self.world.upload(ROOT, "f", b"one"))
        self.fails(self.world.upload(ROOT, "f", b"two"), NameTaken)
        second = self.run_now(self.world.upload(ROOT, "f", b"two", replace=first.version))
        self.assertEqual(second.id, first.id)
        error = self.fails(self.world.upload(ROOT, "f", b"three", replace=first.version), Changed)
        self.assertEqual(error.entry, second)
        self.assertEqual(self.run_now(self.world.snapshot()), {"f": b"two"})

    def test_keep_both_adds_a_number(self) -> None:
        for data in (b"1", b"2", b"3"):
            self.run_now(self.world.upload(ROOT, "f.x", data, keep_both=True))
        self.assertEqual(
            self.run_now(self.world.snapshot()), {"f.x": b"1", "f (2).x": b"2", "f (3).x": b"3"}
        )

    def test_second_of_two_uploads_with_the_same_name_is_refused(self) -> None:
        first = self.run_now(self.home.upload(ROOT, "f"))
        second = self.run_now(self.home.upload(ROOT, "f"))
        self.run_now(second.write(b"2"))
        self.run_now(second.finish())
        self.run_now(first.write(b"1"))
        self.fails(first.finish(), NameTaken)
        self.run_now(first.abort())
        self.assertEqual(self.run_now(self.world.snapshot()), {"f": b"2"})
        self.assertEqual(len(self.world.table.chunk_rows()), 1)

    def test_folder_is_moved_or_deleted_during_an_upload(self) -> None:
        a = self.run_now(self.home.create_folder(ROOT, "a"))
        b = self.run_now(self.home.create_folder(a.id, "b"))
        upload = self.run_now(self.home.upload(b.id, "f"))
        self.run_now(self.home.rename(Item(ROOT, "a"), "z"))
        self.run_now(upload.finish())
        self.assertEqual(self.run_now(self.world.snapshot()), {"z": {"b": {"f": b""}}})
        late = self.run_now(self.home.upload(b.id, "g"))
        self.run_now(self.home.delete([Item(ROOT, "z")]))
        self.fails(late.finish(), NoSuchEntry)
        self.fails(self.home.create_folder(b.id, "x"), NoSuchEntry)
        self.fails(self.home.upload(b.id, "x"), NoSuchEntry)

    def test_expired_upload_cannot_be_finished(self) -> None:
        upload = self.run_now(self.home.upload(ROOT, "f"))
        self.run_now(upload.write(bytes(CHUNK_BYTES)))
        self.world.time += EXPIRE_S
        self.run_now(self.world.files.clean_up("ann"))
        self.fails(upload.finish(), UploadExpired)
        self.assertEqual(self.run_now(self.world.snapshot()), {})

    def test_abort_keeps_a_file_whose_creation_had_no_response(self) -> None:
        upload = self.run_now(self.home.upload(ROOT, "f"))
        self.run_now(upload.write(b"x"))
        self.world.table.mutations_left, self.world.table.loses_responses = 1, True
        self.fails(upload.finish(), Unavailable)
        self.world.table.mutations_left = None
        self.run_now(upload.abort())
        self.assertEqual(self.run_now(self.world.snapshot()), {"f": b"x"})


class SmallFileTests(FilesCase):
    """Files whose content is stored together with their entry."""

    def create(self, name: str, content: bytes, **options: Any) -> Entry:
        return self.run_now(self.home.create_file(ROOT, name, content, **options))

    def test_one_mutation(self) -> None:
        """A small file is stored by one mutation, so a crash leaves no unused data."""
        self.create("schedules the cleanup", b"")
        self.world.table.mutations_left = 1
        entry = self.create("f", bytes(INLINE_BYTES))
        self.assertEqual(self.run_now(self.world.content(entry)), bytes(INLINE_BYTES))
        self.world.table.mutations_left = None
        self.assertEqual(self.world.table.chunk_rows(), [])
        self.create("large", bytes(INLINE_BYTES + 1))
        self.assertEqual(len(self.world.table.chunk_rows()), 1)

    def test_content(self) -> None:
        entry = self.create("f", b"0123456789")
        for offset, length, expected in ((0, None, b"0123456789"), (2, 3, b"234"), (10, 1, b"")):
            reading = self.home.read(entry, offset, length)
            self.assertEqual(self.run_now(_joined(reading)), expected)
        [version] = self.run_now(
            self.home.versions(self.create("f", b"new", replace=entry.version))
        )
        self.assertEqual(self.run_now(self.world.content(version.of(entry))), b"0123456789")

    def test_deleted_content(self) -> None:
        """The cleanup deletes unused content after the grace period."""
        entry = self.create("f", b"x")
        self.run_now(self.home.delete([Item(ROOT, "f")]))
        self.run_now(self.home.trash.empty())
        self.run_now(self.world.files.clean_up("ann"))
        self.assertEqual(self.run_now(self.world.content(entry)), b"x")
        self.world.time += 5 * DAY_S
        self.run_now(self.world.files.clean_up("ann"))
        self.assertLessEqual(set(self.columns()), set(EMPTY))

    def test_quota(self) -> None:
        """Not even an empty file can be stored when the quota is used up."""
        files = cloud_on(self.world.table, self.world.environment, 10).files
        home = files.home("ann")
        self.fails(home.create_file(ROOT, "f", bytes(11)), QuotaExceeded)
        self.run_now(home.create_file(ROOT, "f", bytes(10)))
        self.fails(home.create_file(ROOT, "empty", b""), QuotaExceeded)
        self.fails(home.create_file(ROOT, "f", bytes(9), overwrite=True), QuotaExceeded)

    def test_repeated_upload(self) -> None:
        """Only one file is created, also if the first response was lost."""
        options = {"keep_both": True, "upload_id": "0123456789abcdef"}
        self.create("f", b"old")
        self.world.table.mutations_left, self.world.table.loses_responses = 0, True
        self.fails(self.home.create_file(ROOT, "f", b"x", **options), Unavailable)
        self.world.table.mutations_left = None
        self.assertEqual(self.create("f", b"x", **options), self.create("f", b"x", **options))
        self.assertEqual(self.run_now(self.world.snapshot()), {"f": b"old", "f (2)": b"x"})

    def test_concurrent_repeated_uploads(self) -> None:
        for steps in range(16):
            self.setUp()
            environment = evolve(self.world.environment, entropy=random.Random(8).randbytes)
            homes = [self.home, cloud_on(self.world.table, environment).files.home("ann")]
            one, two = (
                partial(home.create_file, ROOT, "f", b"x", upload_id="0123456789abcdef")
                for home in homes
            )
            first, second = self.world.table.interleave(ROW, one, steps, two)
            self.assertEqual(self.successResultOf(first), self.successResultOf(second))


async def _joined(pieces: AsyncIterator[bytes]) -> bytes:
    return b"".join([piece async for piece in pieces])


class RepeatedUploadTests(FilesCase):
    """Uploads that are repeated because the client did not receive the response."""

    ID = "0123456789abcdef"

    def setUp(self) -> None:
        super().setUp()
        world = self.world
        environment = evolve(world.environment, entropy=random.Random(8).randbytes)
        self.other_server = cloud_on(world.table, environment).files.home("ann")

    def options(self) -> list[dict[str, Any]]:
        """Return options of three uploads: a new file, a numbered one, and a replacement."""
        self.setUp()
        taken = self.run_now(self.world.upload(ROOT, "f", b"old"))
        return [
            {"name": "new"},
            {"name": "f", "keep_both": True},
            {"name": "f", "replace": taken.version},
        ]

    def start_upload(self, home: Home, way: dict[str, Any], data: bytes = b"x") -> Upload:
        upload = self.run_now(home.upload(ROOT, **way, upload_id=self.ID))
        self.run_now(upload.write(data))
        return upload

    def check_one_file(self, way: int, first: Entry, second: Entry) -> None:
        """Check that both entries are the one file that exists, and that there are no other chunks."""
        self.assertEqual(first, second)
        one = [{"f": b"old", "new": b"x"}, {"f": b"old", "f (2)": b"x"}, {"f": b"x"}][way]
        self.assertEqual(self.run_now(self.world.snapshot()), one)
        self.world.time += DAY_S / 2
        self.run_now(self.world.files.clean_up("ann"))
        # The replaced content is kept as a version.
        self.assertEqual(len(self.world.table.chunk_rows()), len(one) + (way == 2))

    def test_finish_twice_creates_one_file(self) -> None:
        for way in range(3):
            for is_lost in (False, True):
                kind = self.options()[way]
                upload = self.start_upload(self.home, kind)
                if is_lost:
                    self.world.table.mutations_left, self.world.table.loses_responses = 1, True
                    self.fails(upload.finish(), Unavailable)
                    self.world.table.mutations_left = None
                first = self.run_now(upload.finish())
                self.check_one_file(way, first, self.run_now(upload.finish()))

    def test_upload_started_again_at_another_server(self) -> None:
        """A repeated upload is refused with the stored file, even if that has been renamed since."""
        for number in range(3):
            way = self.options()[number]
            first = self.run_now(self.start_upload(self.home, way).finish())
            again = self.fails(
                self.other_server.upload(ROOT, **way, upload_id=self.ID), AlreadyStored
            )
            self.check_one_file(number, first, again.entry)
            self.run_now(self.home.rename(Item(ROOT, first.name), "elsewhere"))
            again = self.fails(
                self.other_server.upload(ROOT, **way, upload_id=self.ID), AlreadyStored
            )
            self.assertEqual(again.entry, first)

    def test_concurrent_uploads_with_the_same_id_create_one_file(self) -> None:
        for way in range(3):
            for steps in range(16):
                kind = self.options()[way]
                one = self.start_upload(self.home, kind)
                two = self.start_upload(self.other_server, kind)
                first, second = self.world.table.interleave(ROW, one.finish, steps, two.finish)
                self.check_one_file(way, self.successResultOf(first), self.successResultOf(second))

    def test_uploads_with_different_ids_create_different_files(self) -> None:
        for _ in range(2):
            self.run_now(self.world.upload(ROOT, "f", b"x", keep_both=True))
        self.assertEqual(self.run_now(self.world.snapshot()), {"f": b"x", "f (2)": b"x"})

    def test_upload_id_is_kept_for_some_days(self) -> None:
        """An upload id is recognized even by servers whose clocks differ by a day."""
        self.run_now(self.start_upload(self.home, {"name": "f"}).finish())
        for days in (1, -2):
            self.world.time += days * DAY_S
            self.run_now(self.world.files.clean_up("ann"))
            self.assertIsNotNone(self.run_now(find_uploaded(self.other_server.own, self.ID)))
        for _ in range(250):
            self.run_now(
                self.world.upload(
                    ROOT, "many", b"", keep_both=False, replace=self.version_of_many()
                )
            )
        self.world.time += 5 * DAY_S
        self.run_now(self.world.files.clean_up("ann"))
        self.assertIsNone(self.run_now(find_uploaded(self.home.own, self.ID)))
        self.assertEqual(len(self.columns()), 7)

    def version_of_many(self) -> int | None:
        found = self.run_now(self.home.find(ROOT, "many"))
        return None if found is None else found.version


class MoveTests(FilesCase):
    def test_folder_is_moved_with_its_contents_by_one_mutation(self) -> None:
        a = self.run_now(self.home.create_folder(ROOT, "a"))
        b = self.run_now(self.home.create_folder(ROOT, "b"))
        self.run_now(self.world.upload(a.id, "f", b"x"))
        before = self.world.table.version
        self.run_now(self.home.move([Item(ROOT, "a")], b.id))
        self.assertEqual(self.world.table.version, before + 1)
        self.assertEqual(self.run_now(self.world.snapshot()), {"b": {"a": {"f": b"x"}}})
        self.assertEqual(self.run_now(self.home.folder(a.id)).names, ("b", "a"))

    def test_folder_cannot_be_moved_into_itself(self) -> None:
        a = self.run_now(self.home.create_folder(ROOT, "a"))
        b = self.run_now(self.home.create_folder(a.id, "b"))
        for target in (a.id, b.id):
            self.fails(self.home.rename(Item(ROOT, "a"), "a", target), IntoItself)

    def test_concurrent_moves_cannot_create_a_cycle(self) -> None:
        for first_steps in range(12):
            self.setUp()
            a = self.run_now(self.home.create_folder(ROOT, "a"))
            b = self.run_now(self.home.create_folder(ROOT, "b"))
            one, two = self.world.table.interleave(
                ROW,
                partial(self.home.move, [Item(ROOT, "a")], b.id),
                first_steps,
                partial(self.home.move, [Item(ROOT, "b")], a.id),
            )
            outcomes = [self.successResultOf(one), self.successResultOf(two)]
            self.assertEqual(sorted(len(each.failed) for each in outcomes), [0, 1])
            self.assertIn(self.run_now(self.world.snapshot()), ({"b": {"a": {}}}, {"a": {"b": {}}}))

    def test_change_while_a_folder_above_is_moved(self) -> None:
        """Sizes and ETags are right at the new place. Sync clients read a folder only if its ETag changes."""
        for steps in range(10):
            self.setUp()
            folder = self.run_now(self.home.create_folder(ROOT, "a"))
            old = self.run_now(self.world.upload(folder.id, "f", b"old content"))
            self.run_now(self.world.upload(folder.id, "f", b"new", replace=old.version))
            inner = self.run_now(self.home.create_folder(folder.id, "inner"))
            self.run_now(self.home.move([Item(folder.id, "f")], inner.id))
            (version,) = self.run_now(
                self.home.versions(self.run_now(self.home.lookup(["a", "inner", "f"])))
            )
            one, two = self.world.table.interleave(
                ROW,
                partial(self.home.restore_version, Item(inner.id, "f"), version.number),
                steps,
                partial(self.home.rename, Item(ROOT, "a"), "b"),
            )
            self.successResultOf(one)
            self.successResultOf(two)
            self.assertEqual(self.run_now(self.home.lookup(["b"])).size, len(b"old content"), steps)
            etag = self.run_now(self.home.lookup(["b"])).etag
            one, two = self.world.table.interleave(
                ROW,
                partial(self.home.change, Item(inner.id, "f"), modified=1.0),
                steps,
                partial(self.home.rename, Item(ROOT, "b"), "c"),
            )
            self.successResultOf(one)
            self.successResultOf(two)
            columns = [col for col in self.columns() if col.startswith(b"size/root/")]
            self.assertEqual(columns, [b"size/root/c/c"], steps)
            self.assertNotEqual(self.run_now(self.home.lookup(["c"])).etag, etag)

    def test_rename(self) -> None:
        entry = self.run_now(self.world.upload(ROOT, "f", b"x"))
        renamed = self.run_now(self.home.rename(Item(ROOT, "f", entry.version), "F"))
        self.assertEqual((renamed.name, renamed.id), ("F", entry.id))
        self.assertEqual(self.run_now(self.home.rename(Item(ROOT, "F"), "F")), renamed)
        self.fails(self.home.rename(Item(ROOT, "F", entry.version), "G"), Changed)
        self.fails(self.home.rename(Item(ROOT, "f"), "G"), NoSuchEntry)
        self.fails(self.home.rename(Item(ROOT, "F"), "a/b"), BadName)
        self.assertEqual(self.run_now(self.world.snapshot()), {"F": b"x"})

    def test_move_of_many_items_reports_the_failed_ones(self) -> None:
        async def fill() -> str:
            for number in range(100):
                await self.world.upload(ROOT, str(number), b"")
            folder = await self.home.create_folder(ROOT, "t")
            await self.world.upload(folder.id, "7", b"there")
            return folder.id

        target = self.run_now(fill())
        items = [Item(ROOT, str(number)) for number in range(101)]
        outcome = self.run_now(self.home.move([*items, *items[:3]], target))
        self.assertEqual(len(outcome.done), 99)
        refused = {item.name: type(error) for item, error in outcome.failed}
        self.assertEqual(refused["7"], NameTaken)
        self.assertEqual(refused["100"], NoSuchEntry)
        self.assertEqual(set(self.run_now(self.world.snapshot())), {"t", "7"})

    def test_move_of_two_items_with_the_same_name(self) -> None:
        """The first item is moved, the second one stays."""
        a = self.run_now(self.home.create_folder(ROOT, "a"))
        b = self.run_now(self.home.create_folder(ROOT, "b"))
        self.run_now(self.world.upload(a.id, "f", b"1"))
        self.run_now(self.world.upload(b.id, "f", b"2"))
        outcome = self.run_now(self.home.move([Item(a.id, "f"), Item(b.id, "f")], ROOT))
        self.assertIsInstance(outcome.failed[0][1], NameTaken)
        self.assertEqual(
            self.run_now(self.world.snapshot()), {"a": {}, "b": {"f": b"2"}, "f": b"1"}
        )


# What remains of a tree without files.
EMPTY = [b"size", b"size\0", b"tree", b"used"]


class DeletionTests(FilesCase):
    def test_deleted_folder_expires(self) -> None:
        async def fill() -> None:
            for outer in range(3):
                folder = await self.home.create_folder(top.id, str(outer))
                for inner in range(60):
                    await self.world.upload(folder.id, str(inner), b"x")

        top = self.run_now(self.home.create_folder(ROOT, "top"))
        self.run_now(fill())
        before = self.world.table.version
        self.run_now(self.home.delete([Item(ROOT, "top")]))
        self.assertEqual(self.world.table.version, before + 1)
        self.assertEqual(self.run_now(self.world.snapshot()), {})
        self.fails(self.home.folder(top.id), NoSuchEntry)
        self.world.time += KEPT_S - 1
        self.run_now(self.world.files.clean_up("ann"))
        self.assertEqual(len(self.world.table.chunk_rows()), 180)
        self.world.time += 1
        self.run_now(self.world.files.clean_up("ann"))
        self.world.time += 5 * DAY_S
        self.run_now(self.world.files.clean_up("ann"))
        self.assertEqual(self.world.table.chunk_rows(), [])
        self.assertEqual(self.columns(), EMPTY)

    def test_clean_up_continues_after_a_crash_at_any_point(self) -> None:
        for calls in range(8):
            self.setUp()
            top = self.run_now(self.home.create_folder(ROOT, "top"))
            for name in ("a", "b"):
                folder = self.run_now(self.home.create_folder(top.id, name))
                self.run_now(self.world.upload(folder.id, "f", b"x"))
            self.run_now(self.home.delete([Item(ROOT, "top")]))
            self.world.table.mutations_left = calls
            self.world.time += KEPT_S
            died = Deferred.fromCoroutine(self.world.files.clean_up("ann"))
            died.addErrback(lambda failure: failure.trap(Unavailable))
            self.world.table.mutations_left = None
            self.run_now(self.world.files.clean_up("ann"))
            self.world.time += 5 * DAY_S
            self.run_now(self.world.files.clean_up("ann"))
            self.assertEqual(self.columns(), EMPTY)
            self.assertEqual(self.world.table.chunk_rows(), [])

    def test_delete_with_an_old_version_is_refused(self) -> None:
        old = self.run_now(self.world.upload(ROOT, "f", b"1"))
        self.run_now(self.world.upload(ROOT, "f", b"2", replace=old.version))
        outcome = self.run_now(self.home.delete([Item(ROOT, "f", old.version)]))
        self.assertIsInstance(outcome.failed[0][1], Changed)
        self.assertEqual(self.run_now(self.world.snapshot()), {"f": b"2"})

    def test_deleted_file_can_be_read_during_the_grace_period(self) -> None:
        entry = self.run_now(self.world.upload(ROOT, "f", b"1"))
        self.run_now(self.home.delete([Item(ROOT, "f")]))
        self.run_now(self.world.files.clean_up("ann"))
        self.assertEqual(self.run_now(self.world.content(entry)), b"1")

    def test_users_have_separate_files(self) -> None:
        self.run_now(self.world.upload(ROOT, "f", b"1"))
        other = self.world.files.home("bob")
        self.assertEqual(self.run_now(other.list(ROOT)).entries, ())

    def test_permanent_conflict_raises_a_retryable_error(self) -> None:
        table = self.world.table
        table.hold = lambda row: row == ROW
        making = Deferred.fromCoroutine(self.home.create_folder(ROOT, "a"))
        steps = 0
        while table.held:
            steps += 1
            self.assertLess(steps, 500)
            table.hold = lambda row: False
            self.run_now(table.mutate(ROW, [PutCell(b"tree", b"x")]))
            table.hold = lambda row: row == ROW
            table.release()
        self.assertTrue(self.failureResultOf(making).value.retryable)


class TrashTests(FilesCase):
    def setUp(self) -> None:
        super().setUp()
        self.folder = self.run_now(self.home.create_folder(ROOT, "photos"))
        self.run_now(self.world.upload(self.folder.id, "cat.jpg", b"cat"))
        self.run_now(self.world.upload(ROOT, "notes", b"n"))

    def delete(self, name: str, folder: str = ROOT) -> str:
        """Delete an entry and return its id in the trash."""
        result = self.run_now(self.home.delete([Item(folder, name)]))
        return result.trash_ids[0]

    def test_restore(self) -> None:
        """A folder comes back with its contents and keeps its id."""
        before = self.run_now(self.world.snapshot())
        deleted = self.delete("photos")
        self.assertEqual(self.run_now(self.world.snapshot()), {"notes": b"n"})
        entry = self.run_now(self.home.trash.restore(deleted))
        self.assertEqual(entry.id, self.folder.id)
        self.assertEqual(self.run_now(self.world.snapshot()), before)
        self.assertEqual(self.run_now(self.home.lookup(["photos"])).size, 3)
        self.assertEqual(self.run_now(self.home.trash.entries()).entries, ())
        self.fails(self.home.trash.restore(deleted), NoSuchEntry)

    def test_restore_when_the_name_is_taken(self) -> None:
        deleted = self.delete("notes")
        self.run_now(self.world.upload(ROOT, "notes", b"new"))
        self.assertEqual(self.run_now(self.home.trash.restore(deleted)).name, "notes (2)")

    def test_restore_when_the_folder_is_deleted(self) -> None:
        """The file comes back at its path. Its folder, restored later, has the right size."""
        file, folder = self.delete("cat.jpg", self.folder.id), self.delete("photos")
        self.run_now(self.home.restore(file))
        self.run_now(self.home.restore(folder))
        self.assertEqual(
            self.run_now(self.world.snapshot()), {"photos": {"cat.jpg": b"cat"}, "notes": b"n"}
        )
        self.assertEqual(self.run_now(self.home.lookup(["photos"])).size, 3)
        self.assertEqual(self.run_now(self.home.root()).size, 4)

    def test_list_pages_latest_first(self) -> None:
        for name in ("photos", "notes"):
            self.world.time += 1
            self.delete(name)
        first = self.run_now(self.home.trash.entries(limit=1))
        second = self.run_now(self.home.trash.entries(first.cursor, limit=1))
        names = [each.entry.name for page in (first, second) for each in page.entries]
        self.assertEqual(names, ["notes", "photos"])
        self.assertIsNone(second.cursor)
        self.fails(self.home.trash.entries("x"), NoSuchEntry)

    def test_empty(self) -> None:
        """Emptying the trash frees its space."""
        quotas = cloud_on(self.world.table).quotas
        file = self.run_now(self.home.find(ROOT, "notes"))
        assert file is not None
        self.run_now(self.world.upload(ROOT, "notes", b"longer", replace=file.version))
        self.delete("photos")
        self.delete("notes")
        self.assertEqual(self.run_now(quotas.usage("ann")).parts["files"], 10)
        self.run_now(self.home.trash.empty())
        self.run_now(self.world.files.clean_up("ann"))
        self.assertEqual(self.run_now(quotas.usage("ann")).parts["files"], 0)

    def test_delete_forever(self) -> None:
        deleted = self.delete("notes")
        self.run_now(self.home.trash.delete_forever([deleted, "00000000001/gone"]))
        self.fails(self.home.trash.restore(deleted), NoSuchEntry)


class VersionTests(FilesCase):
    def replace(self, data: bytes) -> None:
        async def replace() -> None:
            upload = await self.home.upload(ROOT, "f", overwrite=True)
            await upload.write(data)
            await upload.finish()

        self.run_now(replace())

    def versions(self) -> list[bytes]:
        async def read() -> list[bytes]:
            file = await self.home.lookup(["f"])
            versions = await self.home.versions(file)
            return [await self.world.content(version.of(file)) for version in versions]

        return self.run_now(read())

    def test_restore(self) -> None:
        for data in (b"1", b"2", b"3"):
            self.replace(data)
            self.world.time += 3600
        self.assertEqual(self.versions(), [b"1", b"2"])
        file = self.run_now(self.home.lookup(["f"]))
        oldest = self.run_now(self.home.versions(file))[0]
        self.run_now(self.home.restore_version(Item(ROOT, "f"), oldest.number))
        self.assertEqual(self.run_now(self.world.snapshot()), {"f": b"1"})
        self.assertEqual(self.versions(), [b"2", b"3"])
        self.fails(self.home.restore_version(Item(ROOT, "f"), oldest.number), NoSuchEntry)

    def test_fewer_old_versions_are_kept(self) -> None:
        """A file that is saved every 20 seconds keeps a version of each minute, hour and day."""
        start = self.world.time
        for number in range(2000):
            self.replace(str(number).encode())
            self.world.time += 20
        ages = [(self.world.time - start) / 20 - int(data) for data in self.versions()]
        self.assertLess(max(ages[1:]), 2000)
        self.assertEqual(len([age for age in ages if age * 20 < 3600]), 60)
        self.assertEqual(len([age for age in ages if age * 20 >= 3600]), 11)
        self.run_now(self.world.files.clean_up("ann"))
        self.world.time += 5 * DAY_S
        self.run_now(self.world.files.clean_up("ann"))
        self.assertEqual(len(self.world.table.chunk_rows()), len(ages) + 1)


class FolderSizeTests(FilesCase):
    def etags(self) -> list[str]:
        """Return the ETags of the root, `a`, `a/b` and `c`."""
        paths: tuple[list[str], ...] = ([], ["a"], ["a", "b"], ["c"])
        return [self.run_now(self.home.lookup(path)).etag for path in paths]

    def test_changes_reach_all_folders_above(self) -> None:
        a = self.run_now(self.home.create_folder(ROOT, "a"))
        b = self.run_now(self.home.create_folder(a.id, "b"))
        self.run_now(self.home.create_folder(ROOT, "c"))
        self.run_now(self.world.upload(b.id, "f", b"12345"))
        changes: list[Coroutine[Any, Any, Any]] = [
            self.home.create_folder(b.id, "new"),
            self.world.upload(b.id, "g", b"1"),
            self.home.rename(Item(b.id, "g"), "h"),
            self.home.change(Item(b.id, "h"), properties={"{a}b": "c"}),
            self.home.delete([Item(b.id, "h")]),
        ]
        for change in changes:
            before = self.etags()
            self.run_now(change)
            changed = [old != new for old, new in zip(before, self.etags(), strict=True)]
            self.assertEqual(changed, [True, True, True, False])
        sizes = [entry.size for entry in self.run_now(self.home.list(ROOT)).entries]
        self.assertEqual(sizes, [5, 0])

    def test_root_costs_one_read(self) -> None:
        calls: list[bytes] = []

        def count(row: bytes) -> bool:
            calls.append(row)
            return False

        self.world.table.hold = count
        self.run_now(self.home.root())
        self.assertEqual(calls, [ROW])


class OverwriteAndCopyTests(FilesCase):
    def setUp(self) -> None:
        super().setUp()
        self.a = self.run_now(self.home.create_folder(ROOT, "a"))
        self.run_now(self.world.upload(self.a.id, "f", b"1"))
        self.run_now(self.world.upload(ROOT, "f", b"22"))

    def test_overwritten_folder_is_in_the_trash(self) -> None:
        moved = self.run_now(self.home.move([Item(ROOT, "f")], ROOT, "a", overwrite=True))
        self.assertEqual(self.run_now(self.world.snapshot()), {"a": b"22"})
        restored = self.run_now(self.home.trash.restore(moved.trash_ids[0]))
        self.assertEqual(restored.name, "a (2)")
        self.assertEqual(self.run_now(self.home.root()).size, 3)

    def test_folder_cannot_replace_the_folder_in_which_it_is(self) -> None:
        inner = self.run_now(self.home.create_folder(self.a.id, "a"))
        result = self.run_now(self.home.move([Item(self.a.id, "a")], ROOT, overwrite=True))
        self.assertIsInstance(result.failed[0][1], IntoItself)
        self.fails(self.home.copy(Item(self.a.id, "a"), ROOT, overwrite=True), IntoItself)
        self.fails(self.home.copy(Item(ROOT, "a"), inner.id), IntoItself)

    def test_copy(self) -> None:
        self.run_now(self.home.change(Item(self.a.id, "f"), modified=5, properties={"{a}b": "c"}))
        self.run_now(self.home.copy(Item(ROOT, "a"), ROOT, "b"))
        self.fails(self.home.copy(Item(ROOT, "a"), ROOT, "b"), NameTaken)
        self.run_now(self.home.delete([Item(ROOT, "a")]))
        self.run_now(self.home.trash.empty())
        self.assertEqual(self.run_now(self.world.snapshot()), {"b": {"f": b"1"}, "f": b"22"})
        copied = self.run_now(self.home.lookup(["b", "f"]))
        self.assertEqual((copied.modified, copied.properties), (5, {"{a}b": "c"}))

    def test_properties_are_bounded(self) -> None:
        item = Item(ROOT, "f")
        self.fails(self.home.change(item, properties={"a": "x" * 20_000}), TooManyProperties)
        self.run_now(self.home.change(item, properties={"a": "x", "b": "y"}))
        entry = self.run_now(self.home.change(item, properties={"a": None}))
        self.assertEqual(entry.properties, {"b": "y"})
