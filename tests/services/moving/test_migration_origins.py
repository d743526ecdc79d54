"""Migrations with real origins. tests/bench has one from Dovecot."""

from penncloud.services.base.rights import SYSTEM
from penncloud.services.mail.mailbox import folders
from penncloud.services.moving.plans.people_lists import PersonEntry
from penncloud.services.moving.plans.systems import (
    BadMigration,
    DavServer,
    ImapServer,
    TakeoutExport,
)
from tests.harness.jobs import run_due_jobs
from tests.services.moving.destination_case import card, event
from tests.services.moving.old_dav import BOOKS, CALENDARS, FILES, OldDav
from tests.services.moving.takeout_case import TakeoutCase, index, message

EXPORT = TakeoutExport("/takeout.zip")


class OriginTests(TakeoutCase):
    def upload(self, owner, name, data):
        async def read():
            yield data

        self.do(self.destination(owner).add_file([name], len(data), None, read))

    def migration(self, migrations, system, *users, **options):
        migration_id = self.do(migrations.create(system, list(map(PersonEntry, users)), **options))
        return self.start(migrations, migration_id)

    def start(self, migrations, migration_id):
        self.do(migrations.start(migration_id))
        self.do(run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment))
        return self.do(migrations.status(migration_id))

    def setUp(self):
        super().setUp()
        self.command = self.cloud.moving.administered("root (command line)")
        part = self.part({"Mail/All.mbox": message("one"), "Drive/a.txt": b"a"})
        self.upload("ada", "takeout.zip", part.read_bytes())

    def test_an_own_takeout_finishes_by_itself(self):
        status = self.migration(self.cloud.moving.own("ada", SYSTEM), EXPORT, "ada")
        counts = {kind: each.here for kind, each in status.people[0].counts.items()}
        self.assertEqual((status.stage, counts), ("finished", {"mail": 1, "files": 1}))
        self.assertEqual(list(self.mail()), ["INBOX/one"])

    def test_the_takeout_of_one_person_is_not_given_to_everybody(self):
        status = self.migration(self.command, EXPORT, "bob", "eve", holder="ada")
        self.assertEqual([each.state for each in status.people], ["failed", "failed"])

    def test_the_export_has_to_be_in_the_files_of_the_maker(self):
        migrations = self.cloud.moving.own("bob", SYSTEM)
        self.assertRaises(BadMigration, self.migration, migrations, EXPORT, "bob")
        self.assertRaises(BadMigration, self.migration, migrations, EXPORT, "bob", holder="ada")

    def test_another_administrator_cannot_add_people_to_the_move_of_an_export(self):
        migration_id = self.do(self.command.create(EXPORT, [PersonEntry("bob")], holder="ada"))
        self.do(self.cloud.user_admin.set_administrator("test", "eve", True))
        adding = self.cloud.moving.administered("eve").correct(
            migration_id, None, [PersonEntry("eve")]
        )
        self.assertIn("your own files", str(self.assertRaises(BadMigration, self.do, adding)))
        self.do(self.command.correct(migration_id, None, [PersonEntry("eve")]))

    def test_the_mail_of_a_group_without_a_mailbox_does_not_count_as_copied(self):
        self.do(self.cloud.groups.create("lab"))
        people = [PersonEntry("lab", "info", "pw")]
        migration_id = self.do(self.command.create(ImapServer("old.test"), people))
        [group] = self.start(self.command, migration_id).people
        self.assertEqual(group.state, "failed")
        self.assertIn("no shared mailbox", group.problem)

    def test_only_a_group_needs_no_password_for_dav(self):
        self.do(self.cloud.groups.create("lab"))
        self.assertRaises(BadMigration, self.migration, self.command, DavServer("old.test"), "ada")
        self.assertEqual(self.migration(self.command, DavServer("old.test"), "lab").part, 1)

    def test_who_is_left_in_a_move_does_not_get_the_takeout_of_a_removed_person(self):
        listing = index(f"bob@{self.cloud.cluster.domain}", DRIVE=["Drive", "diary"])
        part = self.part({"archive_browser.html": listing, "Drive/diary": b"a"})
        self.upload("ada", "bob.zip", part.read_bytes())
        status = self.migration(self.command, TakeoutExport("bob.zip"), "bob", "eve", holder="ada")
        self.do(self.command.remove_people(status.id, ["bob"]))
        self.start(self.command, status.id)
        self.assertEqual((self.files("bob"), self.files("eve")), ({"diary": b"a"}, {}))

    def test_each_message_is_counted_once_also_if_its_folder_is_refused(self):
        mbox = b"".join(message(f"m{x}", "Inbox" if x < 120 else "Club") for x in range(123))
        self.upload("ada", "mail.zip", self.part({"Mail/All.mbox": mbox}).read_bytes())
        migrations, tallies = self.cloud.moving.own("ada", SYSTEM), []
        for limit in (0, 0, 100, 100):
            self.patch(folders, "MAX_FOLDERS", limit)
            [ada] = self.migration(migrations, TakeoutExport("mail.zip"), "ada").people
            tallies.append(ada.counts["mail"])
        self.assertEqual([(x.here, x.failed) for x in tallies], [(120, 3)] * 2 + [(123, 0)] * 2)
        sizes = [each.here_bytes for each in tallies]
        self.assertTrue(0 < sizes[0] == sizes[1] < sizes[2] == sizes[3], sizes)

    def test_identical_messages_count_once_and_are_listed_in_each_run(self):
        mbox = b"".join(message(f"m{x}") for x in (0, *range(70), 1, 70, 2))
        self.upload("ada", "mail.zip", self.part({"Mail/All.mbox": mbox}).read_bytes())
        migrations = self.cloud.moving.own("ada", SYSTEM)
        for _ in range(3):
            status = self.migration(migrations, TakeoutExport("mail.zip"), "ada")
            self.assertEqual(status.people[0].counts["mail"].here, 71)
            [item] = self.do(migrations.left_out(status.id))
            self.assertRegex(f"{item.outcome} {item.cause}", "ignored .*identical.*: 3$")

    def test_a_dav_server_stays_the_same_at_a_corrected_address(self):
        old = OldDav()
        self.patch(type(self.cloud.outside), "http", lambda *_: old)
        old.file(f"{FILES}/a", b"1")
        old.calendar("work", "Work")
        old.file(f"{CALENDARS}/work/a.ics", event("a", "Meeting"))
        people = [PersonEntry("bob", "u1", "pw")]
        migration_id = self.do(self.command.create(DavServer("old.test/nc"), people))
        self.start(self.command, migration_id)
        old.file(f"{FILES}/a", b"22")
        old.calendar("work", "Renamed")
        for url in ("mis take/nc", "new.test/nc"):
            self.do(self.command.correct(migration_id, DavServer(url), people))
        self.start(self.command, migration_id)
        self.assertEqual((self.files("bob"), self.events("bob")), ({"a": b"22"}, ["Work/Meeting"]))

    def test_a_dav_server_is_copied_with_its_shares_and_later_changes(self):
        old = OldDav()
        self.patch(type(self.cloud.outside), "http", lambda *_: old)
        old.file(f"{FILES}/a", b"1")
        old.calendar("work", "Work")
        old.file(f"{CALENDARS}/work/a.ics", event("a", "Meeting"))
        old.folder(f"{BOOKS}/contacts", kind="<card:addressbook/>")
        old.file(f"{BOOKS}/contacts/k.vcf", card("k", "Kim"))
        share = {"uid_file_owner": "u1", "item_type": "file", "path": "/a", "permissions": 1}
        old.shares.append(share | {"share_with": "The Lab", "share_type": 1})
        self.do(self.cloud.groups.create("lab"))
        people = [PersonEntry("bob", "u1", "pw"), PersonEntry("lab", "The Lab")]
        migration_id = self.do(self.command.create(DavServer("old.test/nc"), people))
        counts = self.start(self.command, migration_id).people[0].counts
        self.assertEqual(
            {kind: each.here for kind, each in counts.items()},
            {"files": 1, "events": 1, "contacts": 1, "shares": 1},
        )
        old.file(f"{FILES}/a", b"22")
        self.do(self.command.finish(migration_id))
        self.do(run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment))
        self.assertEqual(self.do(self.command.status(migration_id)).stage, "finished")
        self.assertEqual((self.files("bob"), self.events("bob")), ({"a": b"22"}, ["Work/Meeting"]))
