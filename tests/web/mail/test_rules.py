"""Forwarding, filters and outside addresses in the pages and the API."""

import html
import json
import re
from io import BytesIO
from urllib.parse import urlencode
from zipfile import ZipFile

from penncloud.services.mail.settings.filters import MAX_FORWARDS
from tests.web.api.case import ApiCase, basic

FILTERS = "/mail/settings/filters"
RULE = {
    "conditions": [
        {"field": "from", "text": "@uni.example", "test": "ends_with"},
        {"field": "subject", "text": "exam", "test": "contains"},
    ],
    "match": "any",
    "move_to": "Archive",
    "mark_read": True,
    "star": False,
    "forward_to": ["kim@far.org"],
    "continues": False,
}
FORM = [
    *(("field", "from"), ("test", "ends_with"), ("text", "@uni.example")),
    *(("field", "subject"), ("test", "contains"), ("text", " exam ")),
    *(("match", "any"), ("folder", "archive"), ("mark_read", "yes")),
    ("forward_to", "Kim <kim@far.org>"),
]


class RulesCase(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.ada = await self.with_token("ada", "mail", "forwarding")

    async def browser(self, name="ada"):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def submit(self, browser, path, fields):
        body = urlencode([("csrf", browser.csrf), *fields]).encode()
        headers = {"content-type": "application/x-www-form-urlencoded"}
        return await browser.send("POST", path, body, headers)

    async def filters(self):
        return (await self.ada.call("GET", "/mail/filters"))["filters"]

    async def queued(self):
        return [
            each.address async for item in self.cloud.mail.queue.all() for each in item.recipients
        ]


class ForwardingTests(RulesCase):
    async def test_page_and_api_have_the_same_setting(self):
        browser, path = await self.browser(), "/mail/settings/forwarding"
        typed = "Ada L <Ada@far.org>; mailto:ada@far.org\nGrace"
        await browser.post(path, {"addresses": typed, "keep_copy": ""})
        expected = {"addresses": ["ada@far.org", "grace@penncloud"], "keep_copy": False}
        self.assertEqual(await self.ada.call("GET", "/mail/forwarding"), expected)
        await self.client(basic("grace")).call("POST", "/mail/send", {"to": ["ada"]})
        self.assertEqual(await self.queued(), ["ada@far.org"])
        await self.ada.call("PUT", "/mail/forwarding", {"addresses": ["b@far.org"]})
        self.assertIn('value="b@far.org"', (await browser.get("/mail/settings")).text)
        await browser.post(path, {"addresses": "b@far.org", "off": "yes"})
        off = {"addresses": [], "keep_copy": True}
        self.assertEqual(await self.ada.call("GET", "/mail/forwarding"), off)
        self.assertIn("ada: forward mail: ada to b@far.org", await self.audited(10))
        self.assertIn("ada: stop forwarding: ada to b@far.org", await self.audited(10))

    async def test_passwords_and_tokens_for_mail_cannot_change_it(self):
        changes = {
            "/mail/forwarding": {"addresses": ["kim@far.org"]},
            "/mail/filters": {"filters": [RULE]},
            "/mail/mailboxes/ada/filters": {"filters": [RULE]},
        }
        for client in (self.client(basic("ada")), await self.with_token("ada", "mail")):
            for path, body in changes.items():
                await client.call("GET", path)
                refusal = await client.refusal("PUT", path, body)
                self.assertEqual(refusal, (403, "insufficient_scope"))

    async def test_wrong_addresses_are_named(self):
        browser = await self.browser()
        for typed, problem in (
            ("ada+x", "address of this mailbox"),
            ("nobody", "no active account with the address nobody@penncloud"),
            ("ada@gmail", "not a complete domain"),
            ("ada@@far.org", "not an email address"),
            (" ".join(f"a{n}@far.org" for n in range(MAX_FORWARDS + 1)), "at most 10"),
        ):
            refusal = await self.ada.refusal("PUT", "/mail/forwarding", {"addresses": [typed]})
            self.assertEqual(refusal, (409, "bad_rule"))
            self.assertIn(problem, self.ada.message)
            page = await browser.post("/mail/settings/forwarding", {"addresses": typed})
            self.assertEqual(page.status, 409)
            self.assertIn(f'value="{typed}"', page.text)

    async def test_filters_count_towards_the_limit(self):
        addresses = [f"a{n}@far.org" for n in range(MAX_FORWARDS)]
        await self.ada.call("PUT", "/mail/forwarding", {"addresses": addresses})
        refusal = await self.ada.refusal("PUT", "/mail/filters", {"filters": [RULE]})
        self.assertEqual(refusal, (409, "bad_rule"))

    async def test_export(self):
        await self.ada.call("PUT", "/mail/forwarding", {"addresses": ["b@far.org"]})
        await self.ada.call("PUT", "/mail/filters", {"filters": [RULE]})
        pieces = [piece async for piece in self.cloud.exports.zip("ada", actor="admin")]
        archive = ZipFile(BytesIO(b"".join(pieces)))
        settings = json.loads(archive.read("mail/settings.json"))
        self.assertEqual(settings["forwarding"]["addresses"], ["b@far.org"])
        [exported] = json.loads(archive.read("mail/filters.json"))
        self.assertEqual((exported["folder"], exported["forward_to"]), ("Archive", ["kim@far.org"]))

    async def test_only_members_who_can_edit_reach_the_filters_of_a_group(self):
        await self.cloud.groups.create("team", members=["ada"])
        await self.cloud.groups.update("team", has_mailbox=True)
        url, body = "/mail/mailboxes/team/filters", {"filters": [{**RULE, "forward_to": []}]}
        self.assertEqual(await self.ada.refusal("PUT", url, {"filters": [RULE]}), (409, "bad_rule"))
        await self.ada.call("PUT", url, body)
        self.assertEqual((await self.ada.call("GET", url), await self.filters()), (body, []))
        for changes, refusal in (
            ({"readers": ["ada"]}, (403, "read_only")),
            ({"members": []}, (404, "no_such_mailbox")),
        ):
            await self.cloud.groups.update("team", **changes)
            self.assertEqual(await self.ada.refusal("PUT", url, {"filters": []}), refusal)
            self.assertEqual(await self.ada.refusal("GET", url), refusal)
        of_grace = "/mail/mailboxes/grace/filters"
        self.assertEqual(await self.ada.refusal("GET", of_grace), (404, "no_such_mailbox"))

    async def test_mailbox_of_a_group_has_filters_but_does_not_forward(self):
        await self.cloud.groups.create("team", members=["ada"])
        await self.cloud.groups.update("team", has_mailbox=True)
        browser, path = await self.browser(), "/mail/@team/settings"
        self.assertIn("cannot forward", (await self.submit(browser, f"{path}/filters", FORM)).text)
        self.assertEqual((await self.submit(browser, f"{path}/filters", FORM[:-1])).status, 303)
        self.assertEqual(
            len(await self.cloud.mail.rules.filters(self.cloud.mail.mailbox("team"))), 1
        )
        stranger = await self.browser("grace")
        self.assertEqual((await self.submit(stranger, f"{path}/filters", FORM[:-1])).status, 404)


class FilterTests(RulesCase):
    async def test_page_and_api_have_the_same_filters(self):
        browser = await self.browser()
        for _ in range(2):
            self.assertEqual((await self.submit(browser, FILTERS, FORM)).status, 303)
        self.assertEqual(await self.filters(), [RULE])
        text = re.sub("<[^>]+>", "", (await browser.get("/mail/settings")).text)
        self.assertIn(
            "From ends with @uni.example or Subject contains exam"
            " → Archive, mark as read, forward to kim@far.org",
            text,
        )

    async def test_edit_and_move_up(self):
        starring = {"conditions": [{"field": "list", "text": "club"}], "star": True}
        await self.ada.call("PUT", "/mail/filters", {"filters": [starring, RULE]})
        browser = await self.browser()
        page = (await browser.get("/mail/settings/filter?number=2")).text
        old = html.unescape(re.search('name="old" value="([^"]+)"', page)[1])
        await browser.post(FILTERS, {"up": old})
        await self.submit(browser, FILTERS, [*FORM, ("star", "yes"), ("old", old)])
        first, second = await self.filters()
        self.assertEqual((first, second["conditions"][0]["text"]), (RULE | {"star": True}, "club"))

    async def test_form_keeps_its_content_until_it_is_saved(self):
        browser = await self.browser()
        for pressed, texts in (
            (("add", "yes"), ["@uni.example", " exam ", ""]),
            (("remove", "1"), [" exam "]),
            (("forward_to", "nobody"), ["@uni.example", " exam "]),
        ):
            page = await self.submit(browser, FILTERS, [*FORM, pressed])
            self.assertEqual(re.findall('name="text" value="([^"]*)"', page.text), texts)
        self.assertEqual(await self.filters(), [])

    async def test_wrong_filters_change_nothing(self):
        for wrong, status, problem in (
            (RULE | {"move_to": "Nowhere"}, 409, "2: there is no folder “Nowhere”"),
            ({"conditions": RULE["conditions"]}, 409, "choose what the filter does"),
            (RULE | {"conditions": [{"field": "to", "text": " "}]}, 409, "enter text"),
            (RULE | {"conditions": []}, 400, "conditions"),
            (RULE | {"forward": ["a@far.org"]}, 400, "forward"),
        ):
            refusal = await self.ada.refusal("PUT", "/mail/filters", {"filters": [RULE, wrong]})
            self.assertEqual(refusal[0], status)
            self.assertIn(problem, self.ada.message)
        self.assertEqual(await self.filters(), [])


class ListTests(RulesCase):
    async def test_alias_with_an_outside_address(self):
        await self.admin.call("PUT", "/aliases/old", {"targets": ["Kim <kim@far.org>"]})
        browser = await self.browser()
        checked = await browser.post("/mail/recipients/check", {"addresses": "old"})
        self.assertEqual(json.loads(checked.text)["problems"], [])
        await self.ada.call("POST", "/mail/send", {"to": ["old"]})
        self.assertEqual(await self.queued(), ["kim@far.org"])

    async def test_group_for_members_only(self):
        await self.cloud.groups.create("team", members=["grace"])
        await self.cloud.groups.update("team", members_only=True)
        await self.client(basic("grace")).call("POST", "/mail/send", {"to": ["team"]})
        refusal = await self.ada.refusal("POST", "/mail/send", {"to": ["team"]})
        self.assertEqual(refusal, (403, "members_only"))
        checked = await (await self.browser()).post("/mail/recipients/check", {"addresses": "team"})
        problems = json.loads(checked.text)["problems"]
        self.assertEqual(problems, ["Only members can write to team@penncloud."])
