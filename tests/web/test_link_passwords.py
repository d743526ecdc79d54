"""The password of a public link works alike for files, forms and booking pages."""

from tests.edits.open_form import OpenForm
from tests.web.api.case import ApiCase, basic


class LinkPasswordTests(ApiCase):
    async def links(self, password):
        """Return the paths of three links with a password: for visitors, and in the API."""
        settings = {"title": "Hours", "time_zone": "UTC", "hours": ["9-12"] * 7}
        page = await self.ada.call("POST", "/booking-pages", settings)
        form = await self.ada.call(
            "POST", "/forms", {"design": {"title": "Tea", "is_public": True}}
        )
        self.owner = self.frontend.browser()
        await self.owner.log_in("ada")
        await self.owner.send("PUT", "/dav/a.txt", b"a", {"authorization": basic("ada")})
        file = await self.ada.call("POST", "/links", {"path": "/a.txt"})
        links = {
            page["path"]: f"/booking-pages/{page['key']}/link",
            form["path"]: f"/forms/{form['id']}/link",
            f"/s/{file['id']}": f"/links/{file['id']}",
        }
        for endpoint in links.values():
            await self.ada.call("PATCH", endpoint, {"password": password})
        return links

    async def test_the_longest_password_leads_to_the_page(self):
        password, visitor = "x" * 256, self.frontend.browser()
        for path in await self.links(password):
            page = await visitor.get(path)
            self.assertNotIn("maxlength", page.text)
            prompt = OpenForm(visitor, path, page.text, "password")
            answer = await prompt.fill("password", password).submit()
            self.assertEqual((answer.status, answer.header("location")), (303, path))

    async def test_an_old_prompt_leads_to_a_link_that_has_lost_its_password(self):
        visitor = self.frontend.browser()
        for path, endpoint in (await self.links("Wind")).items():
            prompt = await OpenForm.load(visitor, path, "password")
            await self.ada.call("PATCH", endpoint, {"password": ""})
            answer = await prompt.fill("password", "Wind").submit()
            self.assertEqual((answer.status, answer.header("location")), (303, path))

    async def test_a_password_that_would_open_nothing_is_refused(self):
        await self.links("Wind")
        form = await OpenForm.load(self.owner, "/calendar/booking", "password")
        answer = await form.fill("password", "ü" * 513).submit()
        self.assertIn("at most 1024 bytes", answer.text.replace(",", ""))
