"""/help for each kind of reader."""

import re
from urllib.parse import quote

from penncloud.platform.config import Cluster
from penncloud.platform.resources import manual_dir
from tests.harness.guests import guest_browser
from tests.packaging.releases import PREVIOUS
from tests.web.api.case import ApiCase


class HelpTests(ApiCase):
    cluster = Cluster(disabled_parts=["contacts"])

    async def browser_of(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def links(self, browser, path):
        answer = await browser.get(path)
        self.assertEqual(answer.status, 200, path)
        return re.findall(r'href="/help/([^"]+)"', answer.text)

    async def test_each_reader_lists_and_opens_only_their_pages(self):
        pages = ("using/forms", "using/chat", "using/mail", "running/backup", "using/contacts")
        for browser, statuses in (
            (self.frontend.browser(), [200, 303, 303, 303, 404]),
            (await guest_browser(self.frontend), [200, 200, 403, 403, 404]),
            (await self.browser_of("ada"), [200, 200, 200, 403, 404]),
            (await self.browser_of("admin"), [200, 200, 200, 200, 404]),
        ):
            self.assertEqual([(await browser.get(f"/help/{x}")).status for x in pages], statuses)
            listed = await self.links(browser, "/help")
            self.assertEqual([x in listed for x in pages], [x == 200 for x in statuses])
            page = (await browser.get("/help/faq")).text
            self.assertEqual(re.findall(r'action="(\S+)" role="search"', page), ["/help"])
            self.assertEqual(page.count("<h1"), 1)
            self.assertEqual("Can I run it at home?" in page, "running/backup" in listed)

    async def test_a_page_is_english_in_a_translated_frame_and_has_its_picture(self):
        browser = self.frontend.browser()
        page = (await browser.get("/help/using/forms", **{"accept-language": "de"})).text
        self.assertRegex(
            page, r'(?s)<html lang="de".*<article[^>]* lang="en".*<h2 id="create-a-form">'
        )
        picture = await browser.get(re.search(r'<img src="(/help/\S+)" width="\d+"', page)[1])
        self.assertEqual((picture.status, picture.header("content-type")), (200, "image/png"))

    async def test_the_search_puts_the_best_section_first(self):
        browser = await self.browser_of("ada")
        for words, first in {
            "VACAT": "using/mail#set-a-vacation-reply",
            "how+do+I+book+rooms%3F": "using/invitations#book-a-room",
            "snoozing": "using/mail#snooze-a-message",
            "has:attachment": "using/search#search-your-mail",
        }.items():
            self.assertEqual((await self.links(browser, f"/help?q={words}"))[0], first)
        self.assertIn("<mark>Snooze</mark> a", (await browser.get("/help?q=snoozing")).text)
        for words, hidden in {"backups": "running/backup", "contacts": "using/contacts"}.items():
            self.assertNotIn(hidden, " ".join(await self.links(browser, f"/help?q={words}")))

    async def test_the_search_understands_everyday_questions(self):
        browser = await self.browser_of("ada")
        for question, answer in {
            "Out of office": "using/mail#set-a-vacation-reply",
            "e-mail signature": "using/mail#add-a-signature",
            "deleted a file by mistake, help!": "using/files#restore-a-deleted-file",
            "my account was hacked": "using/account#lock-out-an-intruder",
            "change avatar": "using/account#change-your-name-photo-or-time-zone",
            "recover a previous file": "using/files#restore-a-previous-version",
            "reset pasword": "using/account#reset-a-forgotten-password",
        }.items():
            found = await self.links(browser, f"/help?q={quote(question)}")
            self.assertIn(answer, found[:3], question)
        self.assertEqual(await self.links(browser, "/help?q=%22a+doodle%22"), [])
        quoted = await self.links(browser, "/help?q=%22avatar%22")
        self.assertNotIn("using/account#change-your-name-photo-or-time-zone", quoted)

    async def test_the_search_knows_the_words_of_a_new_administrator(self):
        browser = await self.browser_of("admin")
        for question, answer in {
            "relay": "running/mail#send-through-an-smtp-relay-smart-host",
            "member leaves": "running/deleting-accounts#when-a-member-leaves",
        }.items():
            found = await self.links(browser, f"/help?q={quote(question)}")
            self.assertIn(answer, found[:3], question)

    async def test_each_page_of_the_previous_release_opens_or_redirects(self):
        browser = await self.browser_of("admin")
        docs = PREVIOUS.source() / "docs"
        names = [x.relative_to(docs).with_suffix("").as_posix() for x in docs.glob("*/*.md")]
        self.assertGreater(len(names), 100)
        gone = [each for each in names if not (manual_dir() / f"{each}.md").exists()]
        for name in gone:
            answer = await browser.get(f"/help/{name}")
            self.assertEqual(answer.status, 303, name)
            path, _, anchor = answer.header("location").partition("#")
            self.assertIn(f' id="{anchor}"', (await browser.get(path)).text)

    async def test_unusual_searches_and_addresses(self):
        browser = self.frontend.browser()
        for words in ("%3Cblink%3E", "-form", "%22", "zzz:"):
            page = (await browser.get(f"/help?q={words}")).text
            self.assertIn("Nothing found", page)
            self.assertNotIn("<blink>", page)
        page = (await browser.get("/help?q=Papierkorb", **{"accept-language": "de"})).text
        self.assertIn("mit englischen Wörtern", page)
        self.assertIn("at most 500", (await browser.get("/help?q=" + "a" * 501)).text)
        for path in ("using", "using/none", "..%2fREADME", "images/none.png", "images/..%2ffaq.md"):
            self.assertEqual((await browser.get(f"/help/{path}")).status, 404, path)

    async def test_hard_settings_lead_to_their_sections(self):
        links = await self.links(await self.browser_of("ada"), "/mail/settings")
        self.assertIn("using/mail#forward-your-mail", links)

    async def test_the_frame_leads_to_the_help_of_the_part(self):
        browser = await self.browser_of("ada")
        for path in ("/mail/inbox", "/files/", "/tasks", "/calendar", "/forms"):
            self.assertEqual((await self.links(browser, path))[0], "using/" + path.split("/")[1])
        self.assertEqual(await self.links(self.frontend.browser(), "/login"), ["faq"])
