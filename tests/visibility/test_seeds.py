"""Runs fixed seeds. `python -m tests.visibility` runs others."""

from collections import Counter

from twisted.trial.unittest import SynchronousTestCase

from tests.long import IS_LONG
from tests.tiers import second_tier
from tests.visibility.features import ALL_FEATURES
from tests.visibility.runs import name_of, run

# The number of steps for each seed. A new action changes what the seeds of its themes do.
SHORT_RUNS = {
    6: 25,  # checks the dialog of a file in a shared folder
    9: 27,  # imports a namesake before the first person has logged in
    12: 15,  # replies to the post of a list
    28: 31,
    93: 15,  # makes a meeting private whose attendee shares their calendar
    1004: 26,  # has a guest in the group's channel
    1007: 26,  # gives meeting notes to the guest, and takes them back
}
_FURTHER_SEEDS = (*range(100, 200 if IS_LONG else 105), *range(1000, 1050 if IS_LONG else 1005))
_FURTHER_STEPS = 40


class ShortTests(SynchronousTestCase):
    def test_cloud_agrees_with_the_model_after_every_kind_of_action(self):
        taken = sum((run(seed, steps) for seed, steps in SHORT_RUNS.items()), Counter())
        actions = {name_of(action) for each in ALL_FEATURES for action in each.ACTIONS}
        self.assertEqual(actions - taken.keys(), set(), "Choose other seeds, or more steps.")


@second_tier
class LongTests(SynchronousTestCase):
    def test_cloud_agrees_with_the_model(self):
        for seed in _FURTHER_SEEDS:
            run(seed, _FURTHER_STEPS)
