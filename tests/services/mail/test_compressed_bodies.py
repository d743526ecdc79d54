"""Large messages are compressed."""

from __future__ import annotations

import base64
import random

from penncloud.services.base.blobs import CHUNK_BYTES, BlobDamaged, chunk_cells
from penncloud.services.mail.storage.bodies import Bodies
from tests.services.backups.case import MailAndFiles, incomplete
from tests.services.base.blobs_case import BlobsCase

BINARY = random.Random(0).randbytes(CHUNK_BYTES + 100)
ATTACHMENT = base64.encodebytes(BINARY)


class CompressedBodyTests(BlobsCase):
    async def stored_share(self, content: bytes) -> float:
        """Store a message, read it before and after damage, and return its relative size."""
        bodies = Bodies(self.table, self.environment)
        writer = await bodies.open()
        await writer.write(content)
        await writer.finish(["inbox/ann"])
        blob = (await bodies.find(writer.message_id)).blob
        self.assertEqual(await bodies.read_all(writer.message_id, len(content)), content)
        self.assertEqual(await self.load(blob, CHUNK_BYTES - 5, 9), content[CHUNK_BYTES - 5 :][:9])
        size = 0
        for row, col, _ in chunk_cells(blob):
            value = (await self.table.get(row, col)).value
            size += len(value)
            await self.table.put(row, col, value[:-1])
        with self.assertRaises(BlobDamaged):
            await self.load(blob)
        return size / len(content)

    def test_attachment_shrinks(self) -> None:
        self.assertLess(self.run_now(self.stored_share(ATTACHMENT)), 0.77)

    def test_binary_content_does_not_grow(self) -> None:
        self.assertEqual(self.run_now(self.stored_share(BINARY)), 1)

    def test_backup_accepts_short_chunks_but_no_missing_ones(self) -> None:
        cloud = MailAndFiles()
        self.run_now(cloud.send("long"))
        row = cloud.table.chunk_rows()[0]
        self.assertLess(len(cloud.table.rows()[row][b"data"][1]), 2000)
        self.assertEqual(incomplete(cloud.table), set())
        self.run_now(cloud.table.delete(row, b"data"))
        self.assertNotEqual(incomplete(cloud.table), set())
