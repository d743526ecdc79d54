"""A restore without the old cloud erases no account whose deletion may have been canceled."""

from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.accounts import find_account, revocation_id
from penncloud.services.identity.given_access import RECENT_S
from penncloud.services.leaving.deletions import KEPT_S
from tests.harness.jobs import run_due_jobs
from tests.services.backups.reopening import reopen
from tests.services.backups.rule_case import RuleCase


class PausedDeletionTests(RuleCase):
    def setUp(self):
        super().setUp()
        self.wait(self.cloud.accounts.create("chair", "her own password"))
        for name in ("chair", "ada"):
            self.wait(self.cloud.accounts.set_administrator(name, True))
        folder = self.wait(self.cloud.files.home("ada").create_folder(ROOT, "Minutes"))
        self.wait(
            self.cloud.sharing.create_link(
                "ada", folder, last_day=None, password="", can_upload=False
            )
        )
        self.servers.clock.advance(RECENT_S)
        self.wait(self.cloud.deletions.start("ada", actor="root"))
        self.run_jobs(60)
        self.back_up()
        self.table.rows().clear()
        self.restore()
        for _ in range(30):
            self.run_jobs(KEPT_S / 14)
        self.assertIsNotNone(self.account())

    def run_jobs(self, after_s):
        self.servers.clock.advance(after_s)
        self.wait(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))

    def account(self):
        return self.wait(find_account(self.table, "ada"))

    def test_it_continues_when_it_is_reopened(self):
        self.assertEqual(reopen(self.cloud, self.wait, self.repository, "deletion:ada"), [])
        self.run_jobs(KEPT_S / 14)
        self.assertIsNone(self.account())

    def test_it_can_be_erased(self):
        self.assertIn("paused", self.wait(self.cloud.deletions.get("ada")).problem)
        self.wait(self.cloud.deletions.erase("ada", actor="root"))
        self.run_jobs(60)
        self.assertIsNone(self.account())

    def test_it_can_be_canceled(self):
        self.assertTrue(self.wait(self.cloud.deletions.get("ada")).restores_closed)
        self.assertTrue(self.wait(self.cloud.deletions.cancel("ada", actor="root")))
        self.assertFalse(self.account().is_leaving)

    def test_canceling_it_revives_no_access(self):
        before = self.wait(revocation_id(self.table, "ada"))
        self.wait(self.cloud.deletions.cancel("ada", actor="root"))
        self.run_jobs(600)
        ada = self.account()
        self.assertEqual((ada.disabled, ada.has_password, ada.is_admin), (True, False, False))
        self.assertEqual(ada.mail, "keep")
        self.assertNotEqual(self.wait(revocation_id(self.table, "ada")), before)
        links = self.wait(self.cloud.given_access.paused("ada"))
        self.assertEqual(len(links), 1, "a link is paused at any age")
