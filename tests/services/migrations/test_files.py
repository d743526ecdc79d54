"""The conversions of the files, shares and links of earlier releases."""

import json
import random

from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.rights import Right
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.shares.links import LINK_INDEX, LINKS, NoSuchLink
from penncloud.services.files.tree.cells import NODES
from penncloud.services.files.tree.entries import FAVOURITE, ROOT, Item, stored_id, team_folder_id
from penncloud.services.files.tree.rows import FILE_ROWS, NAME_ROWS, POINTER_ROWS
from penncloud.services.files.writing.editing import Editor
from penncloud.services.identity.grants import NO_TERMS, Terms
from penncloud.services.migrations.files_favourites import STARRED
from penncloud.services.migrations.files_index import build_index
from penncloud.services.migrations.files_shares import (
    HIDES_DOWNLOAD,
    OPENED_BY,
    move_grant_limits,
    move_link_limits,
)
from penncloud.services.migrations.files_team_folders import take_over_namesake
from penncloud.store.table import DeleteCell, PutCell
from tests.services.files.case import INDEX_PREFIXES, ROW, SharingCase
from tests.services.files.index_case import USERS, IndexCase
from tests.services.identity.lab_case import LabCase
from tests.services.migrations.converting import convert_again


class OldFilesCase(SharingCase):
    def setUp(self):
        super().setUp()
        self.cloud, self.table = self.world.cloud, self.world.table

    def convert(self):
        self.run_now(convert_again(self.cloud))

    def have_passed_old_migrations(self):
        self.run_now(self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))


class TreeTests(OldFilesCase):
    def test_files_of_0_2_are_counted(self):
        for column in self.columns():
            if column.startswith((b"size", b"used")):
                self.run_now(self.table.delete(ROW, column))
        self.convert()
        self.assertEqual(self.run_now(self.home.space.usage()).total, 3)
        self.assertEqual(self.run_now(self.home.root()).size, 3)
        self.assertEqual(self.run_now(self.home.lookup(["photos", "summer"])).size, 3)

    def test_a_team_folder_takes_over_an_ordinary_folder_with_its_name(self):
        self.run_now(self.cloud.groups.create("lab", members=["bob"]))
        editor = Editor(self.world.files.as_owner("lab"))
        ordinary = self.run_now(editor.create_folder(ROOT, "lab"))
        plans = self.run_now(editor.create_folder(ordinary.id, "Plans"))
        own = self.run_now(self.home.create_folder(ROOT, "ann"))
        self.convert()
        self.assertEqual(self.run_now(self.home.lookup(["ann"])).id, own.id)
        self.run_now(self.cloud.groups.update("lab", has_folder=True))
        root = self.run_now(self.world.files.tree("lab").list(ROOT))
        self.assertEqual([each.id for each in root.entries], [team_folder_id("lab")])
        self.assertEqual(stored_id(self.seen_by_bob("lab", "Plans").id), plans.id)

    def test_a_file_with_the_name_of_a_team_folder_is_moved_into_it(self):
        self.run_now(self.cloud.groups.create("lab", members=["bob"]))
        tree = self.world.files.as_owner("lab")
        file = self.run_now(self.world.files.home("lab").create_file(ROOT, "lab", b"kept"))
        self.run_now(take_over_namesake(tree))
        moved = self.run_now(self.world.files.tree("lab").list(team_folder_id("lab")))
        self.assertEqual([each.id for each in moved.entries], [file.id])

    def test_only_the_old_copies_of_names_are_deleted(self):
        row = NAME_ROWS.row("ann")
        for column in (b"saved", b"v2/saved", b"0" * 20 + b"/" + b"0" * 12, b"v3/version"):
            self.run_now(self.table.put(row, column, b"1"))
        self.convert()
        self.assertEqual(self.table.columns(row), [b"v3/version"])

    def test_converted_files_are_neither_scanned_nor_written(self):
        self.share(self.photos)
        self.run_now(self.shares.create_link(self.photos))
        self.have_passed_old_migrations()
        self.run_now(self.table.put(ROW, b"e/root/f/a/a", b"fails if it is read"))
        before = dict(self.table.rows()[ROW])
        self.convert()
        self.assertEqual(dict(self.table.rows()[ROW]), before)


