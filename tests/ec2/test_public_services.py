"""Firewall, configuration and units of a cluster agree about mail, mail programs and HTTPS."""

from __future__ import annotations

import json
import tomllib
from importlib.util import find_spec
from pathlib import Path, PurePosixPath

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.systemd_units import configured_roles, listening_ports, plan_installation
from penncloud.platform.config import SECTIONS, section
from penncloud.platform.errors import ConfigurationError
from tests.ec2.case import DESCRIPTION, Ec2TestCase, healthy
from tests.tiers import second_tier

if find_spec("boto3"):
    from scripts.ec2 import machine_files
    from scripts.ec2.cloud import Instance
    from scripts.ec2.description import firewall_rules, machines_of, read_description
    from scripts.ec2.plan import plan_text

WITH_IMAP = DESCRIPTION.replace('"smtp"]', '"smtp", "imap"]')
WITH_NAME = 'acme_names = ["Cloud.example.org"]\n' + WITH_IMAP


class PublicServiceTests(SynchronousTestCase):
    skip = None if find_spec("boto3") else "boto3 is missing (pip install '.[test]')"

    def read(self, text):
        """Read a description, and return the configuration of its last machine."""
        path = Path(self.mktemp())
        path.write_text(text)
        self.description = read_description(path)
        machines = machines_of(self.description)
        instances = {
            each.name: Instance(
                "i", each.name, "", "", f"10.0.0.{each.number}", f"192.0.2.{each.number}"
            )
            for each in machines
        }
        self.records = machine_files.dns_records(self.description, machines, instances)
        text = machine_files.configuration(self.description, machines[-1], machines, instances, "x")
        return tomllib.loads(text)

    def open_ports(self, source):
        return {rule.first for rule in firewall_rules(self.description) if rule.source == source}

    def test_public_ports_are_the_standard_ones_and_each_has_a_server(self):
        for text, expected in (
            (DESCRIPTION, {25, 443, 465, 587, 2500, 3478, 8080}),
            (WITH_IMAP, {25, 143, 443, 465, 587, 993, 1143, 2500, 3478, 8080}),
            (WITH_NAME, {25, 80, 143, 443, 465, 587, 993, 1143, 2500, 3478}),
        ):
            document = self.read(text)
            sections = [section(SECTIONS[name], document[name], "") for name in document]
            listening = {port for each in sections for port in listening_ports(each) if port}
            self.assertEqual(self.open_ports("0.0.0.0/0"), expected)
            self.assertEqual(listening - self.open_ports("") | expected & listening, expected)

    def test_only_calls_open_a_udp_port(self):
        without_calls = DESCRIPTION + '\n[settings.cluster]\ndisabled_parts = ["calls"]\n'
        for text, expected in ((DESCRIPTION, [3478]), (without_calls, [])):
            self.read(text)
            rules = firewall_rules(self.description)
            self.assertEqual([each.first for each in rules if each.protocol == "udp"], expected)

    def test_balancers_of_other_machines_can_reach_mail_servers_and_get_the_certificate(self):
        document = self.read(WITH_NAME)
        for role in ("smtp", "imap"):
            self.assertIn(document[role]["proxy_port"], self.open_ports(""))
        self.assertEqual(document["cluster"]["acme_names"], ["cloud.example.org"])
        self.assertEqual([name for name in document if "tls_cert" in document[name]], ["http"])
        self.assertEqual(
            [document["http"][f"{name}_url"] for name in ("lb", "imap", "submission")],
            [
                "https://cloud.example.org/",
                "imaps://cloud.example.org",
                "submissions://cloud.example.org",
            ],
        )

    def test_servers_with_low_ports_may_use_them(self):
        document = self.read(WITH_NAME)
        paths = PurePosixPath("/opt/bin"), PurePosixPath("/etc/a.toml")
        files = plan_installation(document, configured_roles(document), *paths).files
        allowed = {path.stem for path, text in files.items() if "=CAP_NET_BIND_SERVICE" in text}
        self.assertEqual(allowed, {"penncloud-lb", "penncloud-smtp", "penncloud-http"})

    def test_dns_records_lead_to_balancers_and_mail_servers(self):
        balancers = ["cloud.example.org. A 192.0.2.4", "cloud.example.org. A 192.0.2.5"]
        self.assertEqual(self.read(WITH_NAME)["smtp"]["hostname"], "cloud.example.org")
        self.assertEqual(self.records, [*balancers, "example.org. MX 10 cloud.example.org."])
        separate = WITH_NAME.replace('"smtp", ', "") + '[[machines]]\nroles = ["smtp"]\ncount = 1\n'
        self.assertEqual(self.read(separate)["smtp"]["hostname"], "mx.example.org")
        mail = ["mx.example.org. A 192.0.2.6", "example.org. MX 10 mx.example.org."]
        self.assertEqual(self.records, [*balancers, *mail])

    def test_plan_says_what_is_missing_until_it_is_set(self):
        self.read(DESCRIPTION)
        for advice in ("set acme_names", "add the role imap", "set smart_host"):
            self.assertIn(advice, plan_text(self.description, []))
        document = self.read(WITH_NAME + '[settings.smtp]\nsmart_host = "mail.example.net:587"\n')
        self.assertEqual(document["smtp"]["smart_host"], "mail.example.net:587")
        self.assertNotIn("notes", plan_text(self.description, []))

    def test_invalid_names_and_settings_are_refused(self):
        for text, word in (
            (WITH_NAME.replace("Cloud.", "https://cloud."), "acme_names"),
            (WITH_NAME.replace("Cloud.", "*."), "acme_names"),
            (WITH_NAME.replace("Cloud.example.org", "192.0.2.4"), "acme_names"),
            ('mode = "redirect"\n' + WITH_NAME, "proxy"),
            (WITH_NAME + "[settings.postfix]\n", "postfix"),
            (WITH_NAME + "[settings.smtp]\ncolour = 1\n", "colour"),
            (WITH_NAME + "[settings.smtp]\nport = 26\n", "port cannot be changed"),
            (WITH_NAME + '[settings.cluster]\ndomain = "a.org"\n', "top of the file"),
        ):
            with self.assertRaisesRegex(ConfigurationError, word):
                self.read(text)


@second_tier
class ReplacementTests(Ec2TestCase):
    def test_coordinator_of_a_replaced_machine_is_removed_before_it_starts(self):
        self.deployment.launch()
        new, survivor = (self.deployment.cloud.instances()[f"cloud-{n}"].public_ip for n in (1, 2))
        members = [{"id": f"coordinator-{n}", "role": "leader"} for n in (1, 2, 3)]
        self.connection.statuses = [json.dumps(json.loads(healthy()) | {"coordinators": members})]
        addresses = {each.public_ip for each in self.deployment.cloud.instances().values()}
        self.connection.listings = dict.fromkeys(addresses - {new}, "coordinator\nstorage\n")
        self.deployment.deploy(self.wheel, "correct horse")
        steps = [
            (address, command.partition(" --")[0].partition("penncloud ")[2])
            for address, command in self.connection.commands
            if " remove " in command or " install " in command
        ]
        self.assertEqual(
            steps[:2], [(survivor, "coordinator remove coordinator-1"), (new, "install")]
        )
