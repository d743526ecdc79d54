"""The endpoints for channels and their members, and the channel of a group."""

from penncloud.services.base.trash import KEPT_S
from penncloud.services.chat.model import CHANNEL_ROWS, DIRECTORY
from tests.harness.chat import say
from tests.harness.jobs import run_due_jobs
from tests.web.api.case import ApiCase, basic

MISSING = (404, "no_such_channel")


class ChannelCase(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.grace = self.client(basic("grace"))

    async def create(self, name, **fields):
        return await self.ada.call("POST", "/chat/channels", {"name": name, **fields})

    async def names(self, client, path="/chat/channels"):
        return [each["name"] for each in (await client.call("GET", path))["channels"]]

    async def own(self, client):
        found = (await client.call("GET", "/chat/memberships"))["memberships"]
        return {x["channel"]["name"] or x["channel"]["id"]: x["unread"] for x in found}

    async def members(self, client, name, query=""):
        found = await client.call("GET", f"/chat/channels/{name}/members{query}")
        return [each["name"] for each in found["members"]]

    async def cells(self, channel_id):
        return [
            cell.col for cell in (await self.cloud.table.scan(CHANNEL_ROWS.row(channel_id))).cells
        ]


class ChannelTests(ChannelCase):
    async def test_a_public_channel_is_created_joined_muted_and_left(self):
        channel = await self.create("#Lab Meeting", topic="Thursdays")
        self.assertEqual((channel["name"], channel["member_count"]), ("lab-meeting", 1))
        refusal = await self.grace.refusal("POST", "/chat/channels", {"name": "lab-meeting"})
        self.assertEqual(refusal, (409, "name_taken"))
        self.assertEqual(await self.names(self.grace), ["general", "lab-meeting"])
        await self.grace.call("PUT", "/chat/channels/lab-meeting/members/grace")
        await say(self.cloud, "ada", "Hello", channel="lab-meeting")
        self.assertEqual(await self.own(self.grace), {"general": 0, "lab-meeting": 1})
        muted = await self.grace.call("PATCH", "/chat/memberships/lab-meeting", {"level": "muted"})
        self.assertEqual(muted["level"], "muted")
        await self.grace.call("DELETE", "/chat/channels/lab-meeting/members/grace")
        self.assertEqual(await self.members(self.grace, "lab-meeting"), ["ada"])
        refusal = await self.grace.refusal(
            "PATCH", "/chat/memberships/lab-meeting", {"level": "all"}
        )
        self.assertEqual(refusal, (403, "not_allowed"))

    async def test_strangers_and_former_members_find_no_private_channel(self):
        channel = await self.create("hiring", private=True)
        path = f"/chat/channels/{channel['id']}"
        await self.ada.call("PUT", f"{path}/members/grace")
        self.assertEqual(await self.members(self.grace, "hiring"), ["ada", "grace"])
        await self.ada.call("DELETE", f"{path}/members/grace")
        for client in (self.grace, self.admin):
            self.assertEqual(await self.names(client), ["general"])
            for request in (
                ("GET", path),
                ("GET", f"{path}/members"),
                ("PATCH", path, {"private": False}),
                ("PUT", f"{path}/members/grace"),
                ("DELETE", f"{path}/members/ada"),
            ):
                self.assertEqual(await client.refusal(*request), MISSING)

    async def test_members_change_the_topic_and_managers_the_rest(self):
        await self.create("lab")
        path = "/chat/channels/lab"
        await self.ada.call("PUT", f"{path}/members/grace")
        self.assertEqual((await self.grace.call("PATCH", path, {"topic": "New"}))["topic"], "New")
        for request in (("PATCH", path, {"archived": True}), ("DELETE", f"{path}/members/ada")):
            self.assertEqual(await self.grace.refusal(*request), (403, "not_allowed"))
        await self.ada.call("PATCH", path, {"managers": ["Grace@penncloud"]})
        changed = await self.grace.call("PATCH", path, {"name": "old-lab", "archived": True})
        self.assertEqual((changed["name"], changed["archived"]), ("old-lab", True))
        self.assertEqual(await self.ada.refusal("GET", path), MISSING)

    async def test_a_conversation_is_created_once_and_only_its_people_see_it(self):
        first = await self.ada.call("POST", "/chat/conversations", {"people": ["grace"]})
        second = await self.grace.call("POST", "/chat/conversations", {"people": ["ada"]})
        self.assertEqual((first["id"], first["people"]), (second["id"], ["ada", "grace"]))
        for path in (f"/chat/channels/{first['id']}/members", f"/channels/{first['id']}/members"):
            self.assertEqual(await self.admin.refusal("GET", path), MISSING)
        refusal = await self.ada.refusal("POST", "/chat/conversations", {"people": ["nobody"]})
        self.assertEqual(refusal, (404, "no_such_user"))

    async def test_members_come_in_pages(self):
        await self.create("lab")
        for name in ("grace", "admin"):
            await self.ada.call("PUT", f"/chat/channels/lab/members/{name}")
        for name in ("lab", "general"):
            first = await self.ada.call("GET", f"/chat/channels/{name}/members?limit=2")
            rest = await self.members(self.ada, name, f"?cursor={first['next_cursor']}")
            self.assertEqual((len(first["members"]), rest), (2, ["grace"]))


class AdministrationTests(ChannelCase):
    async def test_changes_of_private_channels_are_audited(self):
        await self.create("hiring", private=True)
        self.assertEqual(await self.names(self.admin, "/channels"), ["general", "hiring"])
        self.assertEqual((await self.ada.refusal("DELETE", "/channels/hiring"))[0], 403)
        await self.admin.call("PUT", "/channels/hiring/members/grace")
        await self.admin.call("DELETE", "/channels/hiring/members/ada")
        await self.admin.call("PATCH", "/channels/hiring", {"archived": True, "name": "jobs"})
        self.assertEqual(await self.members(self.grace, "jobs"), ["grace"])
        expected = [
            "admin: add grace to channel: hiring",
            "admin: archive channel: hiring",
            "admin: change name of channel: hiring (now jobs)",
            "admin: remove ada from channel: hiring",
        ]
        self.assertEqual(await self.audited(4), expected)

    async def test_a_token_without_the_scope_admin_manages_no_channel_of_others(self):
        await self.create("lab")
        message = await say(self.cloud, "ada", "hello", channel="lab")
        hook = await self.ada.call("POST", "/chat/channels/lab/webhooks", {"name": "Freezer"})
        for client in (await self.with_token("admin", "chat"), self.client(basic("admin"))):
            for method, path, body in (
                ("PATCH", "", {"archived": True}),
                ("DELETE", "/members/ada", None),
                ("DELETE", f"/messages/{message.id}", None),
                ("DELETE", f"/webhooks/{hook['id']}", None),
            ):
                refusal = await client.refusal(method, f"/chat/channels/lab{path}", body)
                self.assertEqual(refusal, (403, "not_allowed"))

    async def test_what_only_an_administrator_may_do_in_a_channel_is_audited(self):
        await self.create("lab")
        message = await say(self.cloud, "ada", "hello", channel="lab")
        await say(self.cloud, "grace", "hello", channel="lab")
        await self.admin.call("POST", "/chat/channels", {"name": "own"})
        before = await self.audited(20)
        await self.ada.call("PATCH", "/chat/channels/lab", {"topic": "Pipettes"})
        await self.admin.call("PATCH", "/chat/channels/own", {"archived": True})
        await self.admin.call("DELETE", f"/chat/channels/lab/messages/{message.id}")
        await self.admin.call("DELETE", "/chat/channels/lab/members/grace")
        await self.admin.call("PATCH", "/chat/channels/lab", {"name": "old", "archived": True})
        self.assertEqual(
            [each for each in await self.audited(20) if each not in before],
            [
                "admin: archive channel: lab",
                "admin: change name of channel: lab (now old)",
                "admin: delete a message of ada in channel: lab",
                "admin: remove grace from channel: lab",
            ],
        )

    async def test_a_deleted_channel_is_closed_at_once_and_a_job_deletes_its_data(self):
        old, chat = (await self.create("lab"))["id"], self.cloud.chat
        access = await chat.channels.open("ada", "lab")

        async def content():
            yield b"results"

        file = await chat.attachments.upload(access, "a.txt", content())
        await chat.messages.post(access, "See", "client-id", attachments=[file.blob.id])
        await self.admin.call("DELETE", "/channels/lab")
        self.assertEqual(await self.ada.refusal("GET", f"/chat/channels/{old}"), MISSING)
        new = (await self.create("lab"))["id"]
        await chat.messages.post(access, "In flight", "other-client-id")
        for wait_s in (KEPT_S, 600):
            self.now += wait_s
            await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        self.assertEqual(await self.cells(old), [])
        self.assertNotIn(old, await chat.lists.entries("ada"))
        self.assertEqual([each async for each in chat.attachments.export("ada")], [])
        self.assertEqual((await self.ada.call("GET", "/chat/channels/lab"))["id"], new)
        self.assertEqual(
            await self.admin.refusal("DELETE", "/channels/general"), (409, "bad_channel")
        )


class GroupChannelTests(ChannelCase):
    async def switch(self, is_on):
        group = await self.admin.call("PATCH", "/groups/lab", {"channel": is_on})
        self.assertEqual(group["channel"], is_on)

    async def test_it_follows_the_members_and_keeps_its_messages_while_it_is_off(self):
        await self.cloud.groups.create("lab", members=["ada"])
        await self.switch(True)
        await say(self.cloud, "ada", "Before Grace", channel="lab")
        self.assertEqual(await self.grace.refusal("GET", "/chat/channels/lab"), MISSING)
        await self.cloud.groups.add("lab", "grace")
        await say(self.cloud, "ada", "Welcome", channel="lab")
        self.assertEqual((await self.own(self.grace))["lab"], 1)
        self.assertEqual(await self.admin.refusal("DELETE", "/channels/lab"), (409, "bad_channel"))
        await self.switch(False)
        self.assertEqual(await self.own(self.grace), {"general": 0})
        await self.cloud.groups.set_members("lab", ["grace", "admin"])
        await self.switch(True)
        self.assertEqual((await self.own(self.grace))["lab"], 1)
        self.assertIn("lab", await self.own(self.admin))
        self.assertEqual(await self.ada.refusal("GET", "/chat/channels/lab"), MISSING)

    async def test_a_channel_that_has_the_name_stays_as_it_is(self):
        await self.create("lab")
        await self.cloud.groups.create("lab", members=["grace"])
        await self.switch(True)
        await self.cloud.groups.follow("lab")
        self.assertEqual(await self.own(self.grace), {"general": 0, "lab-2": 0})
        self.assertEqual(await self.members(self.ada, "lab"), ["ada"])

    async def test_it_is_deleted_with_the_group_after_a_confirmation(self):
        await self.cloud.groups.create("lab", members=["ada"])
        await self.switch(True)
        await say(self.cloud, "ada", "Secret", channel="lab")
        channel = await self.cloud.chat.of_groups.find("lab")
        self.assertEqual(await self.admin.refusal("DELETE", "/groups/lab"), (409, "group_has_data"))
        preview = await self.admin.call("GET", "/preview?action=delete_group&name=lab")
        self.assertIn("channel of lab is deleted", str(preview))
        await self.admin.call(
            "POST", "/groups/lab/deletion", {"transfer_to": None, "erase_now": True}
        )
        await self.cloud.deletions.complete("lab")
        self.assertEqual(await self.cells(channel.id), [])
        self.assertFalse((await self.cloud.table.scan(DIRECTORY.row())).cells)
        self.assertNotIn(channel.id, await self.cloud.chat.lists.entries("ada"))

    async def test_a_deleted_member_leaves_no_list(self):
        await self.cloud.groups.create("lab", members=["ada", "grace"])
        await self.switch(True)
        await self.cloud.deletions.start("grace", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("grace")
        self.assertFalse((await self.cloud.table.scan(b"chat-lists/grace")).cells)