class FavouriteTests(OldFilesCase):
    def star_as_0_3(self, entry):
        starred = {FAVOURITE: "<oc:favorite>1</oc:favorite>", "{a}b": "c"}
        self.run_now(self.home.change(Item(entry.folder, entry.name), properties=starred))

    def favourites(self, user="ann"):
        return self.run_now(Favourites(self.world.files.as_owner(user)).candidates())

    def check_converted(self):
        self.assertEqual(self.favourites(), [self.file.id])
        file = self.run_now(self.home.lookup(["photos", "summer", "sea.jpg"]))
        self.assertEqual((file.properties, file.etag), ({"{a}b": "c"}, self.file.etag))
        self.assertFalse(self.run_now(self.world.files.tree("ann").row.has_any(STARRED)))

    def test_it_becomes_a_mark_of_the_owner(self):
        self.share(self.photos)
        self.star_as_0_3(self.file)
        self.convert()
        self.check_converted()
        self.assertEqual(self.favourites("bob"), [])

    def test_the_index_of_later_releases_finds_it_also_in_a_deleted_folder(self):
        self.star_as_0_3(self.file)
        for entry_id in (self.file.id, self.photos.id, "gone"):
            self.run_now(FILE_ROWS.open(self.table, "ann").mark(STARRED[entry_id]))
        [trash_id] = self.run_now(self.home.delete([Item(ROOT, "photos")])).trash_ids
        self.have_passed_old_migrations()
        self.convert()
        self.run_now(self.home.restore(trash_id))
        self.check_converted()

    def test_it_returns_from_the_trash(self):
        self.star_as_0_3(self.file)
        [trash_id] = self.run_now(self.home.delete([Item(self.summer.id, "sea.jpg")])).trash_ids
        self.convert()
        self.run_now(self.home.restore(trash_id))
        self.check_converted()


class GrantLimitTests(OldFilesCase):
    def setUp(self):
        super().setUp()
        self.have_passed_old_migrations()
        self.run_now(self.cloud.groups.create("lab", members=["carl"]))
        self.share(self.photos)
        self.run_now(self.shares.share(self.photos, "lab", can_edit=False, is_group=True))
        self.expires = self.world.time + 100
        self.copy_limits(self.photos.id, "bob", "@lab", "revoked")

    def copy_limits(self, item, *grantees):
        """Write the cell of 0.5 to 0.7, which is left when 0.4 saves a grant without its terms."""
        copies = {each: {"expires": self.expires, "denied": ["download"]} for each in grantees}
        self.run_now(
            self.table.put(ROW, f"grant-limits/{item}".encode(), json.dumps(copies).encode())
        )

    def terms(self):
        return [each.terms for each in self.run_now(self.shares.grants())]

    def test_shares_with_users_and_groups_keep_their_limits(self):
        since = [each.since for each in self.run_now(self.cloud.grants.given("files", "ann"))]
        self.convert()
        self.assertEqual(self.terms(), [Terms(self.expires, ("download",))] * 2)
        self.assertEqual(
            [x.since for x in self.run_now(self.cloud.grants.given("files", "ann"))], since
        )
        self.assertFalse([x for x in self.table.columns(ROW) if x.startswith(b"grant-limits")])
        self.world.time = self.expires
        for user in ("bob", "carl"):
            self.assertEqual(self.run_now(self.shares.right(self.photos.id, user)), Right.NONE)

    def test_a_lifted_limit_does_not_return(self):
        self.convert()
        self.share(self.photos)
        self.convert()
        self.assertIn(NO_TERMS, self.terms())

    def test_the_limits_that_a_restore_has_added_count_too(self):
        terms = Terms(self.expires + 1, ("delete",), note="Hello")
        self.run_now(self.shares.share(self.photos, "bob", can_edit=True, terms=terms))
        self.convert()
        self.assertIn(Terms(self.expires, ("delete", "download"), note="Hello"), self.terms())

    def test_a_damaged_cell_costs_no_other_limit(self):
        link = self.run_now(self.shares.create_link(self.photos))
        self.run_now(POINTER_ROWS.open(self.table, link.token).mark(HIDES_DOWNLOAD))
        self.run_now(self.table.put(ROW, b"grant-limits/0", b"damaged"))
        self.convert()
        self.assertEqual(len(self.flushLoggedErrors()), 1)
        self.assertEqual(self.terms(), [Terms(self.expires, ("download",))] * 2)
        self.assertTrue(self.run_now(self.shares.find_link(link.token)).hides_download)

    def test_a_share_that_ends_at_any_step_does_not_return(self):
        for steps in range(4):
            self.share(self.photos)
            self.copy_limits(self.photos.id, "bob")
            self.table.hold = lambda row: row == ROW
            running = Deferred.fromCoroutine(move_grant_limits(self.table, "ann"))
            for _ in range(steps):
                if self.table.held:
                    self.table.release_one(0)
            self.table.hold = lambda row: False
            self.run_now(self.shares.unshare(self.photos.id, "bob"))
            while self.table.held:
                self.table.release_one(0)
            self.successResultOf(running)
            self.assertEqual([each.user for each in self.run_now(self.shares.grants())], ["lab"])


