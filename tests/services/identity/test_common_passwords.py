from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.passwords import BadPassword, check_password
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import QUICK, environment_for


class CommonPasswordTests(TestCase):
    def test_common_ones_are_refused(self):
        for each in ("12345678", "Password1", "QWERTY123", "iloveyou", "87654321", "abababab"):
            error = self.assertRaises(BadPassword, check_password, "ada", each)
            self.assertIn("most common", str(error))

    def test_spaces_around_a_common_one_do_not_help(self):
        for each in ("12345678 ", " password", "iloveyou\t"):
            self.assertRaises(BadPassword, check_password, "ada", each)

    def test_others_are_accepted(self):
        for each in ("correct horse", "sample-cloud", "iloveyou and the 3 cats", "assword12"):
            self.assertIsNone(check_password("ada", each))

    async def test_existing_one_keeps_working_but_cannot_be_chosen_again(self):
        accounts = Accounts(UnreliableTable(), environment_for(Clock()), QUICK)
        await accounts.create("ada", "iloveyou", may_be_common=True)
        account = await accounts.verify("ada", "iloveyou")
        with self.assertRaises(BadPassword):
            await accounts.change_password(account, "iloveyou")
