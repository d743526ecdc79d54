"""A cloud without an administrator sends no alerts, and rejects mail to postmaster."""

from penncloud.services.identity.administration import LastAdministrator
from tests.harness.memory_table import READS
from tests.services.identity.identity_case import IdentityCase


class LastAdministratorTests(IdentityCase):
    def setUp(self):
        super().setUp()
        self.do(self.accounts.set_administrator("ann", True))

    def demote(self, name):
        return self.cloud.user_admin.set_administrator("root", name, False)

    def test_the_role_stays_until_there_is_a_successor(self):
        self.refused(LastAdministrator, self.demote("ann"))
        self.assertTrue(self.account("ann").is_admin)
        self.do(self.accounts.set_administrator("bob", True))
        self.do(self.demote("ann"))
        self.assertFalse(self.account("ann").is_admin)

    def test_a_disabled_administrator_is_no_successor(self):
        self.do(self.accounts.set_administrator("bob", True))
        self.do(self.accounts.set_enabled("bob", False))
        self.refused(LastAdministrator, self.demote("ann"))
        self.do(self.demote("bob"))

    def test_a_user_is_not_the_last_administrator_of_a_cloud_without_any(self):
        self.do(self.accounts.set_administrator("ann", False))
        self.assertFalse(self.do(self.accounts.is_last_administrator(self.account("ann"))))

    def test_a_known_administrator_is_found_without_reading_other_accounts(self):
        self.do(self.accounts.has_administrator(bool))
        requests = self.table.record(READS)
        self.assertTrue(self.do(self.accounts.has_administrator(bool)))
        self.assertLessEqual({each.row for each in requests}, {b"user/admin", b"user/ann"})

    def test_a_list_that_was_read_during_a_change_is_not_kept(self):
        async def demote(request, _):
            if request.row == b"user/ann":
                hook.stop()
                await self.accounts.set_administrator("ann", False)

        hook = self.table.after(READS, demote)
        self.assertEqual(len(self.do(self.accounts.administrators())), 1)
        self.assertEqual(self.do(self.accounts.administrators()), [])
