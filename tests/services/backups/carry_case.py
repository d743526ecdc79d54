"""The base class for tests that call an access rule directly, without a backup."""

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.access_rules import Choices, Comparison, Difference
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.identity.accounts import ACCOUNT, Account
from penncloud.services.identity.rows import USER_ROWS
from tests.harness.memory_table import MemoryTable

NOW = 1000.0
USER = Account("hash", 1.0)


class CarryCase(SynchronousTestCase):
    """ada and bob are in the backup and in the running cloud. eve has been deleted, and nia is new."""

    def setUp(self):
        self.saved, self.present, self.namers = MemoryTable(), MemoryTable(), {}
        for table, third in (self.saved, "eve"), (self.present, "nia"):
            for name in ("ada", "bob", third):
                self.put_account(table, name, USER)

    def do(self, coroutine):
        return self.successResultOf(Deferred.fromCoroutine(coroutine))

    def put_account(self, table, name, account):
        self.do(USER_ROWS.open(table, name).put(ACCOUNT, account))

    def comparison(self, **choices):
        choices = Choices(**choices)
        return Comparison(self.saved, self.present, NOW, choices, self._read_saved, self.namers)

    def _read_saved(self, row, column):
        cell = self.do(self.saved.get(row, column))
        return cell and cell.value

    def carry(self, rows, pattern, saved, present, *, owner="ada", key="", **choices):
        """Return the value to restore, and the kinds of the consequences.

        `text` gets their texts, and `cell` the `Difference`.
        """
        rules = (rule for feature in DECLARATIONS for rule in feature.access_rules)
        [rule] = [each for each in rules if each.rows is rows and each.pattern == pattern]
        comparison = self.comparison(**choices)
        self.cell = Difference(comparison, owner, key, saved, present)
        value = self.do(rule.carry(self.cell))
        self.text = " ".join(each.text for each in comparison.consequences)
        return value, " ".join(each.kind for each in comparison.consequences)

    def assertKeepsClosed(self, carry, saved, present, expected, kinds, **options):
        """Check what a rule restores and reports, and that `--reopen all` gives the saved value."""
        self.assertEqual(carry(saved, present, reopened={"all"}, **options)[0], saved)
        self.assertEqual(carry(saved, present, **options), (expected, kinds))
