"""A name of only spaces is refused."""

from tests.web.team_case import TeamCase

REFUSAL = "a name cannot consist only of spaces"


class BlankNameTests(TeamCase):
    async def assert_refused(self, client, method, path, body):
        answer = await client.send(method, path, body)
        self.assertIn(REFUSAL, answer.text.lower(), path)

    async def test_people(self):
        admin = await self.admin()
        await self.cloud.settings.change("admin", guests="users")
        for blank in ("  ", "\N{NO-BREAK SPACE}", "\N{HANGUL FILLER}"):
            name = {"full_name": blank}
            await self.assert_refused(admin, "PATCH", "/users/bob/profile", name)
            await self.assert_refused(
                admin, "POST", "/users", name | {"name": "kim", "password": "own horse 7"}
            )
            await self.assert_refused(
                admin, "POST", "/guests", name | {"address": "kim@uni.example"}
            )
        await admin.call("PATCH", "/users/bob/profile", {"full_name": ""})

    async def test_address_books(self):
        await self.assert_refused(self.api("ann"), "POST", "/contacts/books", {"title": "  "})

    async def test_files(self):
        pages, folder = await self.pages("ann"), await self.folder_id("ann", "lab", "data")
        await pages.get("/files/")
        for path, fields in (
            ("/file/folder", {"name": "  "}),
            ("/file/rename", {"name": "run.csv", "new_name": "  "}),
        ):
            answer = await pages.post(path, {"folder": folder, **fields})
            self.assertIn(REFUSAL, answer.text.lower(), path)
        _, answer = await self.script("ann", "/file/edit", folder=folder, name="  ")
        self.assertIn(REFUSAL, str(answer).lower())
        self.assertEqual(await self.names("ann", "lab/data"), ["run.csv"])

    async def test_a_file_that_has_such_a_name_can_be_renamed(self):
        await self.dav("ann", 201, "PUT", "%20", b"1")
        await self.dav("ann", 201, "MOVE", "%20", to="one")
