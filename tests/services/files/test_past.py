"""Nothing that was removed from a file before somebody got access reaches them. The clock stands still."""

from msgspec.structs import replace

from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.tree.cells import VERSIONS
from penncloud.services.files.tree.entries import ROOT, Item, NoSuchEntry
from penncloud.services.identity.grants import Terms
from tests.services.files.case import SharingCase


class PastCase(SharingCase):
    def item(self, user, path):
        *folders, name = path.split("/")
        return Item(self.entry(user, "/".join(folders)).id if folders else ROOT, name)

    def entry(self, user, path):
        return self.run_now(self.world.files.home(user).lookup(path.split("/")))

    def save(self, user, path, *texts):
        item, home = self.item(user, path), self.world.files.home(user)
        for text in texts:
            file = self.run_now(
                home.create_file(item.folder, item.name, text.encode(), overwrite=True)
            )
        return file

    def move(self, user, path, target, **options):
        item, home = self.item(user, target), self.world.files.home(user)
        self.run_now(home.move([self.item(user, path)], item.folder, item.name, **options)).single()

    def past(self, user, path):
        file = self.entry(user, path)
        versions = self.run_now(self.world.files.home(user).versions(file))
        return [self.run_now(self.world.content(each.of(file))).decode() for each in versions]


class PastTests(PastCase):
    def test_share_of_a_file_or_folder_shows_only_later_versions(self):
        for shared, path in (("photos/pay", "pay"), ("photos", "photos/pay")):
            self.setUp()
            self.save("ann", "photos/pay", "salaries", "clean")
            self.share(self.entry("ann", shared))
            self.assertEqual(self.past("bob", path), [])
            self.save("ann", "photos/pay", "later")
            self.assertEqual(self.past("bob", path), ["clean"])
            self.assertEqual(self.past("ann", "photos/pay"), ["salaries", "clean"])

    def test_clock_that_was_ahead_reveals_nothing(self):
        self.world.time += 10**7
        file = self.save("ann", "pay", "salaries", "clean")
        self.world.time -= 10**7
        self.share(file)
        self.assertEqual(self.past("bob", "pay"), [])

    def test_hidden_version_cannot_be_restored(self):
        file = self.save("ann", "pay", "salaries", "clean")
        self.share(file, can_edit=True)
        [version] = self.run_now(self.home.versions(file))
        self.fails(self.bob.restore_version(Item(ROOT, "pay"), version.number), NoSuchEntry)

    def test_changed_share_keeps_its_past_and_a_new_one_does_not(self):
        file = self.save("ann", "pay", "first")
        self.share(file)
        self.save("ann", "pay", "second")
        self.run_now(self.shares.share(file, "bob", can_edit=True, terms=Terms(note="Hi")))
        self.assertEqual(self.past("bob", "pay"), ["first"])
        self.run_now(self.shares.unshare(file.id, "bob"))
        self.share(file)
        self.assertEqual(self.past("bob", "pay"), [])

    def test_file_or_folder_that_is_moved_into_a_share_brings_no_past(self):
        self.share(self.photos)
        self.run_now(self.home.create_folder(ROOT, "private"))
        self.save("ann", "pay", "salaries", "clean")
        self.save("ann", "private/pay", "salaries", "clean")
        for name in ("pay", "private"):
            self.move("ann", name, f"photos/{name}")
        self.assertEqual(
            self.past("bob", "photos/pay") + self.past("bob", "photos/private/pay"), []
        )

    def test_move_within_a_share_keeps_the_past(self):
        self.share(self.photos)
        self.save("ann", "photos/pay", "first", "second")
        self.move("ann", "photos/pay", "photos/summer/pay")
        self.assertEqual(self.past("bob", "photos/summer/pay"), ["first"])

    def test_backup_of_a_program_that_is_deleted_after_the_share_stays_hidden(self):
        self.save("ann", "pay", "salaries")
        self.move("ann", "pay", "pay.bak")
        self.share(self.save("ann", "pay", "clean"))
        self.run_now(self.home.delete([Item(ROOT, "pay.bak")]))
        self.assertEqual((self.past("ann", "pay"), self.past("bob", "pay")), (["salaries"], []))

    def test_recipient_who_moves_a_file_out_takes_no_hidden_version(self):
        self.save("ann", "photos/pay", "salaries", "clean")
        self.share(self.photos, can_edit=True)
        self.save("bob", "photos/pay", "later")
        self.move("bob", "photos/pay", "pay")
        self.assertEqual(self.past("bob", "pay"), ["clean"])

    def test_move_into_the_folder_of_another_owner_leaves_the_past_to_the_mover(self):
        self.share(self.photos, can_edit=True)
        self.save("bob", "pay", "salaries", "clean")
        self.move("bob", "pay", "photos/pay")
        self.assertEqual(self.past("ann", "photos/pay"), [])
        self.assertEqual(self.past("bob", "photos/pay"), ["salaries"])

    def test_heir_gets_the_past_of_the_owner_and_recipients_get_none(self):
        self.save("ann", "photos/pay", "own")
        self.share(self.photos, can_edit=True)
        self.save("ann", "photos/pay", "later")
        self.save("bob", "private", "salaries", "clean")
        self.move("bob", "private", "photos/private")
        deletions = self.world.cloud.deletions
        self.run_now(deletions.start("ann", new_owner="carl", actor="admin"))
        self.run_now(deletions.complete("ann"))
        self.assertEqual(self.past("carl", "ann/photos/pay"), ["own"])
        self.assertEqual(
            self.past("carl", "ann/photos/private") + self.past("bob", "photos/pay"), []
        )

    def test_export_has_no_hidden_version(self):
        self.share(self.photos, can_edit=True)
        self.save("bob", "pay", "salaries", "clean")
        self.move("bob", "pay", "photos/pay")

        async def paths():
            feature = self.world.cloud.feature(FilesFeature)
            return [each.path async for each in feature.export("ann")]

        self.assertEqual([x for x in self.run_now(paths()) if x.startswith("versions/")], [])

    def test_team_sees_its_own_past_whenever_a_member_joined(self):
        groups = self.world.cloud.groups
        self.run_now(groups.create("lab", members=["ann"]))
        self.run_now(groups.update("lab", has_folder=True))
        self.save("ann", "pay", "salaries", "clean")
        self.move("ann", "pay", "lab/pay")
        self.save("ann", "lab/pay", "later")
        self.run_now(groups.add("lab", "bob"))
        self.assertEqual(self.past("bob", "lab/pay"), ["clean"])
        self.assertEqual(self.past("ann", "lab/pay"), ["salaries", "clean"])

    def test_version_without_its_folders_is_hidden_in_a_shared_folder(self):
        self.share(self.photos)
        file = self.save("ann", "photos/pay", "salaries", "clean")
        tree = self.world.files.as_owner("ann")
        [version] = self.run_now(tree.versions(file))
        column = VERSIONS[file.id, version.number]
        self.run_now(tree.writable_row().put(column, replace(version, folders=())))
        self.assertEqual(self.past("bob", "photos/pay"), [])

    def test_recipient_cannot_restore_what_the_owner_has_deleted(self):
        [trash_id] = self.run_now(self.home.delete([Item(self.summer.id, "sea.jpg")])).trash_ids
        self.share(self.photos, can_edit=True)
        self.fails(self.bob.restore(f"{self.photos.id}:{trash_id}"), NoSuchEntry)

    def test_move_over_another_file_puts_no_hidden_version_into_the_trash(self):
        self.save("ann", "photos/pay", "salaries", "clean")
        self.share(self.photos, can_edit=True)
        self.move("bob", "photos/pay", "photos/summer/sea.jpg", overwrite=True)
        [trashed] = self.run_now(self.home.trashed()).entries
        restored = self.run_now(self.bob.restore(f"{self.photos.id}:{trashed.id}"))
        self.assertEqual(self.run_now(self.world.content(restored)), b"")
        self.assertEqual(self.past("ann", "photos/pay"), ["salaries"])

    def test_activity_begins_with_the_share(self):
        self.run_now(self.home.delete([Item(self.summer.id, "sea.jpg")]))
        self.share(self.photos)
        self.save("ann", "photos/new", "text")
        found = self.run_now(self.world.files.activity("bob", self.entry("bob", "photos").id))
        self.assertEqual([each.name for each in found], ["new"])


