"""A fake origin, and the base class of the tests that run migrations."""

from collections import Counter

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.base.jobs.runner import JobRunner
from penncloud.services.base.records import WHOLE_ROW
from penncloud.services.formats.ledger import Tally
from penncloud.services.mail.imports.logins import MasterUser
from penncloud.services.moving.feature import MovingFeature
from penncloud.services.moving.origin import Amount
from penncloud.services.moving.plans.people_lists import read_people
from penncloud.services.moving.plans.rows import CREDENTIALS_ROW
from penncloud.services.moving.plans.systems import BadMigration, ImapServer
from tests.harness.clouds import cloud_on
from tests.harness.environment import environment
from tests.harness.memory_table import MemoryTable

SECRET = "s3cret-!$"
SERVER = ImapServer("old.test", login=MasterUser("master", SECRET))


class _Mailbox:
    """An origin that can fail, or wait after half of its messages."""

    def __init__(self):
        self.messages, self.skipped, self.passwords = 10, [], []
        self.error = self.gate = None
        self.is_slow = False
        self.absent, self.comes_when_asked = [], False
        self.calls = Counter()

    async def survey(self):
        return {"mail": Amount(self.messages, 1000 * self.messages)}

    async def copy_to(self, destination):
        if not destination.trusts_checkpoints:
            return self._check_or_repair(destination)
        self.calls["begun"] += 1
        if self.error:
            raise self.error
        for each in self.skipped:
            destination.ledger.leave_out("mail", each)
        for number in range(self.messages):
            if self.is_slow and number == self.messages // 2:
                self.gate = Deferred(lambda _: self.calls.update(["cancelled"]))
                await self.gate
            destination.ledger.count("mail", Tally(added=1, size=1000))
        return None

    def _check_or_repair(self, destination):
        if self.error:
            raise self.error
        if destination.is_check:
            destination.ledger.count("mail", Tally(present=self.messages - len(self.absent)))
            for each in self.absent:
                destination.ledger.leave_out("mail", each)
        elif self.comes_when_asked:
            self.absent = []


class MigrationCase(SynchronousTestCase):
    def setUp(self):
        self.clock, self.table = Clock(), MemoryTable()
        self.cloud = cloud_on(self.table, environment(self.clock))
        self.old = {name: _Mailbox() for name in ("ada", "bob", "cyd")}
        self.ada = self.old["ada"]
        for name in ("boss", *self.old):
            self.do(self.cloud.accounts.create_without_password(name))
        self.do(self.cloud.user_admin.set_administrator("test", "boss", True))
        self.feature = MovingFeature(self.cloud, self._origin)
        self.migrations = self.feature.administered("boss")
        self.runner = self.frontend(1)

    async def _origin(self, migration, system, person, password):
        self.old[person.name].passwords.append((system.place, person.login, password))
        return self.old[person.name]

    def frontend(self, number):
        jobs = Jobs(self.table, self.cloud.environment, lambda: [self.feature.jobs()])
        runner = JobRunner(jobs, self.table, self.cloud.environment, f"http-{number}", number)
        runner.start()
        self.addCleanup(lambda: self.do(runner.stop()))
        return runner

    def do(self, coroutine):
        result = Deferred.fromCoroutine(coroutine)
        self.clock.pump([0.125] * 4)
        return self.successResultOf(result)

    def refusal(self, coroutine, kind=BadMigration):
        return str(self.failureResultOf(Deferred.fromCoroutine(coroutine), kind).value)

    def wait(self, seconds):
        self.clock.pump([seconds, 0.25, 0.25, 0.25])

    def create(self, people="ada", system=SERVER, **options):
        self.migration_id = self.do(self.migrations.create(system, read_people(people), **options))

    def start(self, *arguments, **options):
        self.create(*arguments, **options)
        self.do(self.migrations.start(self.migration_id))

    def status(self):
        return self.do(self.migrations.status(self.migration_id))

    def states(self):
        return [each.state for each in self.status().people]

    def has_credentials(self):
        return SECRET in repr(self.do(CREDENTIALS_ROW.open(self.table).values(WHOLE_ROW)))

    def listed(self, items):
        async def collect():
            return [each async for each in items]

        return self.do(collect())
