"""The agents of three machines, with a provider, a store and a clock in memory."""

from functools import cache

from attrs import evolve
from msgspec.structs import replace
from twisted.internet.defer import Deferred, succeed
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.configuration import parse_setting, write_configuration
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Options, plan_topology
from penncloud.deploy.dns.admin import DnsAdmin
from penncloud.deploy.dns.leader import Candidate
from penncloud.deploy.dns.machine import Machine
from penncloud.deploy.dns.state import Connection
from penncloud.deploy.dns.zones import ProviderFailed, is_within
from penncloud.deploy.serving import PATIENCE_S
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.services.cluster.dns_report import Provider, read_dns_report
from penncloud.store.client.directory import NodeInfo
from penncloud.store.table import Unavailable
from tests.harness.environment import environment
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_table import MemoryTable

DOMAIN, HOST = "example.org", "cloud.example.org"
ALL = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
CONNECTION = Connection(Provider("rfc2136", "the secret", "ns.example.org:53"))


@cache
def _once(function, *arguments):
    """Generating and loading keys is slow."""
    return function(*arguments)


class MemoryZones:
    """`error` fails all requests, and `refused` has the ids of changes that are refused."""

    def __init__(self):
        self.records = {}
        self.requests = self.changes = 0
        self.error = None
        self.refused = set()
        self.loses_answers = False

    def _count(self):
        self.requests += 1
        if self.error:
            raise self.error

    async def find_zone(self, name):
        self._count()
        return next((each for each in (DOMAIN, "example.net") if is_within(name, each)), "")

    async def read(self, zone, names):
        self._count()
        return {each: ttl_s for each, ttl_s in self.records.items() if each.name in names}

    async def apply(self, zone, changes):
        self._count()
        for change in changes:
            if change.id not in self.refused:
                self.changes += 1
                self.records = {x: ttl for x, ttl in self.records.items() if x not in change.remove}
                self.records |= dict.fromkeys(change.add, change.ttl_s)
        if self.loses_answers:
            await Deferred()
        return {each.id: "REFUSED" for each in changes if each.id in self.refused}


class _Link:
    """The way of one machine to `target`. Calls raise `error` if there is one."""

    def __init__(self, target):
        self._target, self.error = target, None

    def __getattr__(self, name):
        if self.error:
            raise self.error
        return getattr(self._target, name)


class _Machine(Machine):
    def __init__(self, case, number):
        super().__init__(case.environment, case.layout, _Link(case.directory), case.table)
        self.name, self._case = f"machine-{number}", case
        self.provider = _Link(case.zones)
        self.problem = self.reason = ""
        self.candidate = Candidate(self)

    def zones(self, provider):
        return self.provider

    def site(self):
        return self._case.site

    def withdrawal(self):
        return self.reason

    async def probe(self, name, view):
        other = next(each for each in self._case.machines if each.name == name)
        if other.problem:
            await deferLater(self._case.clock, PATIENCE_S)
        return other.problem


class CloudCase(SynchronousTestCase):
    """The first machine gets the lease."""

    new_zones = MemoryZones

    def setUp(self):
        self.clock, self.skipped_s = Clock(), 0
        self.environment = evolve(
            environment(self.clock),
            now=lambda: 1_700_000_000 + self.skipped_s + self.clock.seconds(),
            run_in_thread=lambda *call: succeed(_once(*call)),
        )
        self.table, self.directory, self.zones = MemoryTable(), MemoryDirectory(), self.new_zones()
        self.layout = Layout.at(self.mktemp())
        self.layout.create()
        self.configure(f"cluster.acme_names={HOST}", f"smtp.hostname={HOST}")
        self.machines = [_Machine(self, number) for number in (1, 2, 3)]
        self.directory.set(
            *(
                NodeInfo("agent", f"agent-{host}", host, 1, 1, "alive", machine=each.name)
                for each, host in zip(self.machines, ALL, strict=True)
            )
        )
        for each in self.machines:
            each.candidate.start()
            self.addCleanup(each.candidate.stop)
        self.admin = DnsAdmin(_Machine(self, 1))

    def configure(self, *settings):
        options = Options(domain=DOMAIN, base_port=443, single=True)
        topology = plan_topology(options, None, lambda *_: True)
        write_configuration(self.layout, topology, [parse_setting(each) for each in settings])
        self.site = Machine(self.environment, self.layout, self.directory, self.table).site()

    def wait(self, seconds):
        for _ in range(seconds):
            nodes = self.directory.current.nodes
            self.directory.set(*(replace(x, seen_s=x.seen_s + (x.state == "dead")) for x in nodes))
            self.clock.advance(1)

    def finish(self, coroutine):
        outcome = []
        Deferred.fromCoroutine(coroutine).addCallbacks(
            lambda value: outcome.append(lambda: value),
            lambda failure: outcome.append(failure.raiseException),
        )
        while not outcome:
            self.wait(1)
        return outcome[0]()

    def connect(self, connection=CONNECTION, **options):
        return self.apply(self.admin.connect("ada", connection, **options))

    def apply(self, use_case):
        self.finish(use_case)
        return self.finish(self.admin.applied())

    def cut_off(self, machine):
        """The machine still reaches the provider."""
        machine.problem, machine.cloud.error = "no answer", Unavailable("no majority")
        nodes = self.directory.current.nodes
        self.directory.set(
            *(replace(x, state="dead") if x.machine == machine.name else x for x in nodes)
        )

    def block_provider(self, machine):
        machine.provider.error = ProviderFailed("no route")

    def add(self, name, kind, *values):
        self.zones.records |= {DnsRecord(name, kind, each): 3600 for each in values}

    def delete(self, name, kind):
        records = self.zones.records.items()
        self.zones.records = {x: ttl for x, ttl in records if (x.name, x.type) != (name, kind)}

    def values(self, name=HOST, kind="A"):
        return sorted(x.value for x in self.zones.records if (x.name, x.type) == (name, kind))

    def report(self):
        return self.finish(read_dns_report(self.directory))

    def warnings(self):
        return {each.key: each.text for each in self.report().findings() if each.level != "ok"}
