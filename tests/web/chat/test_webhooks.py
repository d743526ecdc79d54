"""Tests of incoming webhooks: their page, their endpoints, and real clients."""

import json
import re
import sys
from urllib.parse import urlencode, urlsplit

from twisted.internet.defer import succeed
from twisted.internet.threads import deferToThread

from penncloud.services.base.revocable import Revocable
from penncloud.services.chat.slack.payloads import MAX_PAYLOAD_BYTES
from penncloud.store.table import scan_all
from tests.harness.chat import flood, latest, say
from tests.web.api.case import ApiCase, basic
from tests.web.frontend import run_here

HOOKS = "/chat/channels/lab/webhooks"


class WebhookCase(ApiCase):
    """The private channel `lab`, which grace manages, and in which ada has a webhook."""

    async def create_accounts(self):
        await super().create_accounts()
        self.channels = self.cloud.chat.channels
        self.lab = await self.channels.create("grace", "lab", is_private=True)
        await self.channels.add(self.lab, ["ada"])
        self.hook = await self.ada.call("POST", HOOKS, {"name": "Freezer"})
        self.path = urlsplit(self.hook["url"]).path

    async def send(self, body=None, kind="application/json", path=""):
        body = {"text": "Hello"} if body is None else body
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        browser = self.frontend.browser()
        self.answer = await browser.send("POST", path or self.path, data, {"content-type": kind})
        return self.answer.status, self.answer.text

    async def shown(self):
        return [
            (each.shown_as, each.text) for each in await latest(self.cloud, self.lab.channel.id)
        ]


class WebhookTests(WebhookCase):
    async def test_json_and_forms_are_accepted(self):
        payload = json.dumps({"text": "*Hot*", "username": "CI", "icon_emoji": ":ghost:"})
        part = (
            f'--b\r\nContent-Disposition: form-data; name="payload"\r\n\r\n{payload}\r\n--b--\r\n'
        )
        for body, kind in [
            (payload, "text/plain"),
            (payload, "application/x-www-form-urlencoded"),
            (urlencode({"payload": payload}), "application/x-www-form-urlencoded"),
            (part, "multipart/form-data; boundary=b"),
        ]:
            self.assertEqual(await self.send(body.encode(), kind), (200, "ok"))
        self.assertEqual(await self.shown(), [("👻 CI", "**Hot**")] * 4)

    async def test_the_reactor_does_not_repair_quotes(self):
        calls, is_in_thread = 0, False

        def count(frame, event, _):
            nonlocal calls, is_in_thread
            if frame.f_code is run_here.__code__:
                is_in_thread = event != "return"
            calls += event == "call" and not is_in_thread

        await self.send()
        self.addCleanup(sys.setprofile, None)
        sys.setprofile(count)
        answer = await self.send(b"{'text': 'a', 'b': [%b0]}" % (b"''," * 20_000))
        self.assertEqual(answer, (200, "ok"))
        self.assertLess(calls, 20_000)

    async def test_errors_are_those_of_slack(self):
        for body, expected in [
            (b"{", (400, "invalid_payload")),
            ({"text": " "}, (400, "no_text")),
            ({"blocks": 1}, (400, "invalid_blocks")),
            ({"attachments": [{}] * 101}, (400, "too_many_attachments")),
            ({"text": "a", "thread_ts": "f" * 16}, (400, "invalid_thread_ts")),
            (b" " * (MAX_PAYLOAD_BYTES + 1), (413, "too_large")),
        ]:
            self.assertEqual(await self.send(body), expected)
        wrong = self.path[:-1] + ("0" if self.path[-1] != "0" else "1")
        self.assertEqual(await self.send(path=wrong), (404, "no_service"))
        await self.channels.update(self.lab, is_archived=True)
        self.assertEqual(await self.send(), (410, "channel_is_archived"))
        self.assertEqual(await self.shown(), [])

    async def test_a_flood_waits_but_does_not_stop_the_creator(self):
        webhooks = self.cloud.chat.webhooks
        sender = await webhooks.verify(self.path.rpartition("/")[2])
        self.frontend.reactor.freeze()
        flood(self, lambda: webhooks.post(sender, {"text": "x"}))
        answer = await self.send()
        self.assertEqual((*answer, self.answer.header("retry-after")), (429, "rate_limited", "1"))
        self.assertEqual((await say(self.cloud, "ada", "Sorry", channel="lab")).text, "Sorry")

    async def test_a_webhook_mentions_people_but_cannot_pass_for_one(self):
        await self.send({"text": "<@ada> @grace", "username": "grace"})
        (message,) = (await self.ada.call("GET", "/chat/channels/lab/messages"))["messages"]
        self.assertEqual(
            (message["author"], message["mentions"]), ("grace (bot)", ["ada", "grace"])
        )

    async def test_the_secret_is_not_stored(self):
        secret = self.path[-32:].encode()
        for row in (self.lab.channel.row, b"audit"):
            cells = [cell.col + cell.value async for cell in scan_all(self.frontend.table, row)]
            self.assertIn(self.hook["id"].encode(), b"".join(cells))
            self.assertNotIn(secret, b"".join(cells))
        (listed,) = (await self.ada.call("GET", HOOKS))["webhooks"]
        self.assertEqual(listed | {"url": self.hook["url"]}, self.hook)

    async def test_a_webhook_ends_for_good_with_the_membership(self):
        await self.channels.remove(self.lab, "ada")
        self.assertEqual(await self.send(), (404, "no_service"))
        await self.channels.add(self.lab, ["ada"])
        self.assertEqual(await self.send(), (404, "no_service"))

    async def test_a_webhook_follows_the_account(self):
        general = await self.ada.call("POST", "/chat/channels/general/webhooks", {"name": "A"})
        exported = [file.path async for file in self.cloud.chat.export("ada")]
        self.assertIn("webhooks.json", exported)
        await self.cloud.accounts.set_enabled("ada", False)
        self.assertEqual(await self.send(), (403, "action_prohibited"))
        await self.cloud.chat.delete("ada")
        self.assertEqual(await self.send(path=urlsplit(general["url"]).path), (404, "no_service"))

    async def test_revoking_a_token_revokes_its_webhooks_and_those_of_its_descendants(self):
        parent = await self.with_token("ada", "chat", "tokens")
        [token] = await self.cloud.api_tokens.all("ada")
        child = await parent.call("POST", "/tokens", {"label": "Child", "scopes": ["chat"]})
        clients = (
            parent,
            self.client(f"Bearer {child['token']}"),
            await self.with_token("ada", "chat"),
        )
        hooks = [await each.call("POST", HOOKS, {"name": "CI"}) for each in clients]
        await self.cloud.api_tokens.revoke("ada", token.id, actor="ada")
        statuses = [(await self.send(path=urlsplit(x["url"]).path))[0] for x in (*hooks, self.hook)]
        self.assertEqual(statuses, [404, 404, 200, 200])

    async def test_a_request_that_began_before_its_token_was_revoked_leaves_no_webhook(self):
        client = await self.with_token("ada", "chat")
        [token] = await self.cloud.api_tokens.all("ada")
        join = self.channels.join

        async def revoke_and_join(access):
            await self.cloud.api_tokens.revoke("ada", token.id, actor="ada")
            return await join(access)

        self.patch(self.channels, "join", revoke_and_join)
        await client.refusal("POST", HOOKS, {"name": "Late"})
        self.assertEqual(len((await self.ada.call("GET", HOOKS))["webhooks"]), 1)

    async def test_revoking_a_token_names_the_forwarding_that_it_may_have_set(self):
        await self.with_token("ada", "forwarding")
        [token] = await self.cloud.api_tokens.all("ada")
        forwarding = Revocable("forwarding_addresses", "eve", "Forwarding to eve", "/mail/settings")
        self.patch(self.cloud.mail, "revocable", lambda _: succeed([forwarding]))
        await self.cloud.api_tokens.revoke("ada", token.id, actor="ada")
        news = (await self.cloud.notifications.news("ada")).notifications
        self.assertIn("Still in effect: Forwarding to eve", [each.title for each in news])

    async def test_only_creator_and_managers_revoke(self):
        grace = self.client(basic("grace"))
        hers = await grace.call("POST", HOOKS, {"name": "Hers"})
        self.assertEqual(
            await self.ada.refusal("DELETE", f"{HOOKS}/{hers['id']}"), (403, "not_allowed")
        )
        for method, body in (("GET", None), ("POST", {"name": "A"})):
            self.assertEqual(
                await self.admin.refusal(method, HOOKS, body), (404, "no_such_channel")
            )
        await grace.call("DELETE", f"{HOOKS}/{self.hook['id']}")
        self.assertEqual(await self.send(), (404, "no_service"))

    async def test_the_page_shows_an_address_once(self):
        browser, page = self.frontend.browser(), "/chat/c/lab/webhooks"
        await browser.log_in("grace")
        self.assertIn("1 to 80 characters", (await browser.post(page, {"name": " "})).text)
        created = await browser.post(page, {"name": "<CI>"})
        path = re.search(r"/hooks/\w+", created.text)[0]
        self.assertEqual(await self.send(path=path), (200, "ok"))
        listed = (await browser.get(page)).text
        self.assertIn("&lt;CI&gt;", listed)
        self.assertNotIn(path, listed)
        await browser.post(f"{page}/revoke", {"id": self.hook["id"]})
        self.assertEqual(await self.send(), (404, "no_service"))
        stranger = self.frontend.browser()
        await stranger.log_in("admin")
        self.assertEqual((await stranger.get(page)).status, 404)


