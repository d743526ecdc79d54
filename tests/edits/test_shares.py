"""An old form of a share or link lifts no limit that somebody has set meanwhile."""

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.services.files.shares.shares import Shares
from tests.edits.open_form import OpenForm
from tests.edits.races import before_next_call
from tests.edits.rows.files import shared_folder
from tests.web.frontend import start_frontend

ROLE, LIMITS, LINK = ".people li > form", ".people details form", ".link form"


class ShareEditTests(TestCase):
    async def setUp(self):
        frontend = start_frontend(reactor)
        self.addCleanup(frontend.stop)
        self.browser = frontend.browser()
        await self.browser.sign_up("ada")
        self.path = await shared_folder(self.browser)
        self.shares = frontend.context.cloud.files.shares("ada")

    async def forms(self, *selectors):
        return [await OpenForm.load(self.browser, self.path, "base", x) for x in selectors]

    async def test_the_role_and_the_limits_do_not_undo_each_other(self):
        role, limits = await self.forms(ROLE, LIMITS)
        before_next_call(self, Shares, "share", role.fill("role", "view").submit)
        await limits.fill("expires", "2030-01-01").submit()
        [share] = await self.shares.grants()
        self.assertEqual((share.can_edit, str(share.last_day)), (False, "2030-01-01"))
        role.fields["expires"] = ["2040-01-01"]  # The form of the previous release repeats it.
        await role.fill("role", "edit").submit()
        [share] = await self.shares.grants()
        self.assertEqual((share.can_edit, str(share.last_day)), (True, "2030-01-01"))

    async def test_a_removed_share_stays_removed(self):
        role, limits = await self.forms(ROLE, LIMITS)
        before_next_call(self, Shares, "share", role.fill("do", "unshare").submit)
        self.assertIn("was removed", (await limits.fill("note", "Hello").submit()).text)
        self.assertEqual(await self.shares.grants(), [])

    async def test_the_new_password_of_a_link_stays(self):
        first, second = await self.forms(LINK, LINK)
        before_next_call(self, Shares, "change_link", first.fill("password", "first").submit)
        await second.fill("label", "Club").submit()
        [link] = await self.shares.links()
        self.assertEqual((link.label, bool(link.password_hash)), ("Club", True))
        question = await second.fill("password", "second").submit()
        self.assertNotIn(link.password_hash, question.text)
        form = OpenForm(self.browser, second.action, question.text, "base")
        await form.choose("The other").submit()
        self.assertEqual(await self.shares.links(), [link])
        self.assertEqual(form.value("password"), "")
        await form.choose("Your").fill("password", "second").submit()
        self.assertNotIn((await self.shares.links())[0].password_hash, ("", link.password_hash))
