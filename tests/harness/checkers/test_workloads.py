"""Workloads record each outcome at its own operation."""

from types import SimpleNamespace

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.client.directory import NoSuchNode
from tests.harness.checkers.history import Outcome
from tests.harness.checkers.workload import Access, User
from tests.harness.checkers.workloads import Flags


class FlagsTests(SynchronousTestCase):
    def test_late_refusal_leaves_a_later_change_alone(self):
        refused, accepted = Deferred(), Deferred()
        answers = iter((refused, accepted))
        directory = SimpleNamespace(set_enabled=lambda *_: next(answers))
        only_changes = SimpleNamespace(random=lambda: 0.9)
        flags = Flags(only_changes)
        for name in ("first", "second"):
            user = User(name, Access(None, None, directory), only_changes, lambda: 0.0, 5.0)
            Deferred.fromCoroutine(flags.step(user))
        accepted.callback(None)
        refused.errback(NoSuchNode("not registered yet"))
        outcomes = [operation.outcome for operation in flags.history.operations]
        self.assertEqual(outcomes, [Outcome.FAILED, Outcome.DONE])
