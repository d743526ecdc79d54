"""A cloud, and two people who call each other from different sites. Tests and `bench.calls` use it."""

import itertools
import json
import shutil
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from twisted.trial.unittest import SkipTest

from penncloud.services.calls.signaling import peer_id
from tests.certificates import TestAuthority
from tests.harness.torture.network import NamespacesUnavailable
from tests.journeys.browser import find_chromium
from tests.processes.calls.browsers import NAME, chromium, firefox
from tests.processes.calls.sites import Site
from tests.processes.cluster import FEW_HEARTBEATS
from tests.processes.machines import PASSWORD, SURVIVES_ANY_LOSS, Machines, until_status
from tests.processes.user import User, url_of
from tests.waiting import PATIENCE_S, wait_until

HTTPS = "tcp dport 443"
RELAY_UDP = "udp dport 3478"
RELAY_TCP = "tcp dport 3478"


def _secret_with_id(start):
    secrets = (f"{number:016}" for number in itertools.count())
    return next(each for each in secrets if peer_id(each).startswith(start))


class _Resources:
    """The two methods of a test case that `Machines` needs."""

    def __init__(self, stack):
        self.addCleanup = stack.callback
        self._directory = stack.enter_context(tempfile.TemporaryDirectory())

    def mktemp(self):
        return tempfile.mkdtemp(dir=self._directory)


class Stage:
    @classmethod
    @contextmanager
    def open(cls):
        """Build the networks, and remove everything afterwards. Raises SkipTest."""
        with ExitStack() as stack:
            yield cls(_Resources(stack))

    def __init__(self, case):
        if not (find_chromium() and all(map(shutil.which, ("firefox-esr", "nft", "turnserver")))):
            raise SkipTest("needs chromium, firefox-esr, nftables and coturn")
        try:
            self.machines = Machines(case, namespaces=True)
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self._case = case
        self._authority = TestAuthority(case.mktemp())
        self._authority.issue("lb", "lb-1", NAME)
        self.servers = []
        self.sites = [Site(self.machines, self.machines.new()) for _ in range(2)]

    def start_behind_router(self):
        """Start a cloud on one machine, whose router forwards all its ports."""
        machine = self.machines.new()
        self.home = Site(self.machines, machine)
        self.home.configure(forwarded=(HTTPS, RELAY_UDP, RELAY_TCP))
        machine.host = self.home.address
        self.servers = [machine]
        self.start_first_machine()
        self._open_browsers(self.home.router.host)

    def start_three_machines(self):
        """Start a cloud with public addresses. Its name leads to the first machine."""
        self.servers = [self.machines.new()]
        first = self.servers[0]
        self.start_first_machine()
        self.servers += [self.machines.join(first), self.machines.join(first)]
        self._open_browsers(first.host)
        until_status(first, SURVIVES_ANY_LOSS)

    def start_first_machine(self):
        machine, files = self.servers[0], self._authority.out / "lb-1"
        settings = [f"lb.tls_cert={files}.pem", f"lb.tls_key={files}.key"]
        names = json.dumps([NAME, *(each.host for each in self.machines.all)])
        settings += [f"http.host_names={names}", "http.sign_up=open"]
        options = [f"--set={each}" for each in settings]
        options += [f"--host={machine.host}", "--base-port=443", *FEW_HEARTBEATS]
        up = ("up", "--single", "--detach", f"--timeout={PATIENCE_S}")
        machine.run(*up, *options, "--admin-password-stdin", stdin=PASSWORD)

    def _open_browsers(self, address):
        self.users = [User(url_of(address, 443), name) for name in ("ada", "ben")]
        for user in self.users:
            user.sign_up(PASSWORD)
        stack = ExitStack()
        self._case.addCleanup(stack.close)
        (ada, ben), (left, right) = self.users, self.sites
        home, authority = Path(self._case.mktemp()).absolute(), self._authority.out / "ca.pem"
        self.chromium = stack.enter_context(chromium(left.computer, address, ada.cookies))
        self.firefox = stack.enter_context(
            firefox(right.computer, address, ben.cookies, home, authority)
        )
        self.windows = [self.chromium, self.firefox]
        self.wait_for_relays()

    def _post(self, path, **fields):
        user = self.users[0]
        headers = {"Content-Type": "application/json", "X-Csrf-Token": user.csrf}
        return json.loads(user.request("POST", path, json.dumps(fields).encode(), headers).body)

    def new_room(self):
        return urlsplit(self._post("/call/rooms")["url"]).path

    def wait_for_relays(self):
        room = self.new_room()

        def urls():
            return [x for each in self._post(f"{room}/relays")["relays"] for x in each["urls"]]

        def are_ready():
            return sum(each.endswith("=udp") for each in urls()) >= len(self.servers)

        wait_until(are_ready, urls, PATIENCE_S, 0.5)

    def configure_sites(self, *rules, **options):
        for site in self.sites:
            site.configure(*rules, **options)

    def preview(self, *, chromium_offers=True):
        """Open a new room in both browsers."""
        self.chromium.secret = _secret_with_id("000" if chromium_offers else "fff")
        url = f"https://{NAME}{self.new_room()}"
        for window in self.windows:
            window.preview(url)

    def call(self, *, chromium_offers=True):
        """Return when both people see and hear each other."""
        self.preview(chromium_offers=chromium_offers)
        for window in self.windows:
            window.join()
        self.expect_media()

    def expect_media(self):
        for window in self.windows:
            window.expect_media()

    def transports(self):
        """Return how each browser sends: "direct", or by "udp", "tcp" or "tls" to a relay."""
        return [route["transport"] for window in self.windows for route in window.routes()]

    def hang_up(self):
        for window in self.windows:
            window.leave()

    def force_relay(self):
        """Let calls use only relays, but not that of the first machine, which serves the pages."""
        rules = f"ip daddr {self.servers[0].host} th dport 3478 drop"
        self.configure_sites(rules, is_symmetric=True)

    def relaying_machines(self):
        """Return the machine through which Chromium sends, if it is connected."""
        urls = "".join(route["url"] for route in self.chromium.routes())
        return [each for each in self.servers if f":{each.host}:" in urls]

    def cut_power(self, machine):
        self.machines.unplug(machine)
        machine.kill_all()

    def expect_other_relay(self, dead):
        self.chromium.wait(lambda: self.relaying_machines() not in ([], [dead]), "another relay")
        self.expect_media()
