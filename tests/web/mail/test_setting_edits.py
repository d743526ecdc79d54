"""Settings that are changed in two windows. The usual cases are in the table of edits."""

from msgspec.structs import replace

from penncloud.services.mail.settings.mail_settings import read_settings
from penncloud.web.mail._filter_edits import filter_json
from tests.edits.open_form import OpenForm
from tests.web.mail.mail_case import MailCase


class SettingEditTests(MailCase):
    async def forms(self, path, field, selector="form"):
        return [await OpenForm.load(self.bob, path, field, selector) for _ in range(2)]

    async def settings(self, owner="bob"):
        return await read_settings(self.frontend.context.cloud.mail.mailbox(owner))

    async def create_group(self, **options):
        groups = self.frontend.context.cloud.groups
        await groups.create("club", members=["bob"])
        await groups.update("club", **options)

    async def filter_forms(self):
        for text in ("club", "bank"):
            await self.bob.post(
                "/mail/settings/filters", {"field": "subject", "text": text, "star": "yes"}
            )
        return await self.forms("/mail/settings/filter?number=1", "old")

    async def test_filter_is_found_after_its_conditions_have_changed(self):
        phone, computer = await self.filter_forms()
        await phone.fill("text", "choir").submit()
        self.assertIn("Subject contains choir", (await computer.fill("text", "band").submit()).text)
        await computer.fill("text", "club").fill("folder", "junk").submit()
        stored = [
            (each.conditions[0].text, each.move_to) for each in (await self.settings()).filters
        ]
        self.assertEqual(stored, [("choir", "junk"), ("bank", "")])

    async def test_deleting_a_filter_can_be_undone_and_keeps_its_position(self):
        phone, _ = await self.filter_forms()
        await phone.fill("label", "Music").fill("forward_to", "kim@x.test").submit()
        before = (await self.settings()).filters
        deletion = {"delete": bytes(filter_json(before[0])).decode()}
        answer = await self.bob.post(phone.action, deletion)
        self.assertEqual((await self.settings()).filters, before[1:])
        undo = OpenForm(self.bob, phone.action, answer.text, "restore")
        for _ in range(2):
            await undo.submit()
            self.assertEqual((await self.settings()).filters, before)

    async def test_undoing_checks_a_filter_like_a_new_one(self):
        phone, _ = await self.filter_forms()
        before = (await self.settings()).filters
        changed = bytes(filter_json(replace(before[0], forward_to=["no address@"]))).decode()
        answer = await self.bob.post(phone.action, {"restore": changed, "number": "1"})
        self.assertEqual((answer.status, (await self.settings()).filters), (409, before))

    async def test_a_vacation_that_has_ended_is_refused(self):
        fields = {"text": "Away", "first_day": "", "last_day": "2001-01-01", "save": "yes"}
        answer = await self.bob.post("/mail/settings/vacation", fields)
        self.assertIn("The last day has passed.", answer.text)
        self.assertIn("Away</textarea>", answer.text)
        self.assertIsNone((await self.settings()).vacation)

    async def test_deleted_filter_returns_only_on_request(self):
        phone, computer = await self.filter_forms()
        await self.bob.post(phone.action, {"delete": phone.value("old")})
        answer = await computer.fill("text", "band").submit()
        self.assertEqual(
            [each.conditions[0].text for each in (await self.settings()).filters], ["bank"]
        )
        await OpenForm(self.bob, phone.action, answer.text, "old").submit()
        self.assertEqual(
            [each.conditions[0].text for each in (await self.settings()).filters], ["bank", "band"]
        )

    async def test_ended_vacation_returns_only_on_request(self):
        await self.bob.post("/mail/settings/vacation", {"text": "Away", "last_day": "2099-01-01"})
        form = await OpenForm.load(self.bob, "/mail/settings", "last_day")
        await self.bob.post(form.action, {"off": "yes", "base": form.value("base")})
        refused = await form.fill("last_day", "").submit()
        form = OpenForm(self.bob, form.action, refused.text, "last_day")
        question = await form.fill("last_day", "2099-02-02").submit()
        self.assertIsNone((await self.settings()).vacation)
        await OpenForm(self.bob, form.action, question.text, "base").choose("Your").submit()
        self.assertEqual((await self.settings()).vacation.text, "Away")

    async def test_the_days_of_a_vacation_are_merged_unless_they_cross(self):
        days = {"first_day": "2099-01-01", "last_day": "2099-01-20"}
        await self.bob.post("/mail/settings/vacation", {"text": "Away\n-- \nBob", **days})
        phone, computer = await self.forms("/mail/settings", "last_day")
        await phone.fill("first_day", "2099-01-10").submit()
        refused = await computer.fill("last_day", "2099-01-05").submit()
        self.assertIn("not after the last day", refused.text)
        await computer.fill("last_day", "2099-01-15").submit()
        saved = await OpenForm.load(self.bob, "/mail/settings", "last_day")
        values = [saved.value(each) for each in ("first_day", "last_day", "text")]
        self.assertEqual(values, ["2099-01-10", "2099-01-15", "Away\n-- \nBob"])

    async def test_name_of_a_group_and_signature_of_an_address(self):
        await self.create_group(has_mailbox=True)
        for path, field, selector in (
            ("/mail/@club/settings", "name", "form[action$=name]"),
            ("/mail/settings", "text", "details form.signature"),
        ):
            phone, computer = await self.forms(path, field, selector)
            self.assertEqual((await phone.fill(field, "Choir").submit()).status, 303)
            answer = await computer.fill(field, "Band").submit()
            self.assertEqual(answer.status, 409)
            self.assertIn("Choir", answer.text)

    async def test_settings_of_a_list(self):
        await self.create_group(is_list=True, managers=["bob"])
        path = "/account/groups/club/list"
        phone, computer = await self.forms(path, "posters")
        await phone.fill("posters", "managers").submit()
        await computer.fill("subject_prefix", "[Club]").submit()
        self.assertEqual((await computer.fill("posters", "anybody").submit()).status, 409)
        saved = await OpenForm.load(self.bob, path, "posters")
        self.assertEqual(
            (saved.value("posters"), saved.value("subject_prefix")), ("managers", "[Club]")
        )