class LastContentTests(PastCase):
    """Each author's last content before somebody else's write survives the thinning of versions."""

    def setUp(self):
        super().setUp()
        self.share(self.save("ann", "plan", "start"), can_edit=True)

    def test_in_the_same_minute_and_a_year_later(self):
        self.save("ann", "plan", "draft", "final")
        self.save("bob", "plan", "stale", "stale again", "stale still")
        self.assertEqual(self.past("ann", "plan"), ["start", "final", "stale again"])
        self.world.time += 365 * 86_400
        self.save("bob", "plan", "next year")
        self.assertIn("final", self.past("ann", "plan"))

    def test_in_each_turn(self):
        for turn in "12":
            self.save("ann", "plan", f"ann {turn}")
            self.save("bob", "plan", "stale", f"bob {turn}")
        self.assertLess({"ann 1", "bob 1", "ann 2"}, set(self.past("ann", "plan")))

    def test_after_the_other_has_restored_it(self):
        self.save("ann", "plan", "final")
        file = self.save("bob", "plan", "stale")
        final = self.run_now(self.home.versions(file))[-1]
        self.run_now(self.bob.restore_version(Item(ROOT, "plan"), final.number))
        self.save("bob", "plan", "stale again", "stale still", "stale forever")
        self.assertIn("final", self.past("ann", "plan"))

    def test_correcting_a_clock_that_was_a_year_behind_thins_nothing(self):
        jobs = self.world.cloud.jobs
        jobs.retention = Jobs(self.world.table, self.world.environment).retention
        for text in "123":
            self.world.time += 60
            self.save("ann", "plan", text)
        self.world.time += 365 * 86_400
        self.save("ann", "plan", "4")
        self.assertEqual(self.past("ann", "plan"), ["start", "1", "2", "3"])

    def test_endless_turns_keep_a_bounded_number(self):
        for turn in range(80):
            self.save(("ann", "bob")[turn % 2], "plan", str(turn))
        self.assertLess(len(self.past("ann", "plan")), 55)
