"""Tests of small files whose chunk is written jointly with their entry."""

from __future__ import annotations

import contextlib
import random

from penncloud.services.base.blobs import CHUNK_BYTES, EXPIRE_S, chunk_cells
from penncloud.services.files.tree.entries import ROOT, NameTaken
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.services.files import case
from tests.services.files.joint_table import JointTable

CONTENT = b"x" * 30_000


class HeldBlobTests(case.FilesCase):
    def setUp(self):
        self.patch(case, "UnreliableTable", JointTable)
        super().setUp()
        self.table = self.world.table

    async def start(self, name, content, size_bytes=None, **options):
        upload = await self.home.upload(
            ROOT, name, size_bytes=size_bytes or len(content), **options
        )
        await upload.write(content)
        return upload

    async def upload(self, name, content, size_bytes=None, **options):
        upload = await self.start(name, content, size_bytes, **options)
        try:
            return await upload.finish()
        except Exception:
            await upload.abort()
            raise

    def collected_files(self):
        """Return the files after a collection, and check that they and their versions use all chunks."""
        self.world.time += EXPIRE_S
        tree = self.world.files.as_owner("ann")
        self.run_now(tree.blobs.collect(tree.writable_row()))
        files = self.run_now(self.home.list(ROOT, None, limit=100)).entries
        versions = [each for file in files for each in self.run_now(tree.versions(file))]
        used = [row for each in (*files, *versions) for row, _, _ in chunk_cells(each.blob)]
        self.assertEqual(self.table.chunk_rows(), sorted(used))
        return self.run_now(self.world.snapshot())

    def test_file_needs_only_the_joint_write(self):
        self.run_now(self.upload("first", CONTENT))
        writes = self.table.record(WRITES)
        upload = self.run_now(self.start("a", CONTENT))
        self.assertEqual(writes, [])
        self.run_now(upload.finish())
        self.assertEqual([each.row[:4] for each in writes], [b"file", b"blob"])

    def test_content_of_another_size_than_announced(self):
        contents = {str(size): bytes(size) for size in (0, 1, CHUNK_BYTES, CHUNK_BYTES + 1)}
        for name, content in contents.items():
            self.run_now(self.upload(name, content, 5000))
        self.assertEqual(self.collected_files(), contents)

    def test_finishing_again_keeps_the_content(self):
        for fate in ("done", "unanswered"):
            self.table.fate = lambda fate=fate: fate
            upload = self.run_now(self.start(fate, CONTENT, keep_both=True))
            self.run_now(_ignoring(upload.finish(), Unavailable))
            self.assertEqual(self.run_now(upload.finish()).name, fate)
            self.run_now(upload.abort())
        self.assertEqual(self.collected_files(), {"done": CONTENT, "unanswered": CONTENT})

    def test_conflict_is_retried(self):
        for fate in ("done", "refused"):

            def interfere(fate=fate):
                self.table.fate = lambda: "done"
                self.run_now(self.table.put(case.ROW, b"tree", b"0"))
                return fate

            self.table.fate = interfere
            self.run_now(self.upload(fate, CONTENT))
        self.assertEqual(self.collected_files(), {"done": CONTENT, "refused": CONTENT})

    def test_any_fates_leave_whole_files_and_no_other_chunks(self):
        chance, expected = random.Random(1), {}
        for _ in range(150):
            name, content = chance.choice("abcde"), chance.choice((b"1", b"2")) * 5000
            fate = chance.choice(("done", "refused", "lost", "unanswered"))
            self.table.fate = lambda fate=fate: fate
            overwrite = chance.random() < 0.7
            if fate != "lost" and (overwrite or name not in expected):
                expected[name] = content
            upload = self.upload(name, content, overwrite=overwrite)
            self.run_now(_ignoring(upload, NameTaken, Unavailable))
            self.assertEqual(self.run_now(self.world.snapshot()), expected)
        self.assertEqual(self.collected_files(), expected)


async def _ignoring(work, *errors):
    with contextlib.suppress(*errors):
        await work
