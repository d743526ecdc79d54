"""Configuration keys and server options of earlier releases."""

import os
from ipaddress import ip_address, ip_network

import tomli_w
from hypothesis import given, settings
from hypothesis import strategies as st

from penncloud.deploy.data_directory.configuration import (
    current_value,
    parse_setting,
    write_configuration,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import remove_obsolete_keys
from penncloud.deploy.data_directory.topology import Options, plan_topology
from penncloud.platform.config import current_sections, read_file, read_sections
from penncloud.platform.errors import ConfigurationError
from penncloud.taps._options import role_options
from tests.compatibility.warning_case import WarningCase
from tests.processes.ports import all_free


class FileTests(WarningCase):
    def read(self, **sections):
        return read_file(self.file(**sections))

    def test_a_key_sets_its_successor(self):
        self.assertEqual(
            self.read(smtp={"max_message_bytes": 1000, "standby": True}),
            {"smtp": {}, "cluster": {"max_message_bytes": 1000}, "http": {"smtp_standby": True}},
        )
        document = self.read(http={"mail_config": "a.toml"}, smtp={"standby": False})
        self.assertEqual(document["http"], {"smtp_standby": True})
        self.assertEqual(self.read(http={"mail_config": ""})["http"], {"smtp_standby": False})

    def test_a_key_without_successor_is_ignored_with_one_warning(self):
        for name, key, value in (
            ("http", "cookie_domain", "example.org"),
            ("storage", "aside_bytes", 1),
            ("storage", "damaged_files_bytes", 1),
        ):
            path = self.file(**{name: {key: value}})
            self.assertEqual([read_file(path), read_file(path)], [{name: {}}] * 2)
            self.assertEqual(self.stderr.getvalue().count(f"[{name}]: {key} is ignored"), 1)

    def test_the_new_key_wins(self):
        new = {
            "cluster": {"max_message_bytes": 2000},
            "http": {"smtp_standby": False},
            "lb": {"trusted_proxies": []},
        }
        document = self.read(
            smtp={"max_message_bytes": 1000, "standby": True},
            **new | {"http": {"smtp_standby": False, "trusted_proxies": ["192.0.2.1"]}},
        )
        self.assertEqual(document, new | {"smtp": {}})
        self.assertWarned("max_message_bytes is ignored, because max_message_bytes in [cluster]")

    def test_a_secret_file_needs_tls(self):
        error = self.assertRaises(ConfigurationError, self.read, cluster={"secret_file": "secret"})
        self.assertIn("set tls_dir", str(error))
        self.assertEqual(self.read(cluster={"secret_file": ""}), {"cluster": {}})
        document = self.read(cluster={"secret_file": "secret", "tls_dir": "tls"})
        self.assertEqual(document, {"cluster": {"tls_dir": "tls"}})
        self.assertWarned("secret_file is ignored")

    def test_trusted_proxies_lose_the_addresses_of_our_balancers(self):
        proxies = ["127.0.0.1", "0::1", "10.0.0.1", "10.0.0.2", "10.0.0.3", "192.0.2.0/24"]
        document = self.read(
            http={"trusted_proxies": proxies, "lb_url": "http://10.0.0.3:8080/"},
            lb={"host": "10.0.0.1", "advertise": "10.0.0.2"},
        )
        self.assertEqual(document["lb"]["trusted_proxies"], ["192.0.2.0/24"])
        self.assertWarned("believe the client addresses that 192.0.2.0/24 report")

    @settings(max_examples=30, derandomize=True, deadline=None, database=None)
    @given(st.integers(0, 255), st.integers(0, 255), st.integers(0, 24))
    def test_a_network_loses_only_the_address_of_our_balancer(self, own, other, prefix):
        document = {
            "http": {"trusted_proxies": [f"10.0.0.0/{prefix}"]},
            "lb": {"host": f"10.0.0.{own}"},
        }
        networks = current_sections(document, "")["lb"]["trusted_proxies"]
        for last in (own, other):
            is_trusted = any(ip_address(f"10.0.0.{last}") in ip_network(one) for one in networks)
            self.assertEqual(is_trusted, last != own)

    def test_a_wrong_value_is_refused_with_its_key(self):
        for name, key, value in (
            ("smtp", "standby", "no"),
            ("smtp", "max_message_bytes", "much"),
            ("http", "trusted_proxies", "10.0.0.1"),
            ("http", "trusted_proxies", ["proxy"]),
        ):
            error = self.assertRaises(ConfigurationError, self.read, **{name: {key: value}})
            self.assertIn(key, str(error))


class ServerOptionTests(WarningCase):
    def parse(self, role, *arguments):
        options = role_options(role)()
        options.parseOptions(["--id=a", "--cluster-coordinators=127.0.0.1:1", *arguments])
        return options

    def test_options_set_their_successors(self):
        options = self.parse("smtp", "--max-message-bytes=1000", "--standby=true")
        self.assertEqual(options.cluster.max_message_bytes, 1000)
        self.assertTrue(options.other_section("http").smtp_standby)
        options = self.parse("smtp", "--cluster-max-message-bytes=2000", "--max-message-bytes=1000")
        self.assertEqual(options.cluster.max_message_bytes, 2000)

    def test_a_frontend_takes_its_mail_server_from_mail_config(self):
        mail = self.file(smtp={"port": 2525, "standby": True, "max_message_bytes": 1000})
        own = self.file(http={"mail_config": mail}, smtp={"port": 25})
        for argument in (f"--mail-config={mail}", f"--config={own}"):
            options = self.parse("http", argument)
            self.assertTrue(options.role.smtp_standby)
            self.assertEqual(options.other_section("smtp").port, 2525)
            self.assertEqual(options.cluster.max_message_bytes, 1000)
        self.assertEqual(self.parse("smtp", f"--config={own}").role.port, 25)

    def test_options_without_effect_warn(self):
        self.parse("storage", "--aside-bytes=1", "--damaged-files-bytes=1")
        self.parse("http", "--cookie-domain=example.org", "--trusted-proxies=192.0.2.1,192.0.2.2")
        for text in ("aside_bytes", "damaged_files_bytes", "cookie_domain", "belongs in [lb]"):
            self.assertWarned(text)

    def test_a_password_on_the_command_line_works_with_a_warning(self):
        self.assertEqual(
            self.parse("http", "--admin-password=sesame").role.admin_password, "sesame"
        )
        self.assertWarned("other users can read the command line")
        self.assertNotIn("sesame", self.stderr.getvalue())

    def test_a_secret_file_needs_tls_from_the_file_or_an_option(self):
        path = self.file(cluster={"secret_file": "secret"})
        for role in ("coordinator", "storage", "http", "smtp", "lb"):
            for argument in ("--cluster-secret-file=secret", f"--config={path}"):
                self.assertRaises(SystemExit, self.parse, role, argument)
                options = self.parse(role, argument, "--cluster-tls-dir=tls")
                self.assertEqual(options.cluster.tls_dir, "tls")

    def test_a_doubtful_value_warns(self):
        self.assertEqual(self.parse("smtp", "--hostname=“a”").role.hostname, "“a”")
        self.assertWarned("curly quote")


class LocalClusterTests(WarningCase):
    def create(self, tls=True, **old_keys):
        """Write the files of a cloud, with old keys in the files of their sections."""
        self.layout = Layout.at(self.mktemp())
        self.layout.create()
        self.topology = plan_topology(Options(tls=tls), None, all_free)
        write_configuration(self.layout, self.topology, [])
        for path in self.layout.etc.glob("*.toml"):
            document = read_sections(path)
            path.write_text(
                tomli_w.dumps(
                    {name: keys | old_keys.get(name, {}) for name, keys in document.items()}
                )
            )

    def up(self, *texts):
        remove_obsolete_keys(self.layout)
        write_configuration(self.layout, self.topology, [parse_setting(text) for text in texts])

    def values(self, name, key):
        """Return the values of a key in all files that have its section."""
        documents = [read_sections(path) for path in self.layout.etc.glob("*.toml")]
        return {str(document[name].get(key)) for document in documents if name in document}

    def test_up_carries_old_keys_over_to_the_files_that_need_them(self):
        self.create(
            cluster={"secret_file": "secret"},
            smtp={"max_message_bytes": 1000, "standby": True},
            http={"trusted_proxies": ["127.0.0.1", "::1", "192.0.2.1"]},
        )
        self.up()
        self.assertEqual(self.values("cluster", "max_message_bytes"), {"1000"})
        self.assertEqual(self.values("lb", "trusted_proxies"), {"['192.0.2.1']"})
        self.assertEqual(self.values("http", "smtp_standby"), {"True"})
        for name, key in (("smtp", "max_message_bytes"), ("http", "trusted_proxies")):
            self.assertEqual(self.values(name, key), {"None"})

    def test_an_interrupted_conversion_loses_no_value(self):
        replace = os.replace
        for writes in (0, 3, 11, 13, 21):
            self.create(smtp={"max_message_bytes": 1000})
            left = iter(range(writes))

            def write(*arguments, left=left):
                next(left)
                replace(*arguments)

            patch = self.patch(os, "replace", write)
            self.assertRaises(StopIteration, remove_obsolete_keys, self.layout)
            patch.restore()
            self.up()
            self.assertEqual(self.values("cluster", "max_message_bytes"), {"1000"}, writes)

    def test_the_new_key_wins(self):
        self.create(smtp={"max_message_bytes": 1000}, cluster={"max_message_bytes": 2000})
        self.up()
        self.assertEqual(self.values("cluster", "max_message_bytes"), {"2000"})

    def test_a_cloud_without_tls_warns_that_its_generated_secret_is_not_used(self):
        self.create(tls=False, cluster={"secret_file": "secret"})
        self.assertEqual(current_value(self.layout, [], "cluster", "domain"), "penncloud")
        self.up()
        self.assertWarned("--tls on")
        self.assertRaises(ConfigurationError, self.up, "cluster.secret_file=secret")

    def test_set_takes_old_keys(self):
        self.create(cluster={"max_message_bytes": 2000})
        self.up(
            "smtp.max_message_bytes=1000",
            "http.trusted_proxies=127.0.0.1,192.0.2.1",
            "storage.aside_bytes=1",
        )
        self.assertEqual(self.values("cluster", "max_message_bytes"), {"1000"})
        self.assertEqual(self.values("lb", "trusted_proxies"), {"['192.0.2.1']"})
        self.assertWarned("aside_bytes is ignored")
        self.up("cluster.max_message_bytes=3000", "smtp.max_message_bytes=1000")
        self.assertEqual(self.values("cluster", "max_message_bytes"), {"3000"})
