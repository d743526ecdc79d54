"""Runs seeds with delegates. They use `features.delegation`, which extends the model of mail."""

from collections import Counter

from twisted.trial.unittest import SynchronousTestCase

from tests.long import IS_LONG
from tests.visibility.features import delegation, mail
from tests.visibility.runs import name_of, run

_SEEDS = range(30 if IS_LONG else 1)
_STEPS = 30


class DelegationTests(SynchronousTestCase):
    def test_cloud_agrees_with_the_model(self):
        taken = sum((run(seed, _STEPS, (mail, delegation)) for seed in _SEEDS), Counter())
        self.assertEqual(set(map(name_of, delegation.ACTIONS)) - taken.keys(), set())
