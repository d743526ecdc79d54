"""The web, IMAP and submission servers on a copy of some cells, without sockets or a real clock."""

from __future__ import annotations

import gc
from collections import Counter
from functools import cache, cached_property
from random import Random

from attrs import field, frozen
from msgspec.structs import replace
from prometheus_client import CollectorRegistry
from twisted.internet.address import IPv4Address
from twisted.internet.defer import Deferred
from twisted.internet.error import ConnectionDone
from twisted.internet.testing import StringTransport
from twisted.python.failure import Failure
from twisted.web.http_headers import Headers

from penncloud.imap.context import ImapContext
from penncloud.imap.node import ImapServer
from penncloud.imap.open_connections import ImapConnections
from penncloud.platform.config import Http, Imap, Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.http import outside_http
from penncloud.rpc.errors import CallFailed
from penncloud.services.moving.feature import MovingFeature
from penncloud.services.previews import images, texts
from penncloud.services.word import letter_child
from penncloud.smtp.inbound_delivery import InboundDelivery
from penncloud.smtp.server import SmtpServer, SubmissionServer
from penncloud.smtp.submission import SubmissionService
from penncloud.store.client.directory import CoordinatorClient, NodeInfo
from penncloud.store.coordinator import admission_messages
from penncloud.store.coordinator.invitations import Invitation, Invitations
from tests.harness.environment import ReactorWithLookups
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_table import MemoryTable
from tests.services.dns_zone import Zone
from tests.services.sheets.workbooks import LocalRenderer
from tests.web.files.word_tab import check_in_process
from tests.web.frontend import run_here, start_frontend

_CLIENT = IPv4Address("TCP", "127.0.0.1", 50000)
_START = 1_700_000_000  # 14 November 2023
_SERVER = NodeInfo("smtp", "smtp-1", "127.0.0.1", 2500, 11, "live")
_HTTP = Http(
    id="http-1",
    lb_url="http://localhost/",
    imap_url="imap://localhost",
    oidc_issuer="https://provider.test",  # never answers, because the reactor has no network
    oidc_client_id="cloud",
    oidc_client_secret="unused",
)
_STEP_S = 0.05
_MAX_STEPS = 1000


@frozen(eq=False)
class Snapshot:
    rows: dict
    versions: dict = field(factory=dict)
    time_s: float = 0
    generation: int = 0


class _CopyingTable(MemoryTable):
    """Shares its rows with a snapshot until they are written. Lists its calls and the written cells."""

    def __init__(self, snapshot):
        super().__init__(rows=dict(snapshot.rows))
        # Each row counts for itself, so that a feature does not change the recorded cells of another.
        self.versions = dict(snapshot.versions)
        self.originals, self.calls, self.written = {}, [], []

    async def get(self, row, col, **options):
        self.calls.append(("read", row, col))
        return await super().get(row, col, **options)

    async def scan(self, row, start=b"", stop=b"", **options):
        self.calls.append(("read", row, start, stop))
        return await super().scan(row, start, stop, **options)

    async def _read_cells(self, request, deadline_s):
        self.calls.append(("read", request.row, *request.cols, *request.ranges))
        return await super()._read_cells(request, deadline_s)

    async def row_stamps(self, rows, **options):
        self.calls.append(("read", b"", *rows))
        return await super().row_stamps(rows, **options)

    def _next_version(self, row):
        return self.versions.get(row, 0) + 1

    def _store(self, row, changes, version):
        self.versions[row] = version
        self.written += [(row, col, changes[col]) for col in sorted(changes)]
        super()._store(row, changes, version)

    async def mutate(self, row, operations, **options):
        self.calls.append(("write", row))
        if row not in self.originals:
            self.originals[row] = self.rows().get(row, {})
            if row in self.rows():
                self.rows()[row] = self.rows()[row].copy()
        return await super().mutate(row, operations, **options)


class _Coordinators(MemoryDirectory, CoordinatorClient):
    """Have one invitation of a machine, and agree to every call about invitations. Know no others."""

    async def call(self, call, answer):
        if type(call).__module__ != admission_messages.__name__:
            raise CallFailed("UNKNOWN", "no such call")
        invitations, digest = Invitations(), "a" * 64
        invitations.add(digest, Invitation("admin", 0, 60))
        invitation = invitations.describe(digest)
        if isinstance(call, admission_messages.Invite):
            return admission_messages.Invited(invitation, ["127.0.0.1:1"], bytes(32))
        return admission_messages.InvitationList([invitation], True)


class _OutsideServer:
    """Takes every push message, and has an empty calendar at every address."""

    dns = None

    def http(self, *_):
        return self

    async def request(self, *_, **__):
        calendar = b"BEGIN:VCALENDAR\r\nVERSION:2.0\r\nEND:VCALENDAR\r\n"
        return outside_http.Answer(200, Headers(), calendar)


class _EmptyOrigin:
    """Stands for every old system, because the real origins need threads and sockets."""

    @classmethod
    async def make(cls, *_):
        return cls()

    async def survey(self):
        return {}

    async def copy_to(self, _destination):
        pass


class _RendererWithoutProcess:
    def lack_for_conversion(self, _component):
        return "libreoffice"

    async def render(self, _client, kind, path, content):
        if kind == "sheet":
            return await LocalRenderer().render(_client, kind, path, content)
        data = b"".join([piece async for piece in content])
        if kind == "letters":
            return letter_child.answer(data)
        if kind == "office":
            return b"<p>The text of an office file</p>"
        if kind == "text" and ".md" in path:
            return texts.render(path, data)
        return data if kind == "text" else _picture(kind, data)


