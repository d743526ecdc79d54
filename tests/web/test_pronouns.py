"""Pronouns, which also stand for any other `Text` of the profile."""

import json
from io import BytesIO
from zipfile import ZipFile

from bs4 import BeautifulSoup

from tests.harness.chat import say
from tests.web.api.case import ApiCase
from tests.web.multipart_forms import post_profile

PATH = "/account/profile"


def find(response, selector):
    return BeautifulSoup(response.text, "html.parser").select_one(selector)


class PronounTests(ApiCase):
    async def browser(self, name="ada"):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def stored(self):
        return (await self.ada.call("GET", PATH))["pronouns"]

    async def test_chat_and_the_card_show_the_current_ones_as_text(self):
        await say(self.cloud, "ada", "Hello", "12345678")
        ada, grace = await self.browser(), await self.browser("grace")
        for text in ("she/her", '<b>"x"</b>', ""):
            await post_profile(ada, pronouns=text)
            for path in ("/chat", "/people/ada/card"):
                shown = find(await grace.get(path), "bdi.pronouns")
                self.assertEqual(shown and shown.text, text or None)

    async def test_administrators_the_api_and_the_export_have_them(self):
        await self.admin.call("PATCH", "/users/ada/profile", {"pronouns": "they"})
        self.assertEqual((await self.admin.call("GET", "/people/ada"))["pronouns"], "they")
        await post_profile(await self.browser("admin"), "/admin/users/ada/profile", pronouns="she")
        [found] = (await self.admin.call("GET", "/people?q=ada"))["people"]
        self.assertEqual(found["pronouns"], "she")
        pieces = [each async for each in self.cloud.exports.zip("ada", actor="admin")]
        account = ZipFile(BytesIO(b"".join(pieces))).read("identity/account.json")
        self.assertEqual(json.loads(account)["pronouns"], "she")

    async def test_untidy_text_is_cleaned(self):
        for typed, expected in (
            (" she\u00a0/\r\n\ther ", "she / her"),
            ("\ufeffthey\u200b/\u202ethem", "they/them"),
            ("\u200d \u3164\u2800\ufe0f", ""),
            ("\u200fאת/שלך", "את/שלך"),
            ("آن\u200cش", "آن\u200cش"),
            ("ell@", "ell@"),
            ("a\x1bb", "ab"),
            ("e\u0301" * 40, "é" * 40),
        ):
            await self.ada.call("PATCH", PATH, {"pronouns": typed})
            self.assertEqual(await self.stored(), expected)

    async def test_a_refusal_names_the_field_and_keeps_the_input(self):
        ada = await self.browser()
        typed = "x" * 41
        answer = await post_profile(ada, pronouns=typed)
        self.assertIn("“Pronouns” can have up to 40 characters", answer.text)
        self.assertEqual(find(answer, "[name=pronouns]")["value"], typed)
        refusal = await self.ada.refusal("PATCH", PATH, {"pronouns": typed})
        self.assertEqual(refusal, (409, "bad_profile"))
        self.assertEqual(await self.stored(), "")

    async def test_changes_without_the_field_keep_it(self):
        await self.ada.call("PATCH", PATH, {"pronouns": "she"})
        await self.ada.call("PATCH", PATH, {"time_zone": "Tokyo"})
        await post_profile(await self.browser(), full_name="Ada", language="", region="")
        await self.cloud.people.update("ada", full_name="Ada King")  # as LDAP and OIDC do
        await self.cloud.people.note_browser("ada", "de", "UTC")
        self.assertEqual(await self.stored(), "she")

    async def test_a_stale_form_is_merged_or_asks(self):
        ada = await self.browser()
        base = find(await ada.get(PATH), f"[action='{PATH}'] [name=base]")["value"]
        await self.ada.call("PATCH", PATH, {"pronouns": "she"})
        merged = await post_profile(ada, base=base, full_name="Ada", pronouns="")
        asked = await post_profile(ada, base=base, pronouns="they")
        self.assertEqual((merged.status, asked.status), (303, 409))
        self.assertIn("Pronouns", asked.text)
        self.assertEqual(await self.stored(), "she")
