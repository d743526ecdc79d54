"""Calls between Chromium and Firefox in difficult networks, and while machines fail.

A test has many cases, because starting the cloud and the browsers costs more than a call.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from functools import wraps
from io import BytesIO

from PIL import Image, ImageChops, ImageDraw, ImageFont
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calls.roster import LEASE_S
from tests.disasters import disaster
from tests.processes.calls.sites import NO_UDP, ONLY_HTTPS
from tests.processes.calls.stage import HTTPS, RELAY_TCP, RELAY_UDP, Stage
from tests.tiers import second_tier

_DEVICES = ["The microphone works.", "The camera works."]
_OUTAGE = "The call continues, but nobody can join."
# As a proxy that passes only HTTP. A router cannot tell the two protocols apart.
_WITHOUT_TURN_OVER_TLS = """() => {
  globalThis.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(options) { super(JSON.parse(JSON.stringify(options).replace(":443?", ":444?"))); }
  };
}"""
# Of the pixels of the text. The test shows that half the resolution has many more.
_MAX_WRONG_PIXELS = 0.05


def page_of_text():
    page = Image.new("L", (1280, 720), "white")
    lines = (f"{number} The quick brown fox jumps over the lazy dog. " * 3 for number in range(30))
    ImageDraw.Draw(page).text((20, 20), "\n".join(lines), font=ImageFont.load_default(14))
    return page


def wrong_pixels(page, seen):
    """Return how many pixels differ by a quarter of the contrast, in relation to those of the text."""
    return sum(ImageChops.difference(page, seen).histogram()[64:]) / sum(page.histogram()[:192])


def ports(udp, tcp, https):
    names = ("UDP port 3478", "TCP port 3478", "HTTPS port 443")
    states = zip(names, (udp, tcp, https), strict=True)
    return [f"{name} of cloud.test is {state} for calls." for name, state in states]


def on_stage(test):
    """Run a test in a new thread, because a journey may have left its Playwright running in this one."""

    def run(case):
        with Stage.open() as case.stage:
            test(case)

    @wraps(test)
    def in_thread(case):
        with ThreadPoolExecutor(1) as thread:
            thread.submit(run, case).result()

    return in_thread


@second_tier
@disaster
class CallTests(SynchronousTestCase):
    @on_stage
    def test_difficult_networks_and_interruptions(self):
        self.stage.start_behind_router()
        for case in (
            self.ordinary_nat_needs_no_relay_and_no_server,
            self.symmetric_nat_and_a_home_server_with_one_forwarded_udp_port,
            self.blocked_udp,
            self.only_port_443,
            self.no_open_port,
            self.loss_and_delay,
            self.changed_network_and_closed_laptop,
        ):
            self.stage.home.configure(forwarded=(HTTPS, RELAY_UDP, RELAY_TCP))
            self.stage.configure_sites()
            case()
            self.stage.hang_up()

    def assert_findings(self, *findings):
        for window in self.stage.windows:
            self.assertEqual(window.test_connection(), [*_DEVICES, *findings])

    def ordinary_nat_needs_no_relay_and_no_server(self):
        stage = self.stage
        stage.call()
        for window in stage.windows:
            window.wait(lambda: stage.transports() == ["direct"] * 2, "a direct route")
        self.assert_findings(*ports("open", "open", "open"), "Your network is ready for calls.")
        counts = [each.connection_count() for each in stage.windows]

        stage.servers[0].kill_all()
        for window in stage.windows:
            window.wait_for_text(_OUTAGE)
        # The clocks of the servers cannot be faked, and the leases have to expire.
        expired_at = time.monotonic() + LEASE_S
        stage.chromium.wait(lambda: time.monotonic() > expired_at, "the end of the leases")
        stage.expect_media()

        stage.start_first_machine()
        for window in stage.windows:
            window.wait_for_text("2 people")
        stage.expect_media()
        self.assertEqual([each.connection_count() for each in stage.windows], counts)
        stage.wait_for_relays()

    def symmetric_nat_and_a_home_server_with_one_forwarded_udp_port(self):
        stage = self.stage
        stage.home.configure(forwarded=(HTTPS, RELAY_UDP))
        stage.configure_sites(is_symmetric=True)
        stage.chromium.has_fake_clock = True
        stage.call()
        stage.chromium.has_fake_clock = False
        self.assertEqual(stage.transports(), ["udp", "udp"])

        # The relayed connection is replaced before its credentials expire.
        self.expect_new_connection(lambda: stage.chromium.page.clock.fast_forward("05:00"))

    def blocked_udp(self):
        self.stage.configure_sites(NO_UDP)
        self.stage.call(chromium_offers=False)
        self.assertEqual(set(self.stage.transports()) - {"tcp", "tls"}, set())

    def only_port_443(self):
        self.stage.configure_sites(ONLY_HTTPS)
        self.stage.call()
        self.assertEqual(self.stage.transports(), ["tls", "tls"])
        self.assert_findings(
            *ports("blocked", "blocked", "open"), "Calls work, but without UDP they can stutter."
        )

    def no_open_port(self):
        stage = self.stage
        stage.sites[0].configure(ONLY_HTTPS)
        stage.preview()
        stage.chromium.evaluate(_WITHOUT_TURN_OVER_TLS)
        for window in stage.windows:
            window.join()
        stage.chromium.wait_for_text("The call cannot connect. A firewall may block it.")
        *findings, conclusion = stage.chromium.test_connection()
        self.assertEqual(findings, [*_DEVICES, *ports("blocked", "blocked", "blocked")])
        self.assertIn("Try another network", conclusion)

    def loss_and_delay(self):
        stage, page, png = self.stage, page_of_text(), BytesIO()
        page.save(png, "PNG")
        blurred = page.reduce(2).resize(page.size, Image.Resampling.BICUBIC)
        self.assertGreater(wrong_pixels(page, blurred), 3 * _MAX_WRONG_PIXELS)
        with stage.sites[0].bad_line(loss=0.05, delay_s=0.2):
            stage.call(chromium_offers=False)
            for sender, receiver in (stage.windows, reversed(stage.windows)):
                sender.share(png.getvalue())
                self.expect_readable(receiver, page)
                sender.click("[data-do=screen]")
            stage.expect_media()

    def expect_readable(self, window, page):
        def is_readable():
            if not (png := window.shared_screen()):
                return False
            seen = Image.open(BytesIO(png)).convert("L")
            self.assertEqual(seen.size, page.size)
            return wrong_pixels(page, seen) < _MAX_WRONG_PIXELS

        window.wait(is_readable, "readable text")

    def expect_new_connection(self, cause):
        window = self.stage.chromium
        last = window.connection_count() - 1
        cause()
        window.wait(lambda: window.is_connection_closed(last), "a new connection")
        self.stage.expect_media()

    def changed_network_and_closed_laptop(self):
        stage = self.stage
        stage.call(chromium_offers=False)
        for site in stage.sites:
            self.expect_new_connection(site.change_address)

        stage.sites[0].configure("drop")
        stage.firefox.wait_for_text("Nobody else is here.")
        self.assertEqual((stage.firefox.texts(".is-other"), stage.firefox.routes()), ([], []))

        # The laptop is opened again.
        stage.sites[0].configure()
        stage.expect_media()

    @on_stage
    def test_a_relayed_call_returns_when_its_machine_dies(self):
        stage = self.stage
        stage.start_three_machines()
        stage.force_relay()
        stage.call(chromium_offers=False)
        (dead,) = stage.relaying_machines()
        stage.cut_power(dead)
        stage.expect_other_relay(dead)
