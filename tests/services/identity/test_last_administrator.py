"""A cloud without an administrator sends no alerts, and rejects mail to postmaster."""

from penncloud.services.identity.administration import LastAdministrator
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
