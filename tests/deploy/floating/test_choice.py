"""Which addresses can float, and which machines may have one."""

from functools import partial
from ipaddress import IPv4Network

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.floating.choice import may_hold, with_rivals
from penncloud.deploy.floating.keepalived import channel_of
from penncloud.deploy.floating.orders import parse_floating
from penncloud.platform.errors import ConfigurationError
from penncloud.services.cluster.floating_address import Fitness, MachineReport

report = partial(MachineReport, "10.0.0.50/24")


class AddressTests(SynchronousTestCase):
    def test_mistakes_are_explained(self):
        for text, reason in {
            "10.0.0.50": "for example 10.0.0.50/24",
            "cloud.example.org/24": "not an address",
            "10.0.0.50/33": "not an address",
            "fd00::50/64": "only an IPv4",
            "10.0.0.0/24": "cannot float",
            "10.0.0.255/24": "cannot float",
            "127.0.0.2/8": "cannot float",
        }.items():
            self.assertIn(reason, str(self.assertRaises(ConfigurationError, parse_floating, text)))

    def test_the_clouds_of_a_network_have_different_channels(self):
        network = IPv4Network("10.1.0.0/18")
        self.assertEqual(len(set(map(channel_of, network))), network.num_addresses)


class ChoiceTests(SynchronousTestCase):
    def test_a_machine_gives_way_only_to_a_fitter_one_with_keepalived(self):
        own = report(fitness=Fitness.WITHDRAWN)
        self.assertFalse(may_hold(own, {"b": report(fitness=Fitness.NO_MAIL)}))
        for other in (own, report(fitness=Fitness.NO_WEB), report(defect="not installed")):
            self.assertTrue(may_hold(own, {"b": other}))

    def test_the_report_of_a_dead_holder_does_not_bar_its_successor(self):
        others = {"a": report(holds=True)}
        self.assertTrue(may_hold(with_rivals("b", report(holds=True), others, hears=False), others))

    def test_one_of_two_holders_stands_back(self):
        a, b = report(holds=True, rivals=["b"]), report(holds=True, rivals=["a"])
        self.assertTrue(may_hold(with_rivals("a", a, {"b": b}, hears=False), {}))
        self.assertFalse(may_hold(with_rivals("b", b, {"a": a}, hears=False), {}))

    def test_it_returns_when_it_hears_the_holder_or_there_is_none(self):
        deaf, others = report(is_deaf=True), {"a": report(holds=True)}
        self.assertTrue(with_rivals("b", deaf, others, hears=False).is_deaf)
        self.assertFalse(with_rivals("b", deaf, others, hears=True).is_deaf)
        self.assertFalse(with_rivals("b", deaf, {}, hears=False).is_deaf)