class ClientTests(WebhookCase):
    async def test_slack_sdk(self):
        from slack_sdk.models.attachments import Attachment, AttachmentField
        from slack_sdk.models.blocks import HeaderBlock, SectionBlock
        from slack_sdk.webhook import WebhookClient

        client = WebhookClient(self.frontend.url + self.path)
        answer = await deferToThread(
            client.send,
            text="for notifications",
            blocks=[HeaderBlock(text="Alarm"), SectionBlock(text="<https://a.org|Door> is _open_")],
            attachments=[Attachment(text="", fields=[AttachmentField(title="°C", value="-12")])],
        )
        self.assertEqual((answer.status_code, answer.body), (200, "ok"))
        expected = "**Alarm**\n\n[Door](https://a.org) is *open*\n\n> **°C**\n> -12"
        self.assertEqual(await self.shown(), [("Freezer", expected)])

    async def test_apprise(self):
        from apprise import Apprise
        from apprise.plugins.slack import NotifySlack

        host, token = urlsplit(self.frontend.url).netloc, self.path.rpartition("/")[2]
        self.patch(NotifySlack, "webhook_url", f"{self.frontend.url}/hooks")
        slack = f"slack://{token[:13]}/{token[13:21]}/{token[21:]}"
        urls = [
            f"mmost://{host}/{token}",
            f"json://{host}{self.path}",
            slack,
            f"{slack}?blocks=yes",
        ]
        for url in urls:
            self.assertTrue(await deferToThread(Apprise(url).notify, "2 < 3 & open", "Alarm"))
        texts = [text for _, text in await self.shown()]
        self.assertEqual(len(texts), len(urls))
        for text in texts:
            self.assertRegex(text, r"(?s)Alarm.*2 < 3 & open")