class LinkTests(OldFilesCase):
    def test_a_link_hides_downloads_until_that_is_lifted(self):
        token = self.run_now(self.shares.create_link(self.photos)).token
        self.run_now(POINTER_ROWS.open(self.table, token).mark(HIDES_DOWNLOAD))
        self.convert()
        link = self.run_now(self.world.files.open_link(token)).link
        self.assertTrue(link.hides_download)
        self.run_now(self.shares.change_link(replace(link, hides_download=False)))
        self.convert()
        self.assertFalse(self.run_now(self.shares.find_link(token)).hides_download)

    def test_a_link_keeps_its_own_limits_and_gets_no_opener_from_before_its_creation(self):
        link = self.run_now(self.shares.create_link(self.photos))
        row, pointer = FILE_ROWS.open(self.table, "ann"), POINTER_ROWS.open(self.table, link.token)
        for own, copied_s in (((("bob", link.created),), link.created), ((), link.created - 1)):
            limited = replace(link, hides_download=True, opened_by=own)
            self.run_now(row.put(LINKS[link.token], limited))
            self.run_now(pointer.put(OPENED_BY, (("carl", copied_s),)))
            self.run_now(move_link_limits(self.table, "ann"))
            found = self.run_now(row.get(LINKS[link.token]))
            self.assertEqual((found.hides_download, found.opened_by), (True, own))

    def test_administrators_find_the_links_of_0_3(self):
        token = self.run_now(self.shares.create_link(self.photos)).token
        self.run_now(LINK_INDEX.open(self.table).delete_all())
        self.convert()
        self.assertEqual(
            [x.id for x in self.run_now(self.cloud.link_admin.following("", 9))], [token]
        )


class TeamLinkTests(LabCase):
    def open_link_and_save_with_0_4(self):
        limits = {"last_day": None, "password": "", "can_upload": True}
        token = self.do(
            self.cloud.sharing.create_link(
                "bob", self.do(self.cloud.files.home("bob").lookup(["lab"])), **limits
            )
        ).id
        link = self.do(self.cloud.sharing.change_link("ada", token, can_upload=False)).access
        row = FILE_ROWS.open(self.cloud.table, "lab")
        pointer = POINTER_ROWS.open(self.cloud.table, token)
        self.do(pointer.put(OPENED_BY, link.opened_by))  # as 0.5 to 0.7 do
        self.do(row.put(LINKS[token], replace(link, opened_by=())))
        self.do(convert_again(self.cloud))
        return token

    def test_a_link_depends_on_who_opened_it_after_version_0_4_has_saved_it(self):
        token = self.open_link_and_save_with_0_4()
        self.remove()
        self.assertRaises(NoSuchLink, self.do, self.cloud.files.open_link(token))
        self.do(self.cloud.sharing.change_link("bob", token))
        self.do(self.cloud.files.open_link(token))


class IndexTests(IndexCase):
    def change_as_an_old_server(self, change):
        """Make a change that leaves the index as it is."""
        table = self.world.table
        rows = [FILE_ROWS.row(user) for user in USERS]

        def indexed(row):
            return {each for each in table.columns(row) if each.startswith(INDEX_PREFIXES)}

        before = list(map(indexed, rows))
        self.run_now(change)
        for row, old in zip(rows, before, strict=True):
            for column in old ^ indexed(row):
                self.run_now(
                    table.mutate(
                        row, [PutCell(column, b"") if column in old else DeleteCell(column)]
                    )
                )

    def test_changes_of_old_servers_are_indexed(self):
        rng = random.Random(4)
        for _ in range(40):
            self.run_now(self.change(rng))
            self.change_as_an_old_server(self.change(rng))
        self.fails(self.world.check_index(), AssertionError)
        self.run_now(convert_again(self.world.cloud))
        self.run_now(self.check(rng))

    def test_a_file_of_version_0_2_can_then_be_found_by_its_id(self):
        file = self.run_now(self.home.create_file(ROOT, "a", b"x"))
        self.run_now(self.world.table.delete(ROW, NODES[file.id].name))
        self.run_now(build_index(self.files.as_owner("ann")))
        self.assertEqual(self.run_now(self.files.tree("ann").find_id(file.id))[1], file)

    def test_a_second_run_writes_nothing(self):
        self.run_now(self.play(5, rounds=1))
        version = self.world.table.version
        self.run_now(build_index(self.files.as_owner("ann")))
        self.assertEqual(self.world.table.version, version)

    def test_a_file_can_change_at_any_step_of_it(self):
        table = self.world.table
        for steps in range(8):
            self.change_as_an_old_server(self.home.create_file(ROOT, "a", b"1"))
            file = self.run_now(self.home.find(ROOT, "a"))
            self.run_now(table.delete(ROW, NODES[file.id].name))
            table.hold = lambda row: row == ROW
            running = Deferred.fromCoroutine(build_index(self.files.as_owner("ann")))
            for _ in range(steps):
                if table.held:
                    table.release_one(0)
            table.hold = lambda row: False
            self.run_now(self.home.rename(Item(ROOT, "a"), f"b{steps}"))
            while table.held:
                table.release_one(0)
            self.successResultOf(running)
            _, found = self.run_now(self.files.tree("ann").find_id(file.id))
            self.assertEqual(found.name, f"b{steps}")
            self.run_now(self.world.check_index())
