"""Configuration files and server options of earlier releases: their refusal, and their conversion."""

import contextlib
import io
import os
from ipaddress import ip_address, ip_network
from pathlib import Path

import tomli_w
from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli import _main
from penncloud.deploy.data_directory.cloud_configuration import CloudConfiguration
from penncloud.deploy.data_directory.configuration import WORKERS_COMMENT, write_configuration
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import plan_conversion
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.deploy.data_directory.topology import Options, plan_topology
from penncloud.deploy.machines.directory_lock import lock_directory
from penncloud.platform.config import read_file, read_sections
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.legacy import OLD_KEYS
from penncloud.taps._options import role_options
from tests.harness.memory_connector import ending_with
from tests.processes.ports import all_free

TEXT = '# Büro\n[http]\n# für alle\nadmin_password = "Grüße aus München"\n'


class Case(SynchronousTestCase):
    def setUp(self):
        self.stderr = self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        self.path = Path(self.mktemp()).absolute()

    def write(self, **sections):
        self.path.write_text(tomli_w.dumps(sections))


class RefusalTests(Case):
    def test_each_old_key_in_a_file_is_refused_with_its_replacement(self):
        for old, new in OLD_KEYS.items():
            name, key = old.split(".")
            self.write(**{name: {key: ""}})
            error = self.assertRaises(ConfigurationError, read_file, str(self.path))
            self.assertRegex(str(error), f"{old} no longer exists: (use {new} instead|remove it)")

    def test_commands_name_the_replacement(self):
        for command in ("up", "settings"):
            words = [command, "--set=smtp.max_message_bytes=1", f"--data={self.path}"]
            self.assertEqual(_main.run(words, ending_with(0)), 2)
        self.assertEqual(self.stderr.getvalue().count("use cluster.max_message_bytes"), 2)

    def test_servers_explain_old_and_wrong_options(self):
        for role, option, expected in (
            ("smtp", "--standby=true", "use http.smtp_standby"),
            ("lb", "--cluster-secret-file=secret", "use cluster.tls_dir"),
            ("http", "--admin-password=sesame", "set admin_password in the file"),
            ("smtp", "--hostname=“a”", "curly quote"),
        ):
            arguments = ["--id=a", "--cluster-coordinators=127.0.0.1:1", option]
            self.assertRaises(SystemExit, role_options(role)().parseOptions, arguments)
            self.assertIn(expected, self.stderr.getvalue())
        self.assertNotIn("sesame", self.stderr.getvalue())

    def test_a_restore_leaves_out_the_values_that_servers_refuse(self):
        good = {"cluster.quota_gb": 2, "later.key": -1}
        setup = SavedSetup(CloudConfiguration(good | {"http.drain_s": -1}))
        self.assertEqual(list(setup.wrong_values()), ["http.drain_s"])
        self.assertEqual(setup.without_wrong_values().cloud.values, good)


