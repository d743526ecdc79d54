"""A backup has the contents of all files and mails, or it fails."""

from __future__ import annotations

import contextlib
import io
import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.cli._main import run
from penncloud.cli._progress import Progress
from penncloud.cli.backups._restore_check import BackupCheck
from penncloud.services.backups.storage.contents import ContentsMissing, find_gaps, verify_backup
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.backups.storage.restore import restore_backup
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.files.home.partial_uploads import EXPIRE_S
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.store.client.object_table import ObjectSnapshot
from tests.harness.memory_table import MemoryTable
from tests.services.backups.case import BackupTestCase, MailAndFiles, MemorySnapshot, incomplete
from tests.services.unreliable_table import UnreliableTable
from tests.store.client.fake_s3 import GOOGLE, FakeS3, listing
from tests.store.table_contract import raised

EARLIER_BACKUPS = sorted((Path(__file__).parents[2] / "compatibility/releases").glob("*.tar.xz"))


class ReferenceTests(TestCase):
    async def test_loss_of_any_content_is_found(self) -> None:
        cloud = MailAndFiles()
        await cloud.fill()
        self.assertEqual(incomplete(cloud.table), set())
        found: set[str] = set()
        for row, cells in cloud.table.rows().items():
            for col, (_, value) in list(cells.items()):
                if col in (b"data", b"raw", b"body") or col.startswith(b"content/"):
                    await cloud.table.delete(row, col)
                    self.assertNotEqual(incomplete(cloud.table), set(), (row, col))
                    found |= incomplete(cloud.table)
                    await cloud.table.put(row, col, value)
        for expected in (
            *(f"alice: file '{name}'" for name in ("large", "inline", "below", "joined")),
            "alice: earlier version of a file",
            "alice: file in the trash 'deleted'",
            "alice: part of an upload",
            "message 'long'",
            "message 'short'",
        ):
            self.assertIn(expected, "\n".join(found))

    async def test_body_of_a_queued_message_is_needed(self) -> None:
        cloud = MailAndFiles()
        await cloud.send("outgoing", to="carol@example.org")
        await cloud.delete_message(1)
        await cloud.table.delete(cloud.table.chunk_rows()[0], b"data")
        [name] = incomplete(cloud.table)
        self.assertIn("mail queue", name)

    async def test_chunk_with_another_size_is_found(self) -> None:
        cloud = MailAndFiles()
        await cloud.upload("file", b"x" * 5000)
        await cloud.table.put(cloud.table.chunk_rows()[0], b"data", b"x" * 4999)
        self.assertEqual(len(incomplete(cloud.table)), 1)

    async def test_nothing_is_missing_at_any_moment_of_writing_and_deleting(self) -> None:
        found: list[set[str]] = []

        class CheckedTable(UnreliableTable):
            async def mutate(self, *arguments: Any, **options: Any) -> Any:
                found.append(incomplete(self))
                return await UnreliableTable.mutate(self, *arguments, **options)

            async def delete(self, *arguments: Any, **options: Any) -> bool:
                found.append(incomplete(self))
                return await UnreliableTable.delete(self, *arguments, **options)

        cloud = MailAndFiles(CheckedTable())
        await cloud.fill()
        await cloud.delete_message(1)
        await cloud.home.delete([Item(ROOT, n) for n in ("large", "inline", "changed", "joined")])
        for _ in range(8):
            cloud.offset_s += EXPIRE_S
            await cloud.files.clean_up("alice")
        self.assertEqual(len(cloud.table.chunk_rows()), 1, "only the outgoing message remains")
        self.assertEqual(set().union(*found), set())

    async def test_cells_of_other_programs_are_no_references(self) -> None:
        table = MemoryTable()
        for value in (b"", b"\xff", b"[]", b'{"blob":1,"id":2}', b'{"id":"\xff"}'):
            for row, col in (
                (b"files/\xff", b"e/x"),
                (b"files/x", b"trash/"),
                (b"files/x", b"upload/x"),
                (b"mail/x", b"message/x"),
                (b"message/x", b"body"),
                (b"queue/x", b"item/x"),
            ):
                await table.put(row, col, value)
            self.assertEqual(incomplete(table), set())

    def test_contents_of_earlier_releases_are_checked(self) -> None:
        self.assertTrue(EARLIER_BACKUPS)
        for archive in EARLIER_BACKUPS:
            directory = Path(self.mktemp())
            shutil.unpack_archive(archive, directory)
            repository = Repository(directory / "backup")
            manifest = repository.latest()
            self.assertEqual(verify_backup(repository, manifest, DECLARATIONS), {})
            cells = list(repository.all_cells(manifest.name, manifest.tablets))
            contents = {(c.row, c.col) for c in cells if c.col in (b"data", b"raw")}
            others = [cell for cell in cells if (cell.row, cell.col) not in contents]
            # The contents of deleted files and messages wait for the cleanup.
            deleted = {
                (b"blob/%b/0" % c.col.removeprefix(b"garbage/"), b"data")
                for c in others
                if c.col.startswith(b"garbage/")
            }
            deleted |= {
                (b"message/" + c.col.split(b"/")[1], b"raw")
                for c in others
                if c.col.startswith(b"released/")
            }
            self.assertEqual(
                set(find_gaps(others, repository.value, DECLARATIONS)), contents - deleted
            )


