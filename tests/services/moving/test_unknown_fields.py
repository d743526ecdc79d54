"""Migrations keep the fields of a later release."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.imports.logins import MasterUser
from penncloud.services.moving.marks import MovedFile
from penncloud.services.moving.plans.rows import Access, ItemCounts, PersonState, StoredMigration
from penncloud.services.moving.plans.systems import ImapServer
from tests.harness.unknown_fields import add_unknown_fields, structs_without_unknown
from tests.services.moving.destination_case import DestinationCase
from tests.services.moving.migration_case import SERVER, MigrationCase


class PlanTests(MigrationCase):
    def test_correction_and_copy_keep_all_but_those_of_the_login(self):
        self.create()
        self.do(add_unknown_fields(self.cloud.table))
        self.do(self.migrations.correct(self.migration_id, SERVER, []))
        self.do(self.migrations.start(self.migration_id))
        self.assertTrue(self.ada.calls["begun"])
        kept = StoredMigration, PersonState, ItemCounts, Access, ImapServer
        self.assertEqual(structs_without_unknown(self.cloud.table, *kept), [])
        self.assertTrue(structs_without_unknown(self.cloud.table, MasterUser))


class MarkTests(DestinationCase, SynchronousTestCase):
    def add(self, content, modified):
        async def read():
            yield content

        self.do(self.destination().files_from("").add_file(["x"], len(content), modified, read))

    def test_mark_of_a_changed_file(self):
        self.add(b"1", 1000)
        self.do(add_unknown_fields(self.cloud.table))
        self.add(b"2", 2000)
        self.assertEqual(self.files(), {"x": b"2"})
        self.assertEqual(structs_without_unknown(self.cloud.table, MovedFile), [])
