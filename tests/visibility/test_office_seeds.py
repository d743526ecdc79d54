"""Runs fixed seeds with requests in forms and with mail merges, while people come and go."""

from twisted.trial.unittest import SynchronousTestCase

from tests.long import IS_LONG
from tests.tiers import second_tier
from tests.visibility.features import form_requests, mail_merge, people
from tests.visibility.runs import name_of, run

_FEATURES = (people, form_requests, mail_merge)


class OfficeTests(SynchronousTestCase):
    def test_cloud_agrees_with_the_model_after_every_kind_of_action(self):
        taken = run(1, 30, _FEATURES)
        actions = {name_of(action) for each in _FEATURES[1:] for action in each.ACTIONS}
        self.assertEqual(actions - taken.keys(), set(), "Choose other seeds, or more steps.")

    @second_tier
    def test_cloud_agrees_with_the_model(self):
        for seed in range(2, 30 if IS_LONG else 4):
            run(seed, 40, _FEATURES)
