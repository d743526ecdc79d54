from functools import partial

from attrs import evolve
from twisted.internet.defer import maybeDeferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.errors import CallFailed
from penncloud.store.coordinator.invitations import MAX_WRONG_PASSWORDS, change_invitations
from penncloud.store.coordinator.machine_password import MachinePassword
from tests.harness.environment import environment
from tests.harness.memory_directory import MemoryDirectory


class MachinePasswordTests(SynchronousTestCase):
    def test_an_earlier_record_gives_no_further_attempts(self):
        cloud = MemoryDirectory()
        password = MachinePassword(
            evolve(environment(Clock()), hash_in_thread=maybeDeferred),
            partial(change_invitations, cloud),
        )
        self.successResultOf(password.set("right"))
        self.successResultOf(password.check("right"))
        earlier, codes = dict(cloud.records), []
        for _ in range(MAX_WRONG_PASSWORDS + 1):
            codes.append(self.failureResultOf(password.check("wrong"), CallFailed).value.code)
            cloud.records = dict(earlier)
        self.assertEqual(codes, ["WRONG_PASSWORD"] * MAX_WRONG_PASSWORDS + ["THROTTLED"])
