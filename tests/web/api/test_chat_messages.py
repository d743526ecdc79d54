"""Tests of the endpoints for messages in chat."""

from urllib.parse import quote

from penncloud.services.chat.posting.messages import MAX_CHARACTERS
from tests.harness.chat import flood, say
from tests.web.api.case import ApiCase, basic

GENERAL = "/chat/channels/general"


def texts(page):
    return [message["text"] for message in page["messages"]]


class MessageTests(ApiCase):
    async def post(self, text, **fields):
        return await self.ada.call("POST", f"{GENERAL}/messages", {"text": text, **fields})

    async def pages(self, query):
        pages, cursor = [], ""
        while cursor is not None:
            page = await self.ada.call("GET", f"{GENERAL}/messages?{query}&cursor={cursor}")
            pages.append("".join(texts(page)))
            cursor = page["next_cursor"]
        return pages

    async def test_posted_messages_are_listed_oldest_first(self):
        posted = await self.post("Hello")
        await say(self.cloud, "grace", "Hi")
        first, second = (await self.ada.call("GET", f"{GENERAL}/messages"))["messages"]
        self.assertEqual(first, posted)
        self.assertEqual((first["author"], first["sent"]), ("ada", "2023-11-14T22:13:21Z"))
        self.assertEqual((second["author"], second["text"]), ("grace", "Hi"))

    async def test_pages_lead_in_both_directions(self):
        ids = [(await say(self.cloud, "grace", text)).id for text in "abcde"]
        self.assertEqual(await self.pages("limit=2"), ["de", "bc", "a"])
        self.assertEqual(await self.pages("limit=2&after=start"), ["ab", "cd", "e"])
        self.assertEqual(await self.pages(f"limit=2&before={ids[3]}"), ["bc", "a"])
        self.assertEqual(await self.pages(f"after={ids[0]}&before={ids[3]}"), ["bc"])
        refusal = await self.ada.refusal("GET", f"{GENERAL}/messages?after=yesterday")
        self.assertEqual(refusal, (404, "no_such_message"))

    async def test_a_repeated_request_is_stored_once(self):
        for key in ("1", "1", "2"):
            await self.ada.call("POST", f"{GENERAL}/messages", {"text": key}, idempotency_key=key)
        self.assertEqual(await self.pages(""), ["12"])

    async def test_a_reply_is_also_sent_to_the_channel(self):
        root = await self.post("Question")
        reply = await self.post("Answer", thread=root["id"], also_to_channel=True)
        self.assertEqual(await self.pages(f"thread={root['id']}"), ["Answer"])
        _, copy = (await self.ada.call("GET", f"{GENERAL}/messages"))["messages"]
        self.assertEqual((copy["text"], copy["copy_of"]), ("Answer", reply["id"]))

    async def test_replies_are_in_their_thread(self):
        root = await self.post("Question")
        reply = await self.post("Answer", thread=root["id"])
        self.assertEqual(reply["thread"], root["id"])
        self.assertEqual(await self.pages(""), ["Question"])
        self.assertEqual(await self.pages(f"thread={root['id']}"), ["Answer"])
        root = await self.ada.call("GET", f"{GENERAL}/messages/{root['id']}")
        self.assertEqual(root["replies"], 1)

    async def test_changes_follow_a_cursor(self):
        kept, deleted = await self.post("typo"), await self.post("wrong channel")
        cursor = (await self.ada.call("GET", f"{GENERAL}/changes"))["cursor"]
        await self.ada.call("PATCH", f"{GENERAL}/messages/{kept['id']}", {"text": "fixed"})
        await self.ada.call("DELETE", f"{GENERAL}/messages/{deleted['id']}")
        await self.post("next")
        changes = await self.ada.call("GET", f"{GENERAL}/changes?cursor={cursor}")
        self.assertEqual([each["text"] for each in changes["new"]], ["next"])
        changed = [(x["text"], bool(x["edited"]), x["deleted"]) for x in changes["changed"]]
        self.assertEqual(changed, [("fixed", True, False), ("", False, True)])
        later = await self.ada.call("GET", f"{GENERAL}/changes?cursor={changes['cursor']}")
        self.assertEqual((later["new"], later["changed"], later["reset"]), ([], [], False))

    async def test_reactions_and_pins_are_added_and_removed(self):
        message = (await self.post("Done"))["id"]
        reaction, pin = f"{GENERAL}/messages/{message}/reactions", f"{GENERAL}/pins/{message}"
        await self.ada.call("PUT", f"{reaction}/{quote('🎉')}")
        await self.ada.call("PUT", pin)
        (pinned,) = (await self.ada.call("GET", f"{GENERAL}/pins"))["messages"]
        self.assertEqual((pinned["reactions"], pinned["pinned"]), ({"🎉": ["ada"]}, True))
        await self.ada.call("DELETE", f"{reaction}/{quote('🎉')}")
        await self.ada.call("DELETE", pin)
        plain = await self.ada.call("GET", f"{GENERAL}/messages/{message}")
        self.assertEqual((plain["reactions"], plain["pinned"]), ({}, False))

    async def test_the_read_position_moves_forward(self):
        first, last = [(await say(self.cloud, "grace", text)).id for text in "ab"]
        position = await self.ada.call("GET", f"{GENERAL}/read")
        self.assertEqual(position, {"last_read": None, "unread": 2})
        position = await self.ada.call("PUT", f"{GENERAL}/read", {"last_read": first})
        self.assertEqual(position, {"last_read": first, "unread": 1})
        position = await self.ada.call("PUT", f"{GENERAL}/read", {})
        self.assertEqual(position, {"last_read": last, "unread": 0})

    async def test_only_members_reach_a_private_channel(self):
        channels = self.cloud.chat.channels
        access = await channels.create("grace", "secret", is_private=True)
        await channels.add(access, ["ada"])
        message = (await say(self.cloud, "ada", "Mine", channel="secret")).id
        await channels.remove(access, "ada")
        for client in (self.ada, self.admin):
            for method, part, body in [
                ("GET", "messages", None),
                ("POST", "messages", {"text": "x"}),
                ("GET", f"messages/{message}", None),
                ("PATCH", f"messages/{message}", {"text": "x"}),
                ("DELETE", f"messages/{message}", None),
                ("PUT", f"messages/{message}/reactions/tada", None),
                ("PUT", f"pins/{message}", None),
                ("GET", "pins", None),
                ("GET", "changes", None),
                ("GET", "read", None),
            ]:
                path = f"/chat/channels/{access.channel.id}/{part}"
                self.assertEqual(await client.refusal(method, path, body), (404, "no_such_channel"))
        listed = await self.client(basic("grace")).call("GET", "/chat/channels/secret/messages")
        self.assertEqual(texts(listed), ["Mine"])

    async def test_refusals_name_the_cause(self):
        path = f"{GENERAL}/messages"
        other = f"{path}/{(await say(self.cloud, 'grace', 'Hers')).id}"
        self.assertEqual(
            await self.ada.refusal("PATCH", other, {"text": "x"}), (403, "not_allowed")
        )
        self.assertEqual(await self.ada.refusal("DELETE", other), (403, "not_allowed"))
        self.assertEqual(await self.ada.refusal("POST", path, {"text": " "}), (409, "bad_message"))
        await self.ada.refusal("POST", path, {"text": "x" * (MAX_CHARACTERS + 1)})
        self.assertIn(str(MAX_CHARACTERS), self.ada.message.replace(",", ""))

    async def test_a_flood_is_told_how_long_to_wait(self):
        self.frontend.reactor.freeze()
        flood(self, lambda: say(self.cloud, "ada", "x"))
        answer = await self.ada.send("POST", f"{GENERAL}/messages", {"text": "x"})
        self.assertEqual((answer.status, answer.header("retry-after")), (429, "1"))
