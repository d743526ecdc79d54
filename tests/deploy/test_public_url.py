"""`lb_url` as a setting of clouds that `up` configures."""

from attrs import evolve
from hypothesis import given, settings, strategies
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory import cloud_configuration as shared
from penncloud.deploy.data_directory.configuration import (
    copy_configuration,
    current_value,
    parse_setting,
    public_url,
    restore_configuration,
    write_configuration,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import NEW_CLUSTER, Options, plan_topology
from penncloud.deploy.dns.machine import Machine
from penncloud.deploy.dns.wanted import WantedRecordInputs, wanted_slots
from penncloud.platform.errors import ConfigurationError
from tests.processes.ports import all_free
from tests.web.frontend import environment_for

URL = "https://cloud.example.org/"
OWN = "http://localhost:8080/"


def typed(text):
    return parse_setting(f"http.lb_url={text}").value


class TypingTests(SynchronousTestCase):
    def test_spellings(self):
        for text in (
            URL[:-1],
            " HTTPS://Cloud.Example.ORG.:443// ",
            "cloud.example.org",
            f'"{URL}"',
        ):
            self.assertEqual(typed(text), URL)
        self.assertEqual(typed("http://[2001:DB8:0::1]:443"), "http://[2001:db8::1]:443/")
        self.assertEqual(typed("Bücher.example:8443"), "https://xn--bcher-kva.example:8443/")

    def test_mistakes(self):
        for text in (
            f"{URL}cloud",
            f"{URL}?a",
            "ftp://a",
            "https://",
            "a:b@c",
            "a b",
            "a:99999",
            "[a",
        ):
            self.assertRaises(ConfigurationError, typed, text)

    @settings(max_examples=100, derandomize=True, deadline=None, database=None)
    @given(strategies.text("aZü1.:/[]%@? "))
    def test_the_result_is_final(self, text):
        try:
            url = typed(text)
        except ConfigurationError:
            return
        self.assertEqual(typed(url), url)


class SettingTests(SynchronousTestCase):
    def setUp(self):
        self.layout = Layout.at(self.mktemp())
        self.layout.create()

    def start(self, *texts, before=None, **options):
        """Return the frontends' value."""
        self.topology = plan_topology(Options(**options), before, all_free)
        write_configuration(self.layout, self.topology, [*map(parse_setting, texts)])
        files = copy_configuration(self.layout).values()
        [url] = {each["http"]["lb_url"] for each in files if "http" in each}
        self.assertEqual(public_url(self.layout, self.topology), url)
        return url

    def shared_url(self):
        return shared.read_local(self.layout).values.get(shared.LB_URL)

    def edit(self, old, new):
        path = self.layout.first_configuration("http")
        path.write_text(path.read_text().replace(old, new))

    def test_a_choice_stays_until_it_is_emptied(self):
        self.assertEqual(self.start(f"http.lb_url={URL}"), URL)
        self.assertEqual((self.start(base_port=7000), self.shared_url()), (URL, URL))
        self.assertEqual((self.start("http.lb_url="), self.shared_url()), (OWN, None))
        self.assertEqual(self.start(base_port=7000), "http://localhost:7000/")

    def test_a_choice_can_equal_the_automatic_value(self):
        self.start(f"http.lb_url={OWN}")
        self.assertEqual((self.start(base_port=7000), self.shared_url()), (OWN, OWN))

    def test_the_loopback_address_of_ipv6_is_not_called_localhost(self):
        self.assertEqual(self.start(host="::1"), OWN.replace("localhost", "[::1]"))

    def test_an_edited_file_is_a_choice(self):
        self.start()
        self.edit(OWN, "https://Cloud.example.org:443")
        self.assertEqual((self.start(), self.shared_url()), (URL, URL))

    def test_a_wrong_edit_is_refused(self):
        self.start()
        self.edit(OWN, f"{URL}cloud")
        self.assertIn("below a path", str(self.assertRaises(ConfigurationError, self.start)))

    def test_values_of_release_0_5_are_no_choice(self):
        self.start(base_port=7000)
        (self.layout.etc / "lb_url.json").unlink()
        self.assertEqual((self.shared_url(), self.start()), (None, OWN))
        self.start(f"http.lb_url={URL}")
        self.edit(URL, "http://localhost:6000/")  # 0.5 has run again, with another port.
        self.start(base_port=6000)
        self.assertIsNone(self.shared_url())

    def test_a_failed_start_or_trial_is_taken_back(self):
        for url in ("", URL):
            before = self.start(f"http.lb_url={url}"), self.shared_url()
            files = copy_configuration(self.layout)
            self.start("http.lb_url=other.example", base_port=7000)
            restore_configuration(self.layout, files)
            self.assertEqual((self.start(), self.shared_url()), before)
            for tried in ("https://other.example/", None):
                shared.begin_trial(self.layout, {shared.LB_URL: tried}, {})
                self.assertEqual(self.start(), tried or OWN)
                shared.undo_trial(self.layout)
                self.assertEqual((self.start(), self.shared_url()), before)

    def test_a_joining_machine_gets_it(self):
        second = evolve(NEW_CLUSTER, number=2, other_coordinators=("192.0.2.1:8600",))
        self.start(before=second)
        shared.apply_configuration(self.layout, self.topology, {shared.LB_URL: URL})
        self.assertEqual(self.start(before=second), URL)

    def test_mail_programs_get_the_name_if_the_ports_are_public(self):
        for host, name in (("127.0.0.1", "localhost"), ("0.0.0.0", "cloud.example.org")):
            self.start(f"http.lb_url={URL}", host=host, advertise="127.0.0.1", single=True)
            self.assertIn(f"//{name}:", current_value(self.layout, (), "http", "imap_url"))

    def test_dns_records_lead_to_the_proxy_and_leave_its_address_alone(self):
        self.start(f"http.lb_url={URL}", "smtp.hostname=mx.example.org", domain="example.org")
        site = Machine(environment_for(Clock()), self.layout, None, None).site()
        slots = {
            x.id: x.records for x in wanted_slots(WantedRecordInputs(site, ["192.0.2.1"], [], 60))
        }
        self.assertIn(" 443 cloud.example.org.", slots["SRV:_caldavs._tcp.example.org"][0].value)
        self.assertEqual(slots["CNAME:autoconfig.example.org"][0].value, "cloud.example.org.")
        self.assertNotIn("A:cloud.example.org", slots)
