from __future__ import annotations

import os
import re
import stat
import tomllib
from typing import Any

from attrs import evolve
from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory import configuration
from penncloud.deploy.data_directory.configuration import (
    WORKERS_COMMENT,
    Setting,
    format_toml,
    parse_setting,
    public_url,
    read_topology,
    workers_of,
    write_configuration,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import convert_unused_workers
from penncloud.deploy.data_directory.topology import NEW_CLUSTER, Options, add_server, plan_topology
from penncloud.platform.config import Cluster, Http, Storage, read_file, section
from penncloud.platform.errors import ConfigurationError
from tests.processes.ports import all_free


class ConfigurationTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.layout = Layout.at(self.mktemp())
        self.layout.create()
        self.topology = plan_topology(Options(domain="example.org"), None, all_free)

    def test_files(self) -> None:
        """Each server has a valid file with its id, its port and the coordinators."""
        write_configuration(self.layout, self.topology, [])
        for server in self.topology.servers:
            document = read_file(str(self.layout.configuration(server.id)))
            self.assertEqual(document[server.role]["id"], server.id)
            self.assertEqual(document[server.role]["port"], server.port)
            cluster = section(Cluster, document["cluster"], "")
            self.assertEqual(
                cluster.coordinators, [f"127.0.0.1:{port}" for port in (8600, 8601, 8602)]
            )
            self.assertEqual(cluster.domain, "example.org")
        document = read_file(str(self.layout.configuration("http-2")))
        http = section(Http, document["http"], "")
        self.assertEqual(http.lb_url, "http://localhost:8080/")
        self.assertEqual(http.agent, "127.0.0.1:8500")
        self.assertEqual(http.imap_url, "imap://localhost:8143")
        self.assertEqual(http.submission_url, "submission://localhost:8587")

    def test_joined_machine(self) -> None:
        """It has ids of its own, starts without a coordinator, and keeps both after a restart."""
        empty = evolve(NEW_CLUSTER, number=12, other_coordinators=("192.0.2.1:8600",))
        planned = plan_topology(Options(host="192.0.2.2"), empty, all_free)
        write_configuration(self.layout, planned, [])
        self.assertEqual(
            {path.stem for path in self.layout.etc.iterdir()},
            {f"{role}-1201" for role in ("agent", "http", "imap", "lb", "smtp", "storage")}
            | {"lb_url"},
        )
        self.assertEqual(plan_topology(Options(), read_topology(self.layout), all_free), planned)
        grown, coordinator = add_server(planned, "coordinator", all_free)
        write_configuration(self.layout, grown, [])
        self.assertEqual(coordinator.id, "coordinator-1201")
        self.assertEqual(read_topology(self.layout), grown)
        cluster = configuration.read_cluster(self.layout)
        self.assertEqual(cluster.machine, "machine-12")
        self.assertEqual(cluster.coordinators, ["192.0.2.2:8600", "192.0.2.1:8600"])
        with self.assertRaisesRegex(ConfigurationError, "places them by itself"):
            plan_topology(Options(counts={"coordinator": 3}), grown, all_free)

    def test_setting_replaces_proxy_port(self) -> None:
        write_configuration(self.layout, self.topology, [Setting("imap", "proxy_port", 7000)])
        again = plan_topology(Options(), read_topology(self.layout), all_free)
        self.assertEqual([again.of(role)[0].proxy_port for role in ("smtp", "imap")], [8801, 7000])

    def test_mail_programs_use_tls(self) -> None:
        """Frontends publish the load balancer's port for IMAP over TLS if there is one."""
        write_configuration(self.layout, self.topology, [Setting("lb", "imaps_port", 993)])
        http = read_file(str(self.layout.configuration("http-1")))["http"]
        self.assertEqual(http["imap_url"], "imaps://localhost:993")
        self.assertEqual(http["submission_url"], "submission://localhost:8587")

    def test_invalid_choice(self) -> None:
        with self.assertRaisesRegex(ConfigurationError, "one of: auto, open, invitation, closed"):
            parse_setting("http.sign_up=invite")

    def test_single_with_the_data_of_a_cluster(self) -> None:
        with self.assertRaisesRegex(ConfigurationError, "another directory with --data"):
            plan_topology(Options(single=True), self.topology, all_free)

    def test_internal_servers(self) -> None:
        """Servers that use a loopback address for each other cannot be reached from other machines."""
        options = Options(host="0.0.0.0", advertise="127.0.0.1")
        write_configuration(self.layout, plan_topology(options, None, all_free), [])
        for role, host in (
            *((role, "127.0.0.1") for role in ("coordinator", "storage", "http", "imap")),
            *((role, "0.0.0.0") for role in ("lb", "smtp")),
        ):
            document = read_file(str(self.layout.configuration(f"{role}-1")))
            self.assertEqual(document[role]["host"], host)

    def test_read_topology(self) -> None:
        """The next start finds the topology in the files."""
        self.assertIsNone(read_topology(self.layout))
        write_configuration(self.layout, self.topology, [])
        found = read_topology(self.layout)
        assert found is not None
        self.assertEqual(plan_topology(Options(), found, all_free), self.topology)
        off = plan_topology(Options(tls=False), found, all_free)
        write_configuration(self.layout, off, [])
        self.assertEqual(plan_topology(Options(), read_topology(self.layout), all_free), off)

    def test_restart_keeps_changes(self) -> None:
        """Keys that the administrator has changed are kept, except those that follow from the topology."""
        write_configuration(
            self.layout, self.topology, [Setting("storage", "split_bytes", 1_000_000)]
        )
        path = self.layout.configuration("storage-2")
        text = path.read_text().replace('id = "storage-2"', 'id = "x"\nmemtable_bytes = 4096')
        path.write_text(text)
        write_configuration(self.layout, self.topology, [])
        kept = section(Storage, read_file(str(path))["storage"], "")
        self.assertEqual((kept.id, kept.memtable_bytes), ("storage-2", 4096))
        self.assertEqual(kept.split_bytes, 1_000_000)

    def test_add_server(self) -> None:
        """A new server has the settings of the others of its role."""
        setting = parse_setting("storage.memtable_bytes=100000")
        write_configuration(self.layout, self.topology, [setting])
        more = plan_topology(Options(counts={"storage": 4}), self.topology, all_free)
        write_configuration(self.layout, more, [])
        document = read_file(str(self.layout.configuration("storage-4")))
        self.assertEqual(document["storage"]["memtable_bytes"], 100000)
        self.assertEqual(document["storage"]["id"], "storage-4")

    def test_remove_server(self) -> None:
        """The file of a removed server is deleted, so that it does not come back at the next start."""
        write_configuration(self.layout, self.topology, [])
        fewer = plan_topology(Options(counts={"http": 1}), self.topology, all_free)
        write_configuration(self.layout, fewer, [])
        self.assertFalse(self.layout.configuration("http-2").exists())
        found = read_topology(self.layout)
        assert found is not None
        self.assertEqual(len(found.of("http")), 1)

    def test_configuration_is_private(self) -> None:
        """Other users cannot read the configuration."""
        write_configuration(self.layout, self.topology, [])
        for path in self.layout.etc.iterdir():
            self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o600, path)

    def test_unchanged_files_are_not_written(self) -> None:
        """Comments in a file are kept as long as its values do not change."""
        write_configuration(self.layout, self.topology, [])
        path = self.layout.configuration("lb-1")
        path.write_text(path.read_text() + "# mine\n")
        write_configuration(self.layout, self.topology, [])
        self.assertTrue(path.read_text().endswith("# mine\n"))

    def test_damaged_file(self) -> None:
        """The error names the file and the invalid key."""
        write_configuration(self.layout, self.topology, [])
        path = self.layout.configuration("smtp-1")
        path.write_text('[smtp]\nid = "smtp-1"\nportt = 1\n')
        with self.assertRaises(ConfigurationError) as caught:
            read_topology(self.layout)
        self.assertIn("smtp-1.toml", str(caught.exception))
        self.assertIn("portt", str(caught.exception))

    def test_workers(self) -> None:
        """The default number of workers depends on the machine's cores. Changes are kept."""
        self.patch(os, "sysconf", {"SC_PHYS_PAGES": 2**24, "SC_PAGE_SIZE": 4096}.get)
        for cores, workers in ((2, 0), (3, 0), (4, 2), (16, 2)):
            self.patch(os, "sched_getaffinity", lambda _, cores=cores: set(range(cores)))
            layout = Layout.at(self.mktemp())
            layout.create()
            topology = plan_topology(Options(), None, all_free)
            write_configuration(layout, topology, [])
            found = read_file(str(layout.configuration("http-1")))["http"]["workers"]
            self.assertEqual(found, workers, cores)
            for settings in ([Setting("http", "workers", 7)], []):
                write_configuration(layout, topology, settings)
                found = read_file(str(layout.configuration("http-1")))["http"]["workers"]
                self.assertEqual(found, 7)

    def write_single(self, cores: int, *settings: Setting) -> Layout:
        self.patch(os, "sysconf", {"SC_PHYS_PAGES": 2**24, "SC_PAGE_SIZE": 4096}.get)
        self.patch(os, "sched_getaffinity", lambda _: set(range(cores)))
        layout = Layout.at(self.mktemp())
        layout.create()
        write_configuration(layout, plan_topology(Options(single=True), None, all_free), settings)
        return layout

    def test_workers_of_a_single_process_follow_the_machine(self) -> None:
        layout = self.write_single(2)
        self.assertEqual(workers_of(layout, "http-1"), 0)
        self.patch(os, "sched_getaffinity", lambda _: set(range(8)))
        self.assertEqual(workers_of(layout, "http-1"), 7)
        options = Options(single=False, counts={"http": 2})
        write_configuration(layout, plan_topology(options, read_topology(layout), all_free), [])
        self.assertEqual([workers_of(layout, each) for each in ("http-1", "http-2")], [2, 2])
        options = Options(single=True, counts={"http": 1})
        write_configuration(layout, plan_topology(options, read_topology(layout), all_free), [])
        self.assertEqual(workers_of(layout, "http-1"), 7)
        with_database = self.write_single(8, Setting("store", "url", "postgresql://db/cloud"))
        self.assertEqual(workers_of(with_database, "http-1"), 0)

    def test_unused_workers_of_an_earlier_release_are_no_choice(self) -> None:
        for cores, saved, workers in ((2, 2, 0), (8, 2, 7), (8, 0, 0), (8, 3, 3), (2, 16, 0)):
            layout = self.write_single(cores, Setting("http", "workers", saved))
            path = layout.configuration("http-1")
            path.write_text(path.read_text().replace(WORKERS_COMMENT, ""))
            convert_unused_workers(layout, 4 << 30)
            self.assertEqual(workers_of(layout, "http-1"), workers)
            path.write_text(re.sub(r"(?m)^workers = .*", "workers = 2", path.read_text()))
            convert_unused_workers(layout, 4 << 30)
            self.assertEqual(workers_of(layout, "http-1"), 2)

    def test_invalid_numbers_of_workers(self) -> None:
        for text, reason in (
            *((each, 'a whole number, or "auto"') for each in ("", "2.5", "AUTO", "off", "true")),
            ("100", "from 0 to 64, or auto"),
        ):
            error = self.assertRaises(ConfigurationError, parse_setting, f"http.workers={text}")
            self.assertIn(reason, str(error))

    def test_settings(self) -> None:
        """`--set` accepts values of all types without quotes."""
        self.assertEqual(parse_setting("smtp.relay_port=2525"), Setting("smtp", "relay_port", 2525))
        self.assertEqual(parse_setting("http.session_hours=0.5").value, 0.5)
        self.assertEqual(parse_setting("http.workers=3").value, 3)
        self.assertEqual(parse_setting("http.workers=auto").value, "auto")
        self.assertEqual(parse_setting("smtp.resolver=127.0.0.1:53").value, "127.0.0.1:53")
        self.assertEqual(parse_setting("cluster.replication=async").value, "async")
        self.assertEqual(parse_setting("http.host_names=a.org, b.org").value, ["a.org", "b.org"])
        self.assertEqual(parse_setting('http.host_names=["a.org"]').value, ["a.org"])
        self.assertEqual(parse_setting("cluster.domain=12345678").value, "12345678")

    def test_smtp_standby(self) -> None:
        """Frontends on standby have a copy of the mail server's settings."""

        def smtp_of_http(*settings: str) -> Any:
            write_configuration(
                self.layout, self.topology, [parse_setting(text) for text in settings]
            )
            return read_file(str(self.layout.configuration("http-2"))).get("smtp")

        def smtp() -> Any:
            return read_file(str(self.layout.configuration("smtp-1")))["smtp"]

        self.assertIsNone(smtp_of_http("smtp.relay_port=26"))
        self.assertEqual(smtp_of_http("http.smtp_standby=true"), smtp())
        self.assertEqual(smtp_of_http("smtp.relay_port=27"), smtp())
        self.assertEqual(smtp()["relay_port"], 27)
        self.assertIsNone(smtp_of_http("http.smtp_standby=false"))

    def test_invalid_settings(self) -> None:
        """Unknown keys, invalid values and keys that follow from the topology are errors."""
        for text in (
            *("x", "smtp.relay_port", "nobody.x=1", "smtp.nothing=1", "smtp.relay_port=x"),
            *('cluster.store={"url":"x"}', "store.url=postgresql://[::1"),
        ):
            with self.assertRaises(ConfigurationError, msg=text) as caught:
                parse_setting(text)
            self.assertIn(text, str(caught.exception))
        with self.assertRaises(ConfigurationError):
            write_configuration(self.layout, self.topology, [parse_setting("http.port=99")])

    def test_a_refused_setting_saves_none_of_the_others(self) -> None:
        settings = [parse_setting("smtp.max_recipients=7"), parse_setting("http.port=99")]
        with self.assertRaises(ConfigurationError):
            write_configuration(self.layout, self.topology, settings)
        self.assertEqual(list(self.layout.etc.iterdir()), [])

    def test_secrets_are_not_allowed(self) -> None:
        """The error suggests the alternative and does not repeat the secret."""
        for text, alternative in (
            ("http.admin_password=correct horse", "--admin-password-stdin"),
            ("http.admin_password =correct horse", "--admin-password-stdin"),
            ("store.url=postgresql://me:correct horse@h/db", "~/.pgpass"),
            ("store.url=postgresql://h/db?password=correct horse", "~/.pgpass"),
        ):
            with self.assertRaises(ConfigurationError) as caught:
                parse_setting(text)
            self.assertIn(alternative, str(caught.exception))
            self.assertNotIn("correct horse", str(caught.exception))

    def test_public_url(self) -> None:
        self.assertEqual(public_url(self.layout, self.topology), "http://localhost:8080/")
        public = plan_topology(
            Options(host="0.0.0.0", advertise="cloud.example.org"), None, all_free
        )
        self.assertEqual(public_url(self.layout, public), "https://cloud.example.org:8080/")
        names = Setting("cluster", "acme_names", ["cloud.example.org"])
        self.assertEqual(
            public_url(self.layout, self.topology, [names]), "https://cloud.example.org:8080/"
        )


class TomlTests(SynchronousTestCase):
    @given(
        st.dictionaries(
            st.from_regex(r"[a-z][a-z0-9_]{0,8}", fullmatch=True),
            st.one_of(
                st.text(alphabet=st.characters(exclude_categories=["Cs"])),
                st.integers(-(2**63), 2**63 - 1),
                st.floats(allow_nan=False, allow_infinity=False),
                st.booleans(),
                st.lists(st.text(alphabet=st.characters(exclude_categories=["Cs"])), max_size=3),
            ),
        )
    )
    def test_read_back(self, values: dict[str, object]) -> None:
        """`tomllib` reads the same values, whatever characters they have. Each key has one line."""
        text = format_toml({"section": values}, []).decode().lstrip()
        self.assertEqual(tomllib.loads(text), {"section": values})
        self.assertEqual(text.count("\n"), 1 + len(values))
