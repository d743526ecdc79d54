"""The console in other languages, what administrators type, and the cloud's default language."""

import re

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.i18n import Locale, speaking, tr, translate
from penncloud.platform.i18n.catalogues import PSEUDO
from penncloud.platform.text.sizes import GB, parse_quota, quota_message
from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.backups.plan.plan import Plan, checked_plan
from penncloud.services.backups.plan.plans import BACKUP
from penncloud.services.base.jobs.queue import JobKind
from tests.harness.extra_feature import add_feature
from tests.web.admin.overview_case import OverviewCase, text_of


class PageTests(OverviewCase):
    async def translated(self, path):
        answer = await self.browser.send("GET", path, b"", {"Accept-Language": PSEUDO})
        self.assertEqual(answer.status, 200, path)
        return answer.text

    async def test_kept_findings_follow_the_reader_and_the_api_stays_english(self):
        self.add_dead("imap")
        for _ in range(2):
            self.assertNotIn("⟦", await self.page())
            page = await self.translated("/admin")
            self.assertIn("⟦1 critical problem", text_of(page, "summary"))
            self.assertIn("⟦dead for", page)
            self.assertIn("⟦run <code>penncloud node start imap-2</code>", page)
            finding = (await self.problems())["imap-2:down"]
            self.assertEqual(finding["text"], "dead for 0 s")
            self.assertNotIn("wordings", finding)

    async def test_a_stored_cause_is_translated_for_pages_only(self):
        reason = tr("no connection to {address} within {seconds} s", address="a:1", seconds=5)
        cause = tr(
            "the agent at {address}, which makes the backups: {reason}",
            address="a:1",
            reason=reason,
        )

        async def fail(key):
            raise BackupFailed(cause)

        kind = JobKind("tidy", BACKUP.purpose)
        add_feature(self.cloud, jobs={kind: fail})
        for _ in range(5):
            with self.assertRaises(BackupFailed):
                await self.cloud.job_runner.run_now(kind, "")
        for path in ("/admin", "/admin/jobs"):
            self.assertRegex(
                await self.translated(path), "⟦the agent at a:1.*⟦no connection to a:1"
            )
            self.assertIn(cause, (await self.browser.get(path)).text)
        for text in (f"⟦{BACKUP.purpose}", "⟦The data is at version"):
            self.assertIn(text, await self.translated("/admin/jobs"))

    async def test_each_tab_has_a_translated_name_and_title(self):
        tabs = dict(
            re.findall(
                r'side-link" href="(/admin/[\w-]+)".*?<bdi>([^<]+)', await self.translated("/admin")
            )
        )
        self.assertIn("/admin/backups", tabs)
        for path in "/admin/users", "/admin/settings", "/admin/mail-queue", "/admin/servers":
            bar = (
                (await self.translated(path))
                .partition('<nav class="tabs"')[2]
                .partition("</nav>")[0]
            )
            tabs.update(re.findall(r'href="([^"]+)"[^>]*>([^<]+)', bar))
        del tabs["/admin/dns"]
        for path, name in tabs.items():
            self.assertIn("⟦", name)
            self.assertIn("<title>⟦", await self.translated(path))

    async def test_questions_name_their_effects(self):
        self.assertIn("⟦No mail is received", await self.translated("/admin/servers/smtp-1/stop"))
        page = await self.translated("/admin/deletions/ada")
        for text in ("⟦email addresses", "⟦contacts", "⟦private events", "All members of a group"):
            self.assertIn(text, page)

    async def test_the_console_sets_the_default_language(self):
        await self.browser.post("/admin/settings/language", {"language": "de"})
        self.assertEqual((await self.cloud.locales.default()).language, "de")
        page = await self.browser.post("/admin/settings/language", {"language": "xx"})
        self.assertEqual(page.status, 400)
        self.assertIn("“xx” is not one of the languages", page.text)
        self.assertIn("selected>Deutsch<", page.text)

    async def test_the_api_sets_and_removes_the_default_language(self):
        await self.admin.call("PATCH", "/settings", {"language": "fr_CA"})
        self.assertEqual((await self.admin.call("GET", "/settings"))["language"], "fr")
        refusal = await self.admin.refusal("PATCH", "/settings", {"language": "xx"})
        self.assertEqual(refusal, (409, "bad_language"))
        self.assertNotIn(
            "language", await self.admin.call("PATCH", "/settings", {"language": None})
        )


class TypingTests(SynchronousTestCase):
    def test_a_quota_is_read_as_its_field_shows_it(self):
        with speaking(Locale(PSEUDO, "de")):
            self.assertIn("⟦", translate(quota_message(0)))
            self.assertEqual(quota_message(5 * GB // 2), "2,5")
            for quota in (None, 0, 1, 1234 * GB // 1000, 2000 * GB):
                self.assertEqual(parse_quota(translate(quota_message(quota))), quota)
            self.assertEqual([parse_quota(x) for x in ("« none »", "「default」")], [0, None])

    def test_the_time_of_backups_can_have_wide_signs(self):
        plan = Plan(target="/mnt/backup", at="\uff14\uff1a\uff13\uff10")
        self.assertEqual(checked_plan(plan).at, "04:30")
