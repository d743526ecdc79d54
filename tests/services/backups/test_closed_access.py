"""Without the old cloud, a restore closes all access until it is reopened, unless the backup is final."""

from contextlib import closing
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.plan.feature import BackupPlanFeature
from penncloud.services.backups.storage.access import SavedAccess
from penncloud.services.backups.storage.closed_access import ASSUMPTIONS
from penncloud.services.base.restoration import was_moved
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.writing.editing import Editor
from penncloud.services.formats.addresses import Address
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.credentials import REVOCATION_ID
from penncloud.services.identity.rows import ALIAS_ROW, ALIASES, GROUP_ROW, GROUPS, USER_ROWS, Group
from tests.harness.jobs import run_due_jobs
from tests.rights.attempts import Attempt, _roles, try_attempts, world
from tests.rights.rows import FEATURES
from tests.rights.servers import Servers, Snapshot
from tests.rights.world import PASSWORD
from tests.services.backups.reopening import reopen
from tests.services.backups.restoring import back_up, restore
from tests.services.backups.rule_case import RuleCase


class WholeCloudTests(SynchronousTestCase):
    """The oracle is the table of rights, and the cloud that was restored with all its access."""

    def setUp(self):
        earlier = Servers(world().earlier)
        self.repository = back_up(earlier.cloud, earlier.wait, Path(self.mktemp()))
        self.addCleanup(self.repository.close)

    def restored(self, **choices):
        servers = Servers(Snapshot({}))
        self.found = restore(servers.cloud, servers.wait, self.repository, **choices)
        return servers

    def access_cells(self, servers):
        with closing(back_up(servers.cloud, servers.wait, Path(self.mktemp()))) as repository:
            manifest = repository.latest()
            cells = repository.all_cells(manifest.name, manifest.tablets)
            saved = SavedAccess(repository, manifest, DECLARATIONS, cells)
        return {
            address: saved.codec(*address).decode(value)
            for address, value in saved.cells.items()
            if not address[0].startswith(b"audit")
        }

    def test_no_right_that_has_ended_since_the_backup_works(self):
        ended = [
            Attempt(thing, row, role)
            for feature in FEATURES
            for section in feature.SECTIONS
            for thing in section.things
            for row in section.rows
            if not (row.given or row.then)
            for role in _roles(thing, row)
            if role in thing.earlier_roles(row.may) and role not in thing.roles(row.may)
        ]
        faults = try_attempts(self.restored().snapshot(), ended[::20])
        self.assertEqual([x for x in faults if "may not, but succeeds" in x], [])

    def test_all_is_reopened_later_as_in_the_restore(self):
        servers = self.restored()
        kinds = {"account", "password", "session", "app-password", "token", "share", "link"}
        self.assertLess(kinds, {each.kind for each in self.found})
        for choice in ("account", "password", "all"):
            self.assertEqual(reopen(servers.cloud, servers.wait, self.repository, choice), [])
        expected = self.access_cells(self.restored(reopened={"all"}))
        found = self.access_cells(servers)
        self.assertEqual([x for x in found | expected if found.get(x) != expected.get(x)], [])

    def test_each_assumption_belongs_to_a_rule(self):
        rules = {(x.name, rule.pattern) for x in DECLARATIONS for rule in x.access_rules}
        self.assertLess({(name, x) for name, some in ASSUMPTIONS.items() for x in some}, rules)


