"""The current release of rclone, set up as the documentation says."""

from __future__ import annotations

import json
import os
import random

from tests.tiers import second_tier
from tests.web.dav.programs import CurrentRcloneCase

PHASE = "servers"

# rclone uploads files above this size in chunks.
_CHUNK_BYTES = 10 * 2**20


@second_tier
class CurrentRcloneTests(CurrentRcloneCase):
    async def times(self):
        listing = json.loads(await self.rclone("lsjson", "cloud:Documents"))
        return {each["Name"]: each["ModTime"] for each in listing}

    async def test_syncs_touches_and_checks_large_files(self):
        large, small = self.local / "große #1.bin", self.local / "small"
        large.write_bytes(random.Random(1).randbytes(_CHUNK_BYTES + 1_000_000))
        small.write_text("small")
        os.utime(large, (0, 0))
        os.utime(small, (0, -86400))
        await self.rclone("sync", "local", "cloud:Documents")
        self.assertEqual(
            await self.times(),
            {large.name: "1970-01-01T00:00:00Z", "small": "1969-12-31T00:00:00Z"},
        )

        await self.rclone("touch", "-t", "2020-02-03T04:05:06", f"cloud:Documents/{large.name}")
        self.assertEqual((await self.times())[large.name], "2020-02-03T04:05:06Z")
        # The checksums are the same, so rclone only sets the time back.
        output = await self.rclone("sync", "-v", "local", "cloud:Documents")
        self.assertIn("Updated modification time", output)
        self.assertNotIn("Copied", output)

        with large.open("r+b") as file:
            file.write(b"changed")
        self.assertIn(
            "sha1 differ", await self.rclone("check", "local", "cloud:Documents", expect=1)
        )
        await self.rclone("sync", "local", "cloud:Documents")
        output = await self.rclone("check", "local", "cloud:Documents")
        self.assertNotIn("could not be checked", output)
        await self.rclone("check", "--download", "local", "cloud:Documents")
