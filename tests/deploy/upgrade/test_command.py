"""The forms of `penncloud upgrade` that restart nothing, on a cloud in memory."""

import os
from contextlib import redirect_stderr, redirect_stdout
from io import StringIO
from pathlib import Path
from unittest import mock

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import parser, run
from penncloud.cli.running.legacy import refusal_of_upgrade
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform import container
from penncloud.platform.releases import BUILD_FILE
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.applications.clients import Clients
from penncloud.services.applications.settings import ClientSettings
from penncloud.services.backups.plan.state import Made
from penncloud.services.base.blobs import BlobRef
from penncloud.services.base.migrations import DataVersion
from penncloud.services.cloud import Cloud
from penncloud.services.files.tree.cells import VERSIONS
from penncloud.services.files.tree.entries import FileVersion
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.ldap.rows import LDAP_ROW, SETUP
from penncloud.services.ldap.settings import Settings, Setup
from penncloud.services.mail.lists.rows import LIST_ROWS, SUBSCRIBERS, Subscriber
from tests.deploy.upgrade.wheels import make_wheel, write
from tests.harness.memory_connector import MemoryConnector
from tests.store.coordinator.views import THREE, view


class CommandTests(SynchronousTestCase):
    def setUp(self):
        self.data = Path(self.mktemp()).absolute()
        self.connector = connector = MemoryConnector()
        self.table = connector.table
        self.cloud = Cloud(self.table, connector.environment, connector.cluster)

    def start(self, servers=DATA_VERSION, data=COMPATIBILITY_FLOOR, machines=(1,)):
        cloud = view(machines, machines, machines)
        nodes = [replace(node, data_version=servers) for node in cloud.nodes]
        self.connector.directory.current = replace(cloud, nodes=nodes)
        for node in nodes:
            if node.id.endswith("-1"):
                write(self.data / f"etc/{node.id}.toml", "")
        self.successResultOf(self.cloud.migrations.advance(DataVersion(data, data, data)))

    def upgrade(self, *words, code=0):
        with redirect_stdout(StringIO()) as output, redirect_stderr(output):
            found = run(["upgrade", *words, "--data", str(self.data)], self.connector)
        self.assertEqual(found, code, output.getvalue())
        return output.getvalue()

    def test_wrong_combinations_are_refused(self):
        self.start()
        for words in (
            [],
            ["--finalize", "."],
            ["--finalize", "--rollback"],
            ["--dry-run", "--yes"],
        ):
            self.upgrade(*words, code=2)

    def test_only_the_first_real_finalization_has_an_effect(self):
        self.start()
        self.assertIn("Nothing was changed", self.upgrade("--finalize", "--dry-run"))
        self.assertIn("is final", self.upgrade("--finalize"))
        self.assertIn("already final", self.upgrade("--finalize"))

    def test_finalizing_names_the_older_servers(self):
        self.start(servers=COMPATIBILITY_FLOOR)
        self.assertIn("http-1", self.upgrade("--finalize", code=1))
        self.assertIn("http-1", self.upgrade("--finalize", "--dry-run", code=1))

    def test_a_dry_run_lists_the_backup_the_machines_and_the_finalization(self):
        self.start(servers=COMPATIBILITY_FLOOR, machines=THREE)
        steps = "(?s)no backup.*On machine-1.*On machine-2.*On machine-3.*after a week"
        self.assertRegex(self.upgrade("--dry-run"), steps)

    def test_a_new_cloud_has_no_steps(self):
        self.start(data=DATA_VERSION)
        self.assertIn("no steps", self.upgrade("--dry-run"))

    def test_the_steps_of_the_release_are_listed_until_the_finalization(self):
        self.start(servers=COMPATIBILITY_FLOOR)
        self.assertIn("trusted_networks", self.upgrade("--dry-run"))
        self.start(servers=COMPATIBILITY_FLOOR, data=DATA_VERSION)
        self.assertNotIn("trusted_networks", self.upgrade("--dry-run"))

    def test_an_upgraded_cloud_still_gets_the_steps_that_it_may_have_skipped(self):
        self.start()
        self.assertRegex(self.upgrade("--dry-run"), "(?s)All machines run.*CHANGELOG.*https://")

    def test_only_a_cloud_that_others_can_reach_gets_the_steps_about_access(self):
        self.start(servers=COMPATIBILITY_FLOOR)
        for host, is_listed in (("127.0.0.1", False), ("192.0.2.1", True)):
            write(self.data / "etc/agent-1.toml", f'[agent]\nhost = "{host}"')
            output = self.upgrade("--dry-run")
            for word in ("https://", "user passwd", "trusted_networks", "--sign-up open"):
                self.assertEqual(word in output, is_listed, word)

    def test_the_steps_about_a_feature_are_listed_if_it_has_data(self):
        self.start(servers=COMPATIBILITY_FLOOR)
        self.successResultOf(self.cloud.groups.create("choir"))
        for words, store in (
            ("app passwords", self.connect_directory),
            ("--provider-users", self.add_application),
            ("opted out", self.add_subscriber),
            ("old file versions", self.add_version),
        ):
            self.assertNotIn(words, self.upgrade("--dry-run"))
            self.successResultOf(store())
            self.assertIn(words, self.upgrade("--dry-run"))

    def connect_directory(self):
        return LDAP_ROW.open(self.table).put(SETUP, Setup(Settings("ldaps://dc.test")))

    def add_application(self):
        settings = ClientSettings("Wiki", ("https://wiki.test/back",))
        return Clients(self.cloud).add("admin", settings, ["choir"])

    def add_subscriber(self):
        row, address = LIST_ROWS.open(self.table, "choir"), "kim@example.com"
        return row.put(SUBSCRIBERS[address], Subscriber(address))

    def add_version(self):
        row = FILE_ROWS.open(self.table, "choir")
        return row.put(VERSIONS["file", 1], FileVersion(0, 0, 0, BlobRef("blob", 0, 1)))

    def test_a_dry_run_begins_with_the_finalization_of_the_last_upgrade(self):
        self.start(servers=COMPATIBILITY_FLOOR, data=COMPATIBILITY_FLOOR - 1)
        self.assertRegex(self.upgrade("--dry-run"), "(?s)1. Finalize the last.*keeps all data")

    def test_a_dry_run_tells_the_way_from_an_older_release(self):
        self.start(servers=10, data=10)
        self.assertIn("stop all machines, install", self.upgrade("--dry-run", code=1))

    def test_an_old_command_is_refused_only_below_the_floor(self):
        parent, new = self.data / "process", self.data / "releases/0.8+00000000"
        write(parent / "cmdline", "python\0penncloud\0upgrade\0new.whl\0--data\0.\0")
        (parent / "cwd").symlink_to(self.data)
        top = parser("upgrade")
        top.set_defaults(connector=self.connector)
        for servers, machines, is_refused in (
            (COMPATIBILITY_FLOOR, THREE, False),
            (10, [1], True),
            (10, THREE, True),
        ):
            self.start(servers, 10, machines)
            self.assertEqual(bool(refusal_of_upgrade(top, new, parent)), is_refused)
        write(new / BUILD_FILE, "00000000")
        self.assertEqual(refusal_of_upgrade(top, new, parent), "")

    def test_an_old_command_is_refused_if_a_file_needs_an_editor(self):
        parent, new = self.data / "process", self.data / "releases/0.9+00000000"
        write(parent / "cmdline", "penncloud\0upgrade\0new.whl\0--data\0.\0")
        (parent / "cwd").symlink_to(self.data)
        top = parser("upgrade")
        top.set_defaults(connector=self.connector)
        self.start(servers=COMPATIBILITY_FLOOR)
        write(self.data / "etc/smtp-1.toml", "[smtp]\nstandby = true")
        self.assertEqual(refusal_of_upgrade(top, new, parent), "")
        write(self.data / "etc/smtp-1.toml", "[smtp]\nmax_message_bytes = -1")
        self.assertIn("must not be negative", refusal_of_upgrade(top, new, parent))

    def test_a_dry_run_shows_the_conversion_of_a_file_and_still_connects(self):
        self.start(servers=COMPATIBILITY_FLOOR)
        path = self.data / "penncloud.toml"
        content = '[http]\nid = "http-1"\n[smtp]\nstandby = true'.encode("utf-16")
        path.write_bytes(content)
        with redirect_stdout(StringIO()) as output:
            self.connector.call("upgrade", "--dry-run", "--config", str(path))
        steps = "(?s)to UTF-8.*smtp.standby with http.smtp_standby = true.*On machine-1"
        self.assertRegex(output.getvalue(), steps)
        self.assertEqual(path.read_bytes(), content)

    def test_an_upgrade_converts_old_files_only_if_the_running_release_can_read_the_result(self):
        path = self.data / "etc/smtp-1.toml"
        for servers, is_converted in ((10, False), (COMPATIBILITY_FLOOR, True)):
            self.start(servers=servers, data=servers)
            write(path, "[smtp]\nstandby = true")
            wheel = make_wheel(self.data / "new.whl", "9")
            # Nothing runs this machine, so the command ends after the conversion.
            self.upgrade(str(wheel), code=3 if is_converted else 1)
            self.assertEqual("standby" not in path.read_text(), is_converted)

    def test_a_container_postpones_the_finalization_unless_it_is_too_late(self):
        self.start()
        with mock.patch.dict(os.environ, {container.VARIABLE: "cloud"}):
            self.upgrade("--rollback", "--dry-run")
            self.assertIsNone(self.successResultOf(self.cloud.migrations.deadline()))
            self.assertIn("on the host", self.upgrade("--rollback"))
            self.assertIsNotNone(self.successResultOf(self.cloud.migrations.deadline()))
            self.upgrade("--finalize")
            self.assertIn("No backup", self.upgrade("--rollback", "--yes", code=1))

    def test_a_rollback_says_where_it_has_looked_for_a_backup(self):
        self.start(data=DATA_VERSION)
        write(self.data / "later/unrelated.txt")
        made = Made("monday", 0, str(self.data / "later"), 1, 1)
        self.successResultOf(self.cloud.backup_plans.record_backup(made))
        with mock.patch.dict(os.environ, {container.VARIABLE: "cloud"}):
            output = self.upgrade("--rollback", "--yes", code=1)
        self.assertIn(f"Searched {self.data / 'later'}. To search another", output)

    def test_a_stopped_cloud_is_to_be_started_in_the_background(self):
        self.start()
        write(Layout(self.data).lock, "4194305")  # above the largest possible pid
        self.table.refuse(["get", "scan", "get_many"])
        output = self.upgrade("--finalize", code=3)
        self.assertIn(f"`penncloud up --detach --data {self.data}`", output)