class ReopeningTests(RuleCase):
    def setUp(self):
        super().setUp()
        self.saved = self.account("ada")
        self.back_up()
        self.table.rows().clear()

    def account(self, name):
        return self.wait(find_account(self.table, name))

    def reopen(self, *reopened):
        return reopen(self.cloud, self.wait, self.repository, *reopened)

    def warnings(self):
        return [x.key for x in self.wait(self.cloud.feature(BackupPlanFeature).findings())]

    def test_one_person_is_reopened_and_the_others_still_get_their_mail(self):
        self.restore()
        self.assertIn("closed", self.warnings())
        self.assertEqual(self.reopen("all:ada"), [])
        ada, bob = map(self.account, ("ada", "bob"))
        self.assertEqual((ada.disabled, ada.password_hash), (False, self.saved.password_hash))
        self.assertEqual((bob.disabled, bob.has_password, bob.mail), (True, False, "keep"))
        self.assertNotIn("closed", self.warnings())
        self.assertRaisesRegex(ConfigurationError, "matches nothing", self.reopen, "all:eve")

    def test_a_password_that_was_set_since_stays(self):
        self.restore(reopened={"account"})
        self.wait(self.cloud.accounts.set_password("ada", "another-horse-8"))
        self.assertEqual(self.reopen("all"), ["user/ada account"])
        self.assertNotEqual(self.account("ada").password_hash, self.saved.password_hash)
        self.assertTrue(self.account("bob").has_password)

    def test_a_revocation_after_the_restore_stays(self):
        self.restore()
        self.wait(self.table.put(USER_ROWS.row("ada"), REVOCATION_ID.name, b"later"))
        self.assertEqual(self.reopen("all"), ["user/ada account"])
        self.assertEqual([self.account(x).disabled for x in ("ada", "bob")], [True, False])

    def test_a_deletion_before_the_backup_is_no_later_change(self):
        self.restore(reopened={"all"})
        self.wait(self.cloud.user_admin.create_app_password("ada", "bob", "phone"))
        self.wait(self.cloud.accounts.lock("bob", ""))
        self.repository.close()
        self.back_up()
        self.table.rows().clear()
        self.restore()
        self.assertEqual(self.reopen("all"), [])
        self.assertEqual([self.account(x).disabled for x in ("ada", "bob")], [False, True])

    def test_a_final_backup_closes_nothing_while_it_is_the_latest(self):
        name = self.repository.latest().name
        self.repository.mark_final(name)
        self.restore()
        self.assertFalse(self.account("ada").disabled)
        self.assertTrue(self.wait(was_moved(self.table)))
        self.assertRaises(ConfigurationError, self.reopen, "all")
        self.repository.close()
        with closing(back_up(self.cloud, self.wait, Path(self.repository.label))):
            self.assertFalse(self.repository.is_final(name))


class OutsideTargetTests(RuleCase):
    def destination(self, name):
        address = Address(name, self.cloud.cluster.domain)
        found = self.wait(self.cloud.mail.addresses.resolve(address))
        return [x.user for x in found.recipients if x.is_kept or not x.is_disabled], [
            *found.outside
        ]

    def test_outside_addresses_get_no_mail_and_none_bounces(self):
        away = "eve@away.example"
        self.wait(self.cloud.accounts.create("admin", PASSWORD, reserved_names=True))
        aliases, groups = ALIAS_ROW.open(self.table), GROUP_ROW.open(self.table)
        self.wait(aliases.put(ALIASES["both", ""], ("ada", away)))
        self.wait(aliases.put(ALIASES["away", ""], (away,)))
        self.wait(groups.put(GROUPS["lab"], Group(members=("bob",), outside=(away,))))
        self.wait(groups.put(GROUPS["alumni"], Group(outside=(away,))))
        names = "both", "away", "lab", "alumni"
        before = list(map(self.destination, names))
        self.back_up()
        self.table.rows().clear()
        self.restore()
        kept = [([owner], []) for owner in ("ada", "admin", "bob", "alumni")]
        self.assertEqual(list(map(self.destination, names)), kept)
        choices = "account", "alias", "forwarding"
        self.assertEqual(reopen(self.cloud, self.wait, self.repository, *choices), [])
        self.assertEqual(list(map(self.destination, names)), before)


class SharingTests(RuleCase):
    def test_links_and_shares_return_after_the_cloud_has_run_without_them(self):
        cloud, files = self.cloud, self.cloud.files
        folder = self.wait(Editor(files.as_owner("ada")).create_folder(ROOT, "Plans"))
        self.wait(cloud.grants.give("files", "ada", folder.id, "bob", can_edit=False))
        token = self.wait(files.shares("ada").create_link(folder)).token
        self.back_up()
        self.table.rows().clear()
        self.restore(reopened={"account"})
        self.assertRaises(NoSuchLink, self.wait, files.open_link(token))
        self.assertEqual(self.wait(cloud.grants.received("files", "bob")), [])
        self.servers.clock.advance(3 * 86400)
        self.wait(run_due_jobs(cloud.jobs, self.table, cloud.environment))
        self.assertEqual(reopen(cloud, self.wait, self.repository, "link", "share:ada"), [])
        self.assertEqual(self.wait(files.open_link(token)).owner, "ada")
        self.assertEqual(len(self.wait(cloud.grants.received("files", "bob"))), 1)
