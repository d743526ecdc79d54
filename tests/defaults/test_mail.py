"""Mail actions give the same result from a page, the API and a command."""

import contextlib
import io
from pathlib import Path

from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.lists.rows import BadListSettings
from penncloud.services.mail.sending.outbox import Submission
from tests.harness.memory_connector import MemoryConnector
from tests.web.api.case import ApiCase

LIST = "/account/groups/club/list"


class MailDefaultsTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        await self.cloud.groups.create("club")
        await self.cloud.groups.update("club", members=["ada"], managers=["ada"], is_list=True)
        self.page = self.frontend.browser()
        await self.page.log_in("admin")

    async def command(self, *words):
        """Return the exit code, and what the command prints."""
        connector = MemoryConnector(self.cloud, finish=lambda coroutine: coroutine)
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            code = await connector.call(*words)
        return code, output.getvalue()

    async def send(self, user, address):
        async def write(_):
            yield b"From: %b@penncloud\r\nSubject: Minutes\r\n\r\ntext\r\n" % user.encode()

        submission = Submission(user, f"{user}@penncloud", (parse_address(address),), write)
        await self.cloud.mail.outbox.send(address, submission)

    async def test_alias_has_each_target_once(self):
        fields = {"action": "create", "name": "a", "members": "ada, Ada"}
        await self.page.post("/admin/addresses/alias", fields)
        await self.admin.call("PUT", "/aliases/b", {"targets": ["ada", "Ada"]})
        await self.command("alias", "set", "c", "ada", "Ada")
        self.assertEqual(
            [each.targets for each in await self.cloud.mail.aliases.all()], [("ada",)] * 3
        )

    async def test_command_prints_how_to_undo_the_loss_of_an_alias(self):
        await self.command("alias", "set", "*", "ada", "grace")
        _, replaced = await self.command("alias", "set", "*", "grace")
        self.assertIn("penncloud alias set '*' ada grace\n", replaced)
        _, removed = await self.command("alias", "remove", "*")
        self.assertIn("penncloud alias set '*' grace\n", removed)

    async def test_command_prints_the_filters_that_it_replaces(self):
        rule = {"conditions": [{"field": "subject", "text": "urgent"}], "star": True}
        await self.admin.call("PUT", "/mail/filters", {"filters": [rule]})
        path = Path(self.mktemp())
        path.write_text('{"filters": []}')
        self.assertIn(
            "urgent", (await self.command("mail", "filters", "admin", f"--set={path}"))[1]
        )

    async def test_long_subject_prefix_is_refused(self):
        prefix = "x" * 41
        answer = await self.page.post(f"{LIST}/settings", {"subject_prefix": prefix})
        self.assertEqual(answer.status, 400)
        self.assertIn(f'value="{prefix}"', answer.text)
        refusal = await self.ada.refusal("PATCH", LIST, {"subject_prefix": prefix})
        self.assertEqual(refusal, (400, "invalid_request"))
        with self.assertRaises(BadListSettings):
            await self.command("list", "set", "club", f"--subject-prefix={prefix}")
        self.assertEqual((await self.ada.call("GET", LIST))["settings"]["subject_prefix"], "")

    async def test_null_leaves_a_setting_of_a_list_unchanged(self):
        await self.ada.call("PATCH", LIST, {"posters": "managers"})
        changed = await self.ada.call("PATCH", LIST, {"posters": None, "subject_prefix": "[a]"})
        expected = {"posters": "managers", "public": False, "subject_prefix": "[a]"}
        self.assertEqual(changed["settings"], expected)

    async def test_forwarding_keeps_a_copy(self):
        page = (await self.page.get("/mail/settings?section=forwarding")).text
        self.assertRegex(page, r'<input[^>]*name="keep_copy"[^>]*checked')
        found = await self.admin.call("PUT", "/mail/forwarding", {"addresses": ["kim@far.org"]})
        self.assertTrue(found["keep_copy"])
        self.assertIn(
            "with a copy", (await self.command("mail", "forward", "ada", "kim@far.org"))[1]
        )

    async def test_sender_is_told_of_deleted_queued_mail(self):
        for address in ("kim@a.org", "kim@b.org"):
            await self.send("ada", address)
        first, second = [each.id async for each in self.cloud.mail.queue.all()]
        asked = await self.page.post("/admin/mail-queue/delete", {"id": first})
        self.assertRegex(asked.text, r'name="notify"[^>]*checked')
        await self.admin.call("POST", f"/queue/{first}/delete")
        await self.command("mail", "delete", second)
        items = [(each.is_deleted, each.user) async for each in self.cloud.mail.queue.all()]
        self.assertEqual(items, [(True, "ada")] * 2)

    async def test_page_names_a_post_and_a_subscriber_before_it_removes_them(self):
        await self.send("grace", "club@penncloud")
        await self.ada.call("POST", f"{LIST}/subscribers", {"text": "kim@far.org"})
        before = await self.ada.call("GET", LIST)
        for path, fields, name in (
            (f"held/{before['held'][0]['id']}", {"action": "discard"}, "“Minutes”"),
            ("subscribers", {"remove": "kim@far.org"}, "kim@far.org"),
        ):
            self.assertIn(name, (await self.page.post(f"{LIST}/{path}", fields)).text)
            self.assertEqual(await self.ada.call("GET", LIST), before)
            await self.page.post(f"{LIST}/{path}", {**fields, "confirmed": "yes"})
            after = await self.ada.call("GET", LIST)
            self.assertNotEqual(after, before)
            before = after
