"""The console, the API and the commands delete, restore and erase in the same way."""

from __future__ import annotations

import contextlib
import io
import sys
import zipfile

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.data import purge
from penncloud.platform.errors import ConfigurationError
from penncloud.services.leaving.deletions import KEPT_S
from tests.harness.memory_connector import MemoryConnector
from tests.rights.rows.calendars import event
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, MANAGER
from tests.rights.world import World

_V1 = "/api/v1"
# Each action in the console, the API and a command.
_DELETE = {
    "owner": (
        "POST /admin/deletions/owner confirm=owner",
        f"DELETE {_V1}/users/owner",
        "user delete owner --yes",
    ),
    "lab": (
        "POST /admin/deletions/lab confirm=lab",
        f'POST {_V1}/groups/lab/deletion {{"transfer_to": null}}',
        "group delete lab --yes",
    ),
}
_DELETE_AND_ERASE = {
    "owner": (
        "POST /admin/deletions/owner confirm=owner&erase_now=1",
        f"DELETE {_V1}/users/owner?erase_now=true",
        "user delete owner --yes --erase-now",
    ),
    "lab": (
        "POST /admin/deletions/lab confirm=lab&erase_now=1",
        f'POST {_V1}/groups/lab/deletion {{"transfer_to": null, "erase_now": true}}',
        "group delete lab --yes --erase-now",
    ),
}
_RESTORE = (
    "POST /admin/deletions/NAME/cancel",
    f"POST {_V1}/deletions/NAME/cancel",
    "user delete NAME --cancel",
)
_ERASE = (
    "POST /admin/deletions/NAME/erase confirm=NAME",
    f"POST {_V1}/deletions/NAME/erase",
    "user erase NAME --yes",
)


class DeletionTests(SynchronousTestCase):
    world = None

    def start(self):
        type(self).world = self.world or World((), is_settled=True)
        self.servers = Servers(self.world.present)
        self.world.send(MANAGER, "PUT /dav/lab/plan.txt plan", servers=self.servers)

    def command(self, line):
        output = io.StringIO()
        connector = MemoryConnector(self.servers.cloud, finish=self.servers.wait)
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            self.assertEqual(connector.call(*line.split(), "--coordinators=127.0.0.1:1"), 0)
        return output.getvalue()

    def act(self, line, name):
        """Send a request or run a command, and return the deletion afterwards."""
        line, deletions = line.replace("NAME", name), self.servers.cloud.deletions
        if line[0].isupper():
            self.world.send(ADMIN, line, servers=self.servers)
        else:
            self.command(line)
        self.servers.wait(deletions.complete(name))
        return self.servers.wait(deletions.get(name))

    def test_data_is_kept_until_it_is_restored_or_erased(self):
        for name, ways in _DELETE.items():
            for delete, restore, erase in zip(ways, _RESTORE, _ERASE, strict=True):
                self.start()
                kept = self.act(delete, name)
                self.assertEqual((kept.is_kept, kept.erase_at), (True, kept.started + KEPT_S))
                self.assertIsNone(self.act(restore, name), restore)
                self.assertTrue(self.act(delete, name).is_kept, delete)
                self.assertEqual(self.act(erase, name).stage, "deleted", erase)

    def test_jobs_and_exports_cope_with_what_a_transfer_leaves(self):
        for name, command in (("owner", "user"), ("lab", "group")):
            self.start()
            cloud = self.servers.cloud
            self.assertTrue(
                self.act(f"{command} delete NAME --yes --transfer-to editor", name).is_kept
            )
            for kind in cloud.jobs.owner_kinds:
                if kind in cloud.jobs.handlers:
                    self.servers.wait(cloud.job_runner.run_now(kind, name))
            self.command(f"user export {name} {self.mktemp()}")
            self.assertEqual(self.act("user erase NAME --yes", name).stage, "deleted")

    def test_export_has_what_was_not_transferred(self):
        self.start()
        private = event("a", "CLASS:PRIVATE", title="Dentist")
        self.world.send(
            "owner", f"PUT /calendars/$me/default/a.ics {private}", servers=self.servers
        )
        self.act("user delete NAME --yes --transfer-to editor", "owner")
        self.command(f"user export owner {(path := self.mktemp())}")
        with zipfile.ZipFile(path) as archive:
            self.assertIn(b"Dentist", b"".join(map(archive.read, archive.namelist())))
            self.assertIn("mail/filters.json", archive.namelist())

    def test_erasing_at_once(self):
        for name, ways in _DELETE_AND_ERASE.items():
            for way in ways:
                self.start()
                self.assertEqual(self.act(way, name).stage, "deleted", way)

    def test_purge_names_what_it_leaves_and_asks_before_emptying_the_trash(self):
        async def nothing_left(*_):
            return []

        self.start()
        self.patch(purge, "purge_store", nothing_left)
        self.patch(sys, "stdin", io.StringIO("yes\n"))
        self.act("user delete owner --yes", "owner")
        self.assertIn("deleted user owner is kept until", self.command("purge"))
        refusal = self.assertRaises(ConfigurationError, self.command, "purge --empty-trash")
        self.assertIn("forms and channels in the trash of every user", str(refusal))
        self.assertIn("the trash of Files and Mail", self.command("purge --empty-trash --yes"))
        self.assertTrue(self.servers.wait(self.servers.cloud.deletions.get("owner")).is_kept)
