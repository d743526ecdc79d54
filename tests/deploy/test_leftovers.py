"""Earlier data that was set aside in a data directory."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.exchange import (
    aside_directory,
    begin_exchange,
    complete_exchange,
    temporary_layout,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.leftovers import find_leftovers
from penncloud.services.health.reports import ServerReport
from penncloud.services.health.server_findings import check_servers


class LeftoverTests(SynchronousTestCase):
    def setUp(self):
        self.layout = Layout.at(self.mktemp())
        self.layout.create()
        for server in ("storage-1", "storage-2"):
            self.add_data(self.layout, server)
            self.layout.configuration(server).touch()

    def add_data(self, layout, server):
        layout.data(server).mkdir(parents=True)
        (layout.data(server) / "MANIFEST").touch()

    def found(self):
        return [x.path.removeprefix(f"{self.layout.root}/") for x in find_leftovers(self.layout)]

    def test_a_rollback_leaves_the_backup_and_then_the_replaced_data(self):
        self.assertEqual(self.found(), [])
        self.add_data(temporary_layout(self.layout), "storage-1")
        self.assertEqual(self.found(), ["rollback"])
        begin_exchange(self.layout, aside_directory(self.layout, 0))
        complete_exchange(self.layout)
        self.assertEqual(self.found(), ["before-rollback-19700101T000000Z"])

    def test_a_removed_server_leaves_its_data(self):
        self.layout.configuration("storage-2").unlink()
        self.assertEqual(self.found(), ["storage-2"])

    def test_an_upgrade_leaves_the_original_configuration(self):
        names = ["etc/storage-1.toml.before-upgrade", "etc/storage-1.toml.before-upgrade-2"]
        for name in names:
            (self.layout.root / name).touch()
        self.assertEqual(self.found(), names)

    def test_a_quarantine_with_data_is_named(self):
        reports = [
            ServerReport(f"storage-{size}", samples={"penncloud_storage_quarantine_bytes": size})
            for size in (0, 5)
        ]
        found = [each.key for each in check_servers(reports, "") if each.subject == "leftovers"]
        self.assertEqual(found, ["storage-5"])
