"""Tests of a series of uploads, in which each one stores the pending record of the next."""

from __future__ import annotations

import contextlib
from itertools import count, product

from penncloud.services.base.blob_reservations import MIN_SERIES
from penncloud.services.base.blobs import CHUNK_BYTES, EXPIRE_S, UploadExpired, chunk_cells
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.tree.path_hints import UploadHint
from penncloud.services.files.writing.unread_uploads import create_unread
from penncloud.store.table import Unavailable
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import WRITES
from tests.services.files.case import ROW, FilesCase

CONTENT = b"x" * 4200


class ReservationTests(FilesCase):
    def setUp(self):
        super().setUp()
        self.table = self.world.table
        self.stored = {}
        for number in range(MIN_SERIES):
            self.assertEqual(self.marks(), [])
            self.upload(str(number))

    def upload(self, name, content=CONTENT):
        self.run_now(self.world.upload(ROOT, name, content))
        self.stored[name] = content

    def marks(self):
        return [each for each in self.columns() if each.startswith((b"pending/", b"garbage/"))]

    def collect(self):
        """Let another process collect a day later. Like an older release, it knows of no reservation."""
        self.world.time += EXPIRE_S
        self.run_now(cloud_on(self.table, self.world.environment).files.clean_up("ann"))

    def check(self, **unconfirmed):
        """Check that all files are whole after a collection, and that no other chunk is left."""
        self.collect()
        self.assertTrue(
            self.run_now(self.world.snapshot()) in (self.stored, self.stored | unconfirmed)
        )
        entries = self.run_now(self.home.list(ROOT, None, limit=100)).entries
        used = [row for entry in entries for row, _, _ in chunk_cells(entry.blob)]
        self.assertEqual(self.table.chunk_rows(), sorted(used))
        self.assertEqual(self.marks(), [])

    async def stream(self, name, content):
        return await self.world.upload(ROOT, name, content)

    async def store_unread(self, name, content):
        tree = self.world.files.as_owner("ann")
        return await create_unread(tree, UploadHint(await tree.folder(ROOT), ()), name, content)

    def crash_after(self, writes, work):
        """Return whether the work has failed. The last write gets no answer, and later ones are lost."""
        sent = []

        def before(request):
            if len(sent) == writes:
                raise Unavailable("crashed")
            sent.append(request)

        def after(*_):
            if len(sent) == writes:
                raise Unavailable("crashed")

        hooks = self.table.before(WRITES, before), self.table.after(WRITES, after)

        async def attempt():
            with contextlib.suppress(Unavailable):
                await work

        self.run_now(attempt())
        for hook in hooks:
            hook.stop()
        return len(sent) == writes

    def test_file_takes_two_writes(self):
        writes = self.table.record(WRITES)
        self.run_now(self.stream("a", CONTENT))
        self.run_now(self.store_unread("b", CONTENT))
        self.assertEqual([each.row[:4] for each in writes], [b"blob", b"file"] * 2)

    def test_crash_at_every_write(self):
        # The last one outgrows its reservation.
        uploads = [
            (self.store_unread, CONTENT),
            (self.stream, CONTENT),
            (self.stream, bytes(5 * CHUNK_BYTES)),
        ]
        for (store, content), goes_on in product(uploads, (False, True)):
            for writes in count():
                self.setUp()
                has_crashed = self.crash_after(writes, store("new", content))
                if not has_crashed:
                    self.stored["new"] = content
                if goes_on:  # It was the store that failed.
                    self.upload("later", b"y" * 5000)
                self.check(new=content)
                if not has_crashed:
                    break

    def test_crash_at_every_write_of_the_collector(self):
        for writes in count():
            self.setUp()
            self.crash_after(1, self.stream("new", CONTENT))
            self.world.time += EXPIRE_S
            has_crashed = self.crash_after(writes, self.world.files.clean_up("ann"))
            self.check()
            if not has_crashed:
                break

    def test_crash_after_a_restore_under_a_running_server(self):
        """The backup has a reservation that was used since, and lacks the one that the server remembers."""
        for writes in range(5):
            self.setUp()
            saved = self.cells()
            self.run_now(self.stream("after the backup", CONTENT))
            for row, column in self.cells():
                self.run_now(self.table.delete(row, column))
            for (row, column), value in saved.items():
                self.run_now(self.table.put(row, column, value))
            if not self.crash_after(writes, self.stream("new", CONTENT)):
                self.stored["new"] = CONTENT
            self.check(new=CONTENT)

    def cells(self):
        rows = [ROW, *self.table.chunk_rows()]
        names = [(row, column) for row in rows for column in self.table.columns(row)]
        return {name: self.run_now(self.table.get(*name)).value for name in names}

    def test_collected_upload_is_not_published(self):
        upload = self.run_now(self.home.upload(ROOT, "slow"))
        self.run_now(upload.write(bytes(CHUNK_BYTES)))
        self.collect()
        self.fails(upload.finish(), UploadExpired)
        self.check()

    def test_reservation_that_expires_soon_is_not_used(self):
        self.world.time += EXPIRE_S - 1
        upload = self.run_now(self.home.upload(ROOT, "late"))
        self.world.time += 1
        self.run_now(self.world.files.clean_up("ann"))
        self.run_now(upload.write(CONTENT))
        self.assertEqual(self.run_now(self.world.content(self.run_now(upload.finish()))), CONTENT)

    def test_uploads_beside_each_other_have_their_own_blobs(self):
        uploads = {name: self.run_now(self.home.upload(ROOT, name)) for name in "abc"}
        for name, upload in uploads.items():
            self.stored[name] = name.encode() * 5000
            self.run_now(upload.write(self.stored[name]))
            self.run_now(upload.finish())
        self.check()

    def test_unread_upload_to_a_taken_name_leaves_nothing(self):
        self.assertIsNone(self.run_now(self.store_unread("0", b"y" * 5000)))
        self.assertEqual(len(self.table.chunk_rows()), MIN_SERIES)
        self.check()