class ManualFileTests(Case):
    def convert(self, **sections):
        if sections:
            self.write(**sections)
        conversion = plan_conversion(self.path)
        conversion.check()
        conversion.apply()
        return read_file(str(self.path))

    def problem(self, **sections):
        return str(self.assertRaises(ConfigurationError, self.convert, **sections))

    def files(self):
        return {each.name: each.read_bytes() for each in self.path.parent.iterdir()}

    def test_a_key_moves_to_its_replacement(self):
        self.assertEqual(
            self.convert(smtp={"max_message_bytes": 1000, "standby": True}),
            {"smtp": {}, "cluster": {"max_message_bytes": 1000}, "http": {"smtp_standby": True}},
        )
        document = self.convert(http={"mail_config": str(self.path)}, smtp={"standby": False})
        self.assertEqual(document["http"], {"smtp_standby": True})
        self.assertEqual(self.convert(http={"mail_config": ""})["http"], {"smtp_standby": False})

    def test_a_wrong_value_with_a_clear_meaning_is_corrected(self):
        wrong = {"other_domains": ["c.test", "a.test, b.test"], "acme_email": "“a@b.test”\xa0"}
        meant = {"other_domains": ["c.test", "a.test", "b.test"], "acme_email": "a@b.test"}
        self.assertEqual(self.convert(cluster=wrong), {"cluster": meant})
        self.assertIn("not one domain", self.problem(cluster={"domain": "a.test, b.test"}))

    def test_a_key_without_effect_is_removed(self):
        document = self.convert(
            cluster={"secret_file": "secret", "tls_dir": "tls"},
            http={"cookie_domain": "example.org"},
            storage={"aside_bytes": 1, "damaged_files_bytes": 1},
        )
        self.assertEqual(document, {"cluster": {"tls_dir": "tls"}, "http": {}, "storage": {}})

    def test_the_new_key_wins(self):
        new = {"cluster": {"max_message_bytes": 2000}, "lb": {"trusted_proxies": []}}
        document = self.convert(
            smtp={"max_message_bytes": 1000}, http={"trusted_proxies": ["192.0.2.1"]}, **new
        )
        self.assertEqual(document, new | {"smtp": {}, "http": {}})

    def test_trusted_proxies_lose_the_addresses_of_our_balancers(self):
        proxies = ["127.0.0.1", "0::1", "10.0.0.1", "10.0.0.2", "10.0.0.3", "192.0.2.0/24"]
        document = self.convert(
            http={"trusted_proxies": proxies, "lb_url": "http://10.0.0.3:8080/"},
            lb={"host": "10.0.0.1", "advertise": "10.0.0.2"},
        )
        self.assertEqual(document["lb"]["trusted_proxies"], ["192.0.2.0/24"])

    @settings(max_examples=15, derandomize=True, deadline=None, database=None)
    @given(st.integers(0, 255), st.integers(0, 255), st.integers(0, 24))
    def test_a_network_loses_only_the_address_of_our_balancer(self, own, other, prefix):
        http = {"trusted_proxies": [f"10.0.0.0/{prefix}"]}
        networks = self.convert(http=http, lb={"host": f"10.0.0.{own}"})["lb"]["trusted_proxies"]
        for last in (own, other):
            is_trusted = any(ip_address(f"10.0.0.{last}") in ip_network(one) for one in networks)
            self.assertEqual(is_trusted, last != own)

    def test_what_cannot_be_converted_is_explained_and_left_alone(self):
        for name, key, value, expected in (
            ("cluster", "secret_file", "secret", "set tls_dir"),
            ("http", "mail_config", "other.toml", "copy the section [smtp] of other.toml"),
            ("smtp", "standby", "no", "standby"),
            ("smtp", "max_message_bytes", "much", "max_message_bytes"),
            ("http", "trusted_proxies", ["proxy"], "trusted_proxies"),
        ):
            self.assertIn(expected, self.problem(**{name: {key: value}}))
            self.assertEqual(
                self.files(), {self.path.name: tomli_w.dumps({name: {key: value}}).encode()}
            )

    def test_other_encodings_become_utf_8_with_their_comments(self):
        for codec in ("cp1252", "utf-16", "utf-16-le", "utf-16-be", "utf-32"):
            self.path.write_bytes(TEXT.replace("\n", "\r\n").encode(codec))
            self.convert()
            self.assertEqual(self.path.read_bytes(), TEXT.encode(), codec)
        self.path.write_bytes("# пароль администратора\n[http]".encode("cp1251"))
        self.convert()
        self.assertIn("пароль", self.path.read_text())

    def test_a_guess_never_changes_a_value(self):
        for content in (
            '[http]\nadmin_password = "пароль администратора"'.encode("cp1251"),
            "# Büro für Bürger\n".encode("cp1252") + '[http]\nadmin_password = "süß"'.encode(),
        ):
            self.path.write_bytes(content)
            self.assertIn("save it as UTF-8", self.problem())

    def test_a_current_file_is_not_touched(self):
        self.path.write_bytes(TEXT.replace("\n", "\r\n").encode("utf-8-sig"))
        before = self.files()
        self.convert()
        self.assertEqual(self.files(), before)

    def test_each_original_is_kept_and_the_same_users_can_read_the_files(self):
        owner = (os.getuid(), os.getgid()) if os.getuid() else (0, 4321)
        originals = set()
        for size in (1000, 2000):
            self.write(smtp={"max_message_bytes": size})
            originals.add(self.path.read_bytes())
            self.path.chmod(0o640)
            os.chown(self.path, *owner)
            self.convert()
        self.assertLess(originals, set(self.files().values()))
        statuses = [each.stat() for each in self.path.parent.iterdir()]
        self.assertEqual(
            {(x.st_mode & 0o777, x.st_uid, x.st_gid) for x in statuses}, {(0o640, *owner)}
        )

    def test_a_link_stays_a_link(self):
        self.path.symlink_to("target.toml")
        self.convert(smtp={"standby": True})
        self.assertTrue(self.path.is_symlink())


class DataDirectoryTests(Case):
    def create(self, tls=True, **old_keys):
        """Write the files of a cloud, with old keys in the files of their sections."""
        self.layout = Layout.at(self.mktemp())
        self.layout.create()
        write_configuration(self.layout, plan_topology(Options(tls=tls), None, all_free), [])
        for path in self.layout.etc.glob("*.toml"):
            document = read_sections(path)
            sections = {name: keys | old_keys.get(name, {}) for name, keys in document.items()}
            path.write_text(tomli_w.dumps(sections))

    def up(self, code=0):
        """Run the command until it would start the servers."""
        self.assertEqual(_main.run(["up", f"--data={self.layout.root}"], ending_with(0)), code)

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
        for path in self.layout.etc.glob("*.toml"):
            read_file(str(path))
        self.assertEqual(plan_conversion(self.layout).changes, [])

    def test_up_does_not_convert_the_files_of_a_running_cloud(self):
        self.create(smtp={"standby": True})
        self.addCleanup(lock_directory(self.layout).release)
        self.up(code=2)
        self.assertEqual(self.values("smtp", "standby"), {"True"})

    def test_an_interrupted_conversion_loses_no_value(self):
        replace = os.replace
        for writes in (0, 12, 15, 23, 30):
            self.create(smtp={"max_message_bytes": 1000})
            left = iter(range(writes))

            def write(*arguments, left=left):
                next(left)
                replace(*arguments)

            patch = self.patch(os, "replace", write)
            self.assertRaises(StopIteration, plan_conversion(self.layout).apply)
            patch.restore()
            self.up()
            self.assertEqual(self.values("cluster", "max_message_bytes"), {"1000"}, writes)

    def test_a_cloud_without_tls_warns_that_its_generated_secret_is_not_used(self):
        self.create(tls=False, cluster={"secret_file": "secret"})
        self.up()
        self.assertIn("--tls on", self.stderr.getvalue())

    def test_the_mark_of_converted_workers_stays(self):
        self.create(http={"cookie_domain": ""})
        path = self.layout.first_configuration("http")
        path.write_text(f"{WORKERS_COMMENT}\n{path.read_text()}")
        self.up()
        self.assertIn(WORKERS_COMMENT, path.read_text())
