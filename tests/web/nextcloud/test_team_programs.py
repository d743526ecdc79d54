"""A team folder in Nextcloud's sync client and in rclone."""

import shutil

from twisted.internet.threads import deferToThread

from penncloud.services.files.tree.entries import ROOT
from tests.tiers import second_tier
from tests.web.dav.programs import CurrentRcloneCase, ProgramCase
from tests.web.nextcloud.device import PROGRAM, Device

PHASE = "servers"

_IN_CHUNKS = bytes(1_200_000)


class TeamFolderCase(ProgramCase):
    async def setUp(self):
        await super().setUp()
        self.cloud = self.frontend.context.cloud
        self.groups = self.cloud.groups
        await self.cloud.accounts.create("bob", "correct horse")
        await self.groups.create("lab", members=["bob"])
        await self.groups.update("lab", has_folder=True)
        self.bob = self.cloud.files.home("bob")
        self.data = await self.bob.create_folder((await self.bob.resolve(["lab"])).id, "data")
        await self.bob.create_file(self.data.id, "run.csv", b"1,2")

    async def stored(self):
        return [each.name for each in (await self.bob.list(self.data.id)).entries]


@second_tier
class RcloneTests(TeamFolderCase, CurrentRcloneCase):
    async def test_rclone(self):
        (self.local / "new").write_bytes(bytes(10_000))
        await self.groups.add("lab", "ann")
        await self.rclone("sync", "local", "cloud:lab/data")
        self.assertEqual(await self.stored(), ["new"])
        [trashed] = (await (await self.bob.teams.get("lab")).trashed()).entries
        self.assertEqual((trashed.entry.name, trashed.actor), ("run.csv", "ann"))
        self.assertIn("team folder", await self.rclone("purge", "cloud:lab", expect=1))
        await self.groups.update("lab", readers=["ann"])
        await self.rclone("check", "local", "cloud:lab/data")
        await self.rclone("delete", "cloud:lab", expect=1)
        await self.groups.remove("lab", "ann")
        self.assertEqual(await self.rclone("lsf", "cloud:"), "")
        self.assertEqual(await self.stored(), ["new"])


class TeamFolderTests(TeamFolderCase):
    async def test_sync_client(self):
        if PROGRAM is None:
            self.skipTest("no nextcloudcmd")
        device = Device(self.directory / "device", self.url.removesuffix("/dav/"), self.password)
        await self.cloud.files.home("ann").create_file(ROOT, "own", b"")
        own = {"own": b""}
        team = {
            "lab": None,
            "lab/data": None,
            "lab/data/run.csv": b"1,2",
            "lab/data/new": _IN_CHUNKS,
        }

        async def sync(expected=None):
            await deferToThread(
                lambda: device.start().wait() if expected is None else device.sync()
            )
            if expected is not None:
                self.assertEqual(device.contents(), expected)

        await sync(own)
        await self.groups.add("lab", "ann")
        await sync()
        device.write("lab/data/new", _IN_CHUNKS)
        await sync(own | team)

        # Removing the folder from the computer deletes nothing for the others.
        shutil.rmtree(device.files / "lab")
        await sync()
        await sync(own | team)
        self.assertEqual(await self.stored(), ["new", "run.csv"])

        # The client has learned of the lost right, so it fetches the file again.
        await self.groups.update("lab", readers=["ann"])
        await sync(own | team)
        (device.files / "lab/data/new").unlink()
        await sync()
        await sync(own | team)

        await self.groups.remove("lab", "ann")
        await sync(own)
        self.assertEqual(await self.stored(), ["new", "run.csv"])
