from __future__ import annotations

from pathlib import Path

from attrs import evolve
from cryptography import x509
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.certificates import (
    Renewal,
    admin_certificate,
    agent_credentials,
    ensure_certificates,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Server, Topology
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls import PeerName
from penncloud.platform.tls.authority import (
    SERVER_DAYS,
    CertificateAuthority,
    Step,
    all_issued,
    pin_of,
    read_issued,
)
from tests.harness.environment import environment

_DAY = 86400.0


class AuthorityTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.now = 1_800_000_000.0
        self.root = Path(self.mktemp()).absolute()
        self.out = self.root / "out"
        self.authority = CertificateAuthority(self.root / "authority", lambda: self.now)

    def test_issue(self) -> None:
        """A certificate has role, id and hosts. Only the owner can read the keys."""
        self.authority.init()
        self.authority.issue(self.out, "storage", "storage-1", ["10.0.0.5", "db.example"])
        found = read_issued(self.out / "storage-1.pem")
        self.assertEqual(found.name, PeerName("storage", "storage-1"))
        self.assertEqual(found.hosts, ("storage-1", "10.0.0.5", "db.example"))
        self.assertEqual((self.out / "storage-1.key").stat().st_mode & 0o777, 0o600)
        self.assertEqual((self.root / "authority").stat().st_mode & 0o777, 0o700)
        bundle = x509.load_pem_x509_certificates((self.out / "ca.pem").read_bytes())
        self.assertEqual([each.subject for each in bundle], [found.certificate.issuer])

    def test_admin_certificate_is_for_clients_only(self) -> None:
        """Nobody can impersonate a server with an administrator's certificate."""
        self.authority.init()
        for role, count in (("admin", 1), ("monitor", 1), ("http", 2)):
            made = self.authority.issue(self.out, role, f"{role}-x", []).certificate
            uses = made.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
            self.assertEqual(len(list(uses)), count, role)

    def test_errors(self) -> None:
        """Invalid requests raise ConfigurationError and write nothing."""
        with self.assertRaisesRegex(ConfigurationError, "no certificate authority"):
            self.authority.issue(self.out, "http", "http-1", [])
        self.authority.init()
        with self.assertRaisesRegex(ConfigurationError, "already exists"):
            self.authority.init()
        for role, node_id, hosts, text in (
            ("king", "x", [], "not a role"),
            ("http", "../x", [], "not an id"),
            ("http", "x", ["bücher.example"], "invalid host name"),
        ):
            with self.assertRaisesRegex(ConfigurationError, text):
                self.authority.issue(self.out, role, node_id, hosts)
        self.assertFalse(self.out.exists())
        before_begin: tuple[Step, ...] = ("switch", "finish")
        for step in before_begin:
            with self.assertRaises(ConfigurationError):
                self.authority.rotate(step)
        self.authority.rotate("begin")
        after_begin: tuple[Step, ...] = ("begin", "finish")
        for step in after_begin:
            with self.assertRaises(ConfigurationError):
                self.authority.rotate(step)

    def test_ensure(self) -> None:
        """A certificate is issued if it is missing or damaged, has other hosts, or expires soon."""
        self.authority.init()

        def ensure(*hosts: str) -> bool:
            return self.authority.ensure(self.out, "http", "http-1", hosts)

        self.assertTrue(ensure("127.0.0.1"))
        self.assertFalse(ensure("127.0.0.1"))
        self.assertTrue(ensure("127.0.0.1", "10.0.0.1"))
        self.now += SERVER_DAYS * 0.6 * _DAY
        self.assertFalse(ensure("127.0.0.1", "10.0.0.1"))
        self.now += SERVER_DAYS * 0.1 * _DAY
        self.assertTrue(ensure("127.0.0.1", "10.0.0.1"))
        (self.out / "http-1.key").unlink()
        self.assertTrue(ensure("127.0.0.1", "10.0.0.1"))
        (self.out / "http-1.pem").write_bytes(b"invalid")
        self.assertTrue(ensure("127.0.0.1", "10.0.0.1"))

    def test_rotate(self) -> None:
        """Servers trust both roots, then get certificates of the new one, then the old one is removed."""
        self.authority.init()
        self.authority.issue(self.out, "http", "http-1", ["10.0.0.1"])
        before = read_issued(self.out / "http-1.pem")

        def trusted() -> list[x509.Name]:
            pem = (self.out / "ca.pem").read_bytes()
            return [each.subject for each in x509.load_pem_x509_certificates(pem)]

        old = trusted()
        self.authority.rotate("begin", self.out)
        both = trusted()
        self.assertEqual(both[:1], old)
        self.assertEqual(len(both), 2)
        self.assertEqual(read_issued(self.out / "http-1.pem"), before)
        self.authority.rotate("switch", self.out)
        self.assertEqual(trusted(), both)
        [after] = all_issued(self.out)
        self.assertEqual((after.name, after.hosts), (before.name, before.hosts))
        self.assertEqual(after.certificate.issuer, both[1])
        self.authority.rotate("finish", self.out)
        self.assertEqual(trusted(), both[1:])


class LocalClusterTests(SynchronousTestCase):
    def topology(self, *, tls: bool) -> Topology:
        servers = (Server("storage", "storage-1", 8700), Server("lb", "lb-1", 8080))
        return Topology("penncloud", "127.0.0.1", "", 8500, servers, tls)

    def test_issue_missing_certificates(self) -> None:
        """Each server, the agent and the administrator have a certificate. A second call issues none."""
        layout = Layout.at(self.mktemp())
        topology = self.topology(tls=True)
        self.assertEqual(
            self.successResultOf(ensure_certificates(environment(Clock()), layout, topology)), 4
        )
        self.assertEqual(
            self.successResultOf(ensure_certificates(environment(Clock()), layout, topology)), 0
        )
        found = {each.name.id: each for each in all_issued(layout.tls)}
        self.assertEqual(sorted(found), ["admin", "agent-1", "lb-1", "storage-1"])
        self.assertEqual(found["lb-1"].hosts, ("lb-1", "127.0.0.1", "localhost"))
        admin = admin_certificate(layout, topology)
        assert admin is not None
        pem = x509.load_pem_x509_certificate(Path(admin.cert).read_bytes())
        self.assertEqual(PeerName.of(pem), PeerName("admin", "admin"))
        agent = agent_credentials(layout, topology)
        assert agent is not None
        self.assertEqual(agent.name, PeerName("agent", "agent-1"))

    def test_root_is_renewed(self) -> None:
        """The root gets a new lifetime long before its end, and certificates and tokens stay valid."""
        layout, clock = Layout.at(self.mktemp()), Clock()
        now = environment(clock)
        self.successResultOf(ensure_certificates(now, layout, self.topology(tls=True)))
        old = x509.load_pem_x509_certificate((layout.tls / "ca.pem").read_bytes())
        clock.advance(7 * 365 * _DAY)
        self.successResultOf(ensure_certificates(now, layout, self.topology(tls=True)))
        new = x509.load_pem_x509_certificate((layout.tls / "ca.pem").read_bytes())
        self.assertEqual((new.not_valid_after_utc - old.not_valid_after_utc).days, 7 * 365)
        self.assertEqual(pin_of(new), pin_of(old))
        read_issued(layout.tls / "admin.pem").certificate.verify_directly_issued_by(old)

    def test_renewal_while_running(self) -> None:
        layout, clock = Layout.at(self.mktemp()), Clock()
        renewal = Renewal(environment(clock), layout, lambda: self.topology(tls=True))
        renewal.start()
        clock.advance(0)
        first = read_issued(layout.tls / "admin.pem").expires
        clock.advance(250 * _DAY)
        self.assertEqual((read_issued(layout.tls / "admin.pem").expires - first).days, 250)
        self.successResultOf(renewal.stop())
        self.assertEqual(clock.getDelayedCalls(), [])

    def test_certificates_follow_the_clock_and_never_end_earlier(self):
        layout, clock, wall = Layout.at(self.mktemp()), Clock(), [1_800_000_000.0]
        own = evolve(environment(clock), now=lambda: wall[0])
        renewal = Renewal(own, layout, lambda: self.topology(tls=True))
        renewal.start()
        clock.advance(0)

        def read():
            files = sorted(layout.tls.glob("*.pem"))
            return [x509.load_pem_x509_certificate(each.read_bytes()) for each in files]

        for jump_s in (-7200, -7000 * _DAY, 14000 * _DAY):
            before = read()
            wall[0] += jump_s
            clock.advance(10)
            for old, new in zip(before, read(), strict=True):
                self.assertLess(new.not_valid_before_utc.timestamp(), wall[0])
                self.assertGreater(new.not_valid_after_utc.timestamp(), wall[0])
                self.assertGreaterEqual(new.not_valid_after_utc, old.not_valid_after_utc)
        self.successResultOf(renewal.stop())

    def test_renewal_goes_on_after_any_error(self):
        layout, clock, answers = Layout.at(self.mktemp()), Clock(), []
        renewal = Renewal(environment(clock), layout, answers.pop)
        renewal.start()
        clock.advance(0)
        answers.append(self.topology(tls=True))
        clock.advance(3600)
        self.assertTrue((layout.tls / "admin.pem").exists())
        self.assertEqual(len(self.flushLoggedErrors(IndexError)), 1)
        self.successResultOf(renewal.stop())

    def test_without_tls(self) -> None:
        layout = Layout.at(self.mktemp())
        topology = self.topology(tls=False)
        self.assertEqual(
            self.successResultOf(ensure_certificates(environment(Clock()), layout, topology)), 0
        )
        self.assertIsNone(admin_certificate(layout, topology))
        self.assertIsNone(agent_credentials(layout, topology))
