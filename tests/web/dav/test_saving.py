"""Saving through other names, as WebDAV clients do it."""

from __future__ import annotations

from tests.web.dav.client import DavCase


class SavingTests(DavCase):
    async def test_link_shows_the_file_that_has_replaced_a_renamed_and_deleted_one(self):
        context = self.frontend.context
        files = context.cloud.files
        await self.check(201, "PUT", "/dav/vault.kdbx", b"old")
        link = await files.shares("ann").create_link(await files.home("ann").lookup(["vault.kdbx"]))
        await self.check(201, "PUT", "/dav/new.kdbx", b"new")
        await self.check(201, "MOVE", "/dav/vault.kdbx", destination="/dav/previous.kdbx")
        await self.check(201, "MOVE", "/dav/new.kdbx", destination="/dav/vault.kdbx")
        await self.check(204, "DELETE", "/dav/previous.kdbx")
        await self.check(404, "GET", "/dav/previous.kdbx")
        self.assertEqual((await self.check(200, "GET", f"/s/{link.token}?download=1")).body, b"new")

    async def test_rclone_deletes_the_file_onto_which_it_moves_another(self):
        files = self.frontend.context.cloud.files
        for name, agent, pause_s, status in (
            ("moved", "rclone/v1.73.3", 1, 200),
            ("later", "rclone/v1.73.3", 30, 404),
            ("synchronized", "Mozilla/5.0 (Linux) mirall/3.7.3", 1, 404),
        ):
            await self.check(201, "PUT", f"/dav/{name}", b"old")
            link = await files.shares("ann").create_link(await files.home("ann").lookup([name]))
            await self.check(201, "PUT", "/dav/draft", b"new")
            await self.check(204, "DELETE", f"/dav/{name}", user_agent=agent)
            self.now += pause_s
            await self.check(
                201, "MOVE", "/dav/draft", destination=f"/dav/{name}", user_agent=agent
            )
            answer = await self.check(status, "GET", f"/s/{link.token}?download=1")
            self.assertEqual(answer.body == b"new", status == 200)