class BucketTests(TestCase):
    """Backups of a cloud whose chunks are in a bucket."""

    def setUp(self) -> None:
        self.cloud = MailAndFiles()
        self.server = FakeS3(self)
        self.directory = Path(self.mktemp())
        self.repository = Repository(self.directory)
        self.repository.open_to_write()
        self.addCleanup(self.repository.close)
        self.messages: list[str] = []
        self.snapshots = 0
        # Called after each snapshot of the table, with its number.
        self.meanwhile: Callable[[int], Any] | None = None
        self.lost: list[str] = []

    def update_bucket(self) -> None:
        rows = self.cloud.table.rows()
        chunks = {row.decode(): rows[row][b"data"][1] for row in self.cloud.table.chunk_rows()}
        self.server.objects = {key: chunks[key] for key in chunks if key not in self.lost}

    async def take_snapshot(self) -> ObjectSnapshot:
        self.cloud.offset_s += 1
        self.snapshots += 1
        rest = MemoryTable()
        for row, cells in self.cloud.table.rows().items():
            for col, (_, value) in cells.items():
                if not row.startswith(b"blob/"):
                    await rest.put(row, col, value)
        if self.meanwhile is not None:
            await self.meanwhile(self.snapshots)
        self.update_bucket()
        now = self.cloud.environment.now()
        return ObjectSnapshot(MemorySnapshot(rest, 2), self.server.connect(), now)

    async def save(self, **options: Any) -> Manifest:
        return await create_backup(
            await self.take_snapshot(),
            self.repository,
            self.cloud.environment,
            "cluster",
            self.messages.append,
            features=DECLARATIONS,
            take_snapshot=self.take_snapshot,
            **options,
        )

    async def restore(self, manifest: Manifest) -> MemoryTable:
        self.assertEqual(verify_backup(self.repository, manifest, DECLARATIONS), {})
        table = MemoryTable()
        case = BackupTestCase()
        case.messages, case.now = [], 0.0
        await restore_backup(self.repository, manifest, case.target(table), replace=False)
        self.assertEqual(incomplete(table), set())
        return table

    def reads(self) -> list[str]:
        return [key for _, key, _ in self.server.requests if key]

    def command(self, *arguments: str) -> tuple[int, str]:
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            return run([arguments[0], str(self.directory), *arguments[1:]]), output.getvalue()

    async def test_bucket_of_google_is_saved(self) -> None:
        await self.cloud.fill()
        self.server.namespace, self.server.page_size = GOOGLE, 4
        table = await self.restore(await self.save())
        for key, content in self.server.objects.items():
            self.assertEqual((await table.get(key.encode(), b"data")).value, content)
        self.assertEqual(self.snapshots, 1)

    async def test_objects_of_other_programs_are_not_saved(self) -> None:
        self.cloud = MailAndFiles(users=())
        self.server.answers = [listing({"blob/": 0, "blob/é": 5, "blob/film.mp4": 2**31})]
        self.assertEqual(((await self.save()).cells, self.reads()), (0, []))

    async def test_backup_with_a_lost_chunk_fails_and_names_the_file(self) -> None:
        await self.cloud.fill()
        entry = await self.cloud.upload("thesis", b"t" * 5000)
        self.lost = [f"blob/{entry.blob.id}/0"]
        error = await raised(ContentsMissing, self.save())
        self.assertIn("alice: file 'thesis'", str(error))
        self.assertEqual(list(self.directory.glob("*/*")), [])
        self.assertEqual(self.snapshots, 2)

    async def test_incomplete_backup_is_neither_verified_nor_restored(self) -> None:
        entry = await self.cloud.upload("thesis", b"t" * 5000)
        self.lost = [f"blob/{entry.blob.id}/0"]
        first = await self.save(allow_missing=True)
        self.assertIn("alice: file 'thesis'", self.messages[-1])
        self.lost = []
        second = await self.save()
        code, output = self.command("backup", "--verify=all")
        self.assertEqual(code, 1)
        self.assertIn(f"{first.name} is incomplete", output)
        self.assertIn(f"{second.name}: ok", output)
        for spelling in (["--verify"], ["--verify", "ALL"]):
            self.assertEqual(self.command("backup", *spelling), (code, output))
        _, listed = self.command("backup", "--list")
        self.assertEqual(
            ["incomplete" in line for line in listed.splitlines()], [False, True, False]
        )
        backups = json.loads(self.command("backup", "--list", "--json")[1])["backups"]
        self.assertEqual(
            [(each["name"], each["missing"] > 0) for each in backups],
            [(first.name, True), (second.name, False)],
        )
        check = BackupCheck(self.repository, first, Progress(), self.cloud.environment, None)
        with (
            contextlib.redirect_stdout(io.StringIO()),
            self.assertRaises(ContentsMissing) as refusal,
        ):
            await check.run(allow_missing=False)
        self.assertIn("alice: file 'thesis'", str(refusal.exception))

    def test_directory_without_backups_is_not_verified(self) -> None:
        self.assertEqual(self.command("backup", "--verify=all")[0], 1)

    async def test_mail_that_is_deleted_between_list_and_read_is_left_out(self) -> None:
        await self.cloud.send("deleted")
        kept = await self.cloud.upload("kept", b"k" * 5000)

        def delete(method: str, key: str) -> None:
            if key:
                self.successResultOf(Deferred.fromCoroutine(self.cloud.delete_message(1)))
                self.update_bucket()

        self.server.on_request = delete
        table = await self.restore(await self.save())
        self.assertEqual([row for row in table.rows() if row.startswith(b"message/")], [])
        self.assertEqual(self.reads().count(f"blob/{kept.blob.id}/0"), 1)

    async def test_backup_ends_although_mail_is_deleted_after_every_snapshot(self) -> None:
        for number in range(6):
            await self.cloud.send(f"m{number}")
        self.meanwhile = self.cloud.delete_message
        table = await self.restore(await self.save())
        self.assertEqual(self.snapshots, 2)
        self.assertEqual(len([row for row in table.rows() if row.startswith(b"blob/")]), 5)
        self.meanwhile = None
        await self.restore(await self.save())

    async def test_damaged_files_of_the_previous_backup_are_not_used(self) -> None:
        await self.cloud.upload("file", b"x" * 5000)
        for pattern in ("packs/{}.pack", "layers/{}.*"):
            previous = await self.save()
            for name in {previous.name, *previous.packs}:
                for path in self.directory.glob(pattern.format(name)):
                    path.write_bytes(b"")
            self.messages.clear()
            await self.restore(await self.save())
            self.assertIn("The previous backup is damaged", self.messages[0])