@cache
def _picture(kind, data):
    return images.load_renderer(data[:1024], kind=kind, allow_more_time=lambda: None)(data)


class Servers:
    def __new__(cls, *_arguments, **_options):
        """Free the previous servers, which is fastest while they are in the processor's cache.

        In `__init__`, that would move the new instance to an older generation, and keep it much longer.
        """
        gc.collect(0)
        return super().__new__(cls)

    def __init__(self, snapshot: Snapshot, make_table=_CopyingTable) -> None:
        self.clock = ReactorWithLookups()
        self.clock.advance(snapshot.time_s)
        self.table = make_table(snapshot)
        # With the same seed, the ids of the snapshot would be chosen again.
        self.clock_error_s = 0
        self._generation, self._seeds = snapshot.generation + 1, Counter()
        chance = Random(self._generation)
        self._environment = Environment(
            reactor=self.clock,
            now=lambda: _START + self.clock.seconds() + self.clock_error_s,
            random=chance,
            entropy=chance.randbytes,
            run_in_thread=run_here,
        )
        frontend = start_frontend(
            self.clock,
            table=self.table,
            config=_HTTP,
            environment=self._environment,
            outside=_OutsideServer(),
            renderer=_RendererWithoutProcess(),
            directory=_Coordinators(),
        )
        self.web, self.context = frontend.site, frontend.context
        self.cloud = self.context.cloud
        check_in_process(self.cloud)
        self.cloud.jobs.handlers |= MovingFeature(self.cloud, _EmptyOrigin.make).jobs()
        latest = self.cloud.migrations.latest
        frontend.directory.set(replace(_SERVER, agent="127.0.0.1:8500", data_version=latest))

    @cached_property
    def imap(self):
        config = Imap(id="imap-1")
        connections = ImapConnections(self.clock, CollectorRegistry(), config)
        return ImapServer(ImapContext(self.cloud, config, None), connections, is_encrypted=False)

    @cached_property
    def smtp(self):
        inbound = InboundDelivery(self._environment, *self._mail, DnsClient(Zone({})))
        config = Smtp(id="smtp-1", trusted_networks=["private"])
        return SmtpServer(self._environment, inbound, CollectorRegistry(), config, 100_000)

    @cached_property
    def submission(self):
        service = SubmissionService(self._environment, self.cloud.authenticator, *self._mail)
        return SubmissionServer(self.smtp, service, is_encrypted=False)

    @property
    def _mail(self):
        return self.cloud.mail.delivery, self.cloud.mail.outbox, "mx.test"

    def snapshot(self) -> Snapshot:
        self.table.originals.clear()
        rows, versions = dict(self.table.rows()), dict(self.table.versions)
        return Snapshot(rows, versions, self.clock.seconds(), self._generation)

    def reseed(self, purpose: str) -> None:
        """Choose random numbers that do not depend on what other requests have drawn."""
        self._seeds[purpose] += 1
        self._environment.random.seed(f"{self._generation} {self._seeds[purpose]} {purpose}")

    def take_changes(self) -> dict[str, bytes]:
        """Return the rows that have changed since the last call, in that order, with their new cells."""
        changed = {}
        for row, original in self.table.originals.items():
            old, new = (
                {(col, value) for col, (_, value) in dict.items(cells)}
                for cells in (original, self.table.rows().get(row, {}))
            )
            if old != new:
                changed[row.decode()] = b" ".join(b" ".join(cell) for cell in new - old)
        self.table.originals.clear()
        return changed

    def forget(self, rows, snapshot: Snapshot) -> None:
        """Give rows their earlier cells. The servers must not have them in a cache."""
        for row in map(str.encode, rows):
            del self.table.rows()[row]
            if row in snapshot.rows:
                self.table.rows()[row] = snapshot.rows[row]

    def advance_until(self, is_done) -> None:
        self.clock.advance(0)
        for _ in range(_MAX_STEPS):
            if is_done():
                return
            self.clock.advance(_STEP_S)
        raise AssertionError("the servers do not answer")

    def wait(self, coroutine):
        results = []
        Deferred.fromCoroutine(coroutine).addBoth(results.append)
        self.advance_until(lambda: results)
        if isinstance(results[0], Failure):
            results[0].raiseException()
        return results[0]

    def run_jobs(self) -> None:
        self.reseed("jobs")
        self.wait(run_due_jobs(self.cloud.jobs, self.table, self._environment))


class Connection:
    """A client's connection to one of the servers."""

    def __init__(self, servers: Servers, factory) -> None:
        self._servers = servers
        self._transport = StringTransport(_CLIENT, _CLIENT, lenient=True)
        self._protocol = factory.buildProtocol(_CLIENT)
        self._protocol.makeConnection(self._transport)

    def exchange(self, data: bytes, is_complete) -> bytes:
        """Send data, and return what has arrived when that is complete or the server has closed."""
        transport = self._transport
        if data and not transport.disconnecting:
            self._protocol.dataReceived(data)
        self._servers.advance_until(
            lambda: transport.disconnecting or is_complete(transport.value())
        )
        received = transport.value()
        transport.clear()
        return received

    def close(self) -> None:
        self._protocol.connectionLost(Failure(ConnectionDone()))
