"""Exporting, handing over and deleting the files of an owner who leaves."""

import itertools
import json
import re

import msgspec
from argon2 import PasswordHasher
from twisted.internet.defer import Deferred

from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.base.locks import Lock
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.home.searches import search_names
from penncloud.services.files.lifecycle import inheritance
from penncloud.services.files.lifecycle.inheritance import CannotTransfer
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.cells import MAX_DEPTH
from penncloud.services.files.tree.entries import ROOT, Item, NoSuchEntry
from penncloud.services.files.writing.space import Space
from penncloud.services.identity.accounts import Accounts
from penncloud.store.table import Unavailable
from tests.harness.clouds import cloud_on
from tests.services.files.case import FilesCase
from tests.services.unreliable_table import UnreliableTable

ANNS_FILES = {"Trip": {"Empty": {}, "plan.txt": b"third", "video": b"one two"}, "zero": b""}


class LeavingCase(FilesCase):
    """Ann has something of every kind. She shares with bob and cy, and cy shares with her."""

    def setUp(self):
        super().setUp()
        self.use(self.world.table)
        self.run_now(self.populate())

    def use(self, table, quota_bytes=0):
        """Continue with a new server on this table."""
        self.table = table
        self.cloud = cloud_on(table, self.world.environment, quota_bytes)
        self.files, self.feature = self.cloud.files, self.cloud.feature(FilesFeature)

    async def populate(self):
        files, ann = self.files, self.files.home("ann")
        hasher = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
        accounts = Accounts(self.table, self.world.environment, hasher)
        for user in ("ann", "bob", "cy"):
            await accounts.create(user, "a good password")
        self.trip = await ann.create_folder(ROOT, "Trip", created=100.0)
        await ann.create_folder(self.trip.id, "Empty", modified=200.0)
        await self.world.upload(self.trip.id, "plan.txt", b"first")
        for content, modified in ((b"second", 300.0), (b"third", 400.0)):
            self.world.time += 100
            self.plan = await ann.create_file(
                self.trip.id, "plan.txt", content, overwrite=True, modified=modified
            )
        await ann.create_file(ROOT, "zero", b"")
        await self.send_parts("ann", "done", b"one ", b"two")
        video = await files.partial_uploads("ann").finish("done", self.trip.id, "video")
        await self.send_parts("ann", "unfinished", b"half")
        await (await ann.upload(ROOT, "in flight")).write(bytes(CHUNK_BYTES))
        old = await ann.create_folder(ROOT, "Old")
        self.letter = await self.world.upload(old.id, "letter", b"draft")
        await ann.create_file(old.id, "letter", b"sent", overwrite=True)
        shares = files.shares("ann")
        self.link = await shares.create_link(self.plan, password_hash="secret hash")
        self.dead_link = await shares.create_link(old, expires=1e12)
        await shares.share(old, "cy", can_edit=False)
        await ann.delete([Item(ROOT, "Old")])
        await shares.share(self.trip, "bob", can_edit=False)
        await shares.share(self.trip, "cy", can_edit=True)
        theirs = await files.home("cy").create_folder(ROOT, "Cy's")
        await files.shares("cy").share(theirs, "ann", can_edit=True)
        upload = await ann.upload((await ann.lookup(["Cy's"])).id, "gift")
        await upload.write(b"from ann")
        gift = await upload.finish()
        lock = Lock("token", ("Cy's", "gift"), True, False, "", self.world.time + 600, "ann")
        await (await ann.places.locks(["Cy's"])).add(lock)
        for favourite in (self.plan, gift):
            await Favourites(files.as_owner("ann")).mark(favourite, is_favourite=True)
        for entry in (self.plan, self.letter, video):
            await self.table.put(b"preview/" + entry.blob.id.encode(), b"thumbnail", b"WebP")
        await self.table.put(b"file-names/ann", b"v2/saved", b"v2/1")

    async def send_parts(self, user, upload_id, *contents):
        uploads = self.files.partial_uploads(user)
        await uploads.create(upload_id)
        for number, content in enumerate(contents):
            part = await uploads.write_part(upload_id, number)
            await part.write(content)
            await part.finish()

    async def leave(self, new_owner=""):
        if new_owner:
            await self.feature.hand_over("ann", new_owner)
        await self.feature.delete("ann")

    async def snapshot(self, user, folder_id=ROOT):
        home, found = self.files.home(user), {}
        for entry in (await home.list(folder_id)).entries:
            is_folder = entry.is_folder
            content = self.snapshot(user, entry.id) if is_folder else read(home.read(entry))
            found[entry.name] = await content
        return found

    def rows(self, prefix):
        return [row for row, cells in self.table.rows().items() if cells and row.startswith(prefix)]

    def used(self, owner):
        return self.run_now(self.feature.usage(owner))


async def read(pieces):
    return b"".join([piece async for piece in pieces])


class ExportTests(LeavingCase):
    async def export(self):
        return {
            file.path: (file.content and await read(file.content), file.modified)
            async for file in self.feature.export("ann")
        }

    def test_files_trash_and_versions(self):
        version = self.table.version
        exported = self.run_now(self.export())
        self.assertEqual(self.table.version, version)
        self.assertEqual(
            {path: content for path, (content, _) in exported.items() if ".json" not in path},
            {
                "home": None,
                "home/Trip": None,
                "home/Trip/Empty": None,
                "home/Trip/plan.txt": b"third",
                "home/Trip/video": b"one two",
                "home/zero": b"",
                "trash/1/Old": None,
                "trash/1/Old/letter": b"sent",
                "versions/home/Trip/plan.txt/plan (1).txt": b"first",
                "versions/home/Trip/plan.txt/plan (2).txt": b"second",
                "versions/trash/1/Old/letter/letter (1)": b"draft",
            },
        )
        paths = "home/Trip/Empty", "versions/home/Trip/plan.txt/plan (2).txt", "home/Trip/plan.txt"
        self.assertEqual([exported[path][1] for path in paths], [200, 300, 400])

    def test_shares_favourites_and_links_without_secrets(self):
        exported = self.run_now(self.export())
        shares, favourites, links = (
            json.loads(exported[f"{name}.json"][0]) for name in ("shares", "favourites", "links")
        )
        self.assertCountEqual(
            [(each["path"], each["with"], each["can_edit"]) for each in shares["given"]],
            [("Trip", "bob", False), ("Trip", "cy", True), (None, "cy", False)],
        )
        self.assertEqual(shares["received"], [{"path": "Cy's", "owner": "cy"}])
        self.assertEqual(favourites, ["Trip/plan.txt", "Cy's/gift"])
        self.assertCountEqual(
            [(each["path"], each["has_password"]) for each in links],
            [("Trip/plan.txt", True), (None, False)],
        )
        self.assertNotRegex(json.dumps(links), f"secret|{re.escape(self.link.token)}")


class HandOverTests(LeavingCase):
    def test_files_arrive_with_times_and_versions(self):
        chunks = set(self.rows(b"blob/"))
        self.run_now(self.leave("bob"))
        self.assertEqual(self.run_now(self.snapshot("bob")), {"ann": ANNS_FILES})
        self.assertLess(set(self.rows(b"blob/")), chunks)
        bob = self.files.home("bob")
        trip = self.run_now(bob.lookup(["ann", "Trip"]))
        self.assertEqual((trip.created, trip.modified, trip.size), (100, self.world.time, 12))
        self.assertEqual((self.run_now(bob.root()).size, self.used("bob")), (12, 23))
        self.world.time += 100
        plan = self.run_now(bob.create_file(trip.id, "plan.txt", b"fourth", overwrite=True))
        versions = self.run_now(bob.versions(plan))
        contents = [self.run_now(read(bob.read(each.of(plan)))) for each in versions]
        self.assertEqual(contents, [b"first", b"second", b"third"])
        self.assertEqual([each.modified for each in versions[1:]], [300, 400])
        found = self.run_now(search_names(bob, "video", 10))
        self.assertEqual([folder.names for folder, _ in found], [("ann", "Trip")])

    def test_shares_and_links_lead_to_the_heir(self):
        self.run_now(self.leave("bob"))
        cy = self.files.home("cy")
        trip = self.run_now(cy.lookup(["Trip"]))
        self.assertEqual(trip.owner, "bob")
        self.run_now(cy.create_file(trip.id, "new", b"by cy"))
        self.assertEqual(self.run_now(self.snapshot("bob"))["ann"]["Trip"]["new"], b"by cy")
        [paused] = self.run_now(self.cloud.given_access.paused("bob"))
        self.run_now(paused.resume("bob"))
        opened = self.run_now(self.files.open_link(self.link.token))
        resumed = msgspec.structs.replace(self.link, widened=opened.link.widened)
        self.assertEqual((opened.owner, opened.link), ("bob", resumed))
        self.assertEqual(self.rows(b"link/"), [b"link/" + self.link.token.encode()])

    def test_only_the_contents_of_the_heir_remain(self):
        self.run_now(self.leave("bob"))
        self.assertEqual((self.rows(b"files/ann"), len(self.rows(b"preview/"))), ([], 2))
        for owner in ("bob", "cy"):
            self.run_now(self.feature.delete(owner))
        for prefix in (b"blob/", b"preview/", b"file", b"link/"):
            self.assertEqual(self.rows(prefix), [])

    def test_name_that_is_taken(self):
        self.run_now(self.files.home("bob").create_file(ROOT, "ann", b"mine"))
        self.run_now(self.leave("bob"))
        self.assertEqual(
            self.run_now(self.snapshot("bob")), {"ann": b"mine", "ann (2)": ANNS_FILES}
        )

    def test_heir_without_an_account(self):
        self.run_now(self.leave("team"))
        self.assertEqual(self.run_now(self.snapshot("team")), {"ann": ANNS_FILES})
        self.assertEqual(self.run_now(self.snapshot("bob")), {"Trip": ANNS_FILES["Trip"]})

    def test_group_as_heir_that_had_a_share(self):
        self.run_now(self.cloud.groups.create("team"))
        self.run_now(self.cloud.groups.update("team", members=["cy"], has_folder=True))
        zero = self.run_now(self.files.home("ann").lookup(["zero"]))
        self.run_now(self.files.shares("ann").share(zero, "team", can_edit=False, is_group=True))
        self.run_now(self.leave("team"))
        self.run_now(self.feature.delete("ann"))
        seen = self.run_now(self.snapshot("cy"))
        self.assertEqual(seen["team"], {"ann": ANNS_FILES})
        self.assertNotIn("zero", seen)

    def test_share_in_the_trash_of_the_heir(self):
        bob = self.files.home("bob")
        self.run_now(bob.delete([Item(ROOT, "Trip")]))
        self.run_now(self.leave("bob"))
        self.run_now(bob.trash.empty())
        self.run_now(self.files.tree("bob").find_id(self.plan.id))

    def test_no_folder_without_files(self):
        self.run_now(self.feature.hand_over("bob", "team"))
        self.run_now(self.feature.hand_over("nobody", "team"))
        self.assertEqual(self.rows(b"files/team") + self.rows(b"files/nobody"), [])

    def test_leaver_keeps_only_received_shares_and_can_change_nothing(self):
        before = self.run_now(self.snapshot("ann"))
        ann = self.files.home("ann")
        upload = self.run_now(ann.upload(self.trip.id, "plan.txt", overwrite=True))
        self.run_now(self.feature.hand_over("ann", "bob"))
        self.fails(upload.finish(), NoSuchEntry)
        self.fails(ann.delete([Item(ROOT, "Trip")]), NoSuchEntry)
        self.fails(Space(self.files.as_owner("ann")).delete_all_versions(), NoSuchEntry)
        self.assertEqual(self.run_now(self.snapshot("ann")), {"Cy's": before["Cy's"]})
        self.fails(self.feature.check_transfer("ann", "cy"), CannotTransfer)

    def test_files_and_versions_need_space_but_not_the_trash(self):
        version = self.table.version
        self.assertEqual(self.run_now(self.feature.check_transfer("ann", "bob")), 23)
        self.assertEqual(self.table.version, version)

    def test_depth(self):
        ann, folder_id = self.files.home("ann"), ROOT
        for _ in range(MAX_DEPTH):
            self.run_now(self.feature.check_transfer("ann", "bob"))
            folder_id = self.run_now(ann.create_folder(folder_id, "d")).id
        self.fails(self.feature.check_transfer("ann", "bob"), CannotTransfer)

    def test_folder_that_needs_several_mutations(self):
        ann = self.files.home("ann")
        for number in range(70):
            self.run_now(ann.create_folder(self.trip.id, f"folder {number}"))
            for content in (b"old", b"new"):
                self.run_now(ann.create_file(self.trip.id, f"{number}", content, overwrite=True))
        trip = self.run_now(self.snapshot("ann", self.trip.id))
        self.run_now(self.leave("bob"))
        self.assertEqual(self.run_now(self.snapshot("bob"))["ann"]["Trip"], trip)
        self.assertEqual(self.used("bob"), 23 + 70 * 6)

    def test_upload_whose_server_died_after_creating_the_file(self):
        """Cy's upload still has the parts, which must not expire now that they are bob's file."""
        self.run_now(self.send_parts("cy", "up", b"from ", b"cy"))
        trip = self.run_now(self.files.home("cy").lookup(["Trip"]))
        self.table.is_row_unavailable = lambda row: (
            row == b"files/cy"
            and any(column.endswith(b"/late") for column in self.table.columns(b"files/ann"))
        )
        self.run_now(self.files.partial_uploads("cy").finish("up", trip.id, "late"))
        self.table.is_row_unavailable = lambda row: False
        self.run_now(self.leave("bob"))
        for _ in range(2):
            self.world.time += 10 * 86_400
            self.run_now(self.files.clean_up("cy"))
        self.assertEqual(self.run_now(self.snapshot("bob"))["ann"]["Trip"]["late"], b"from cy")


class DeletionTests(LeavingCase):
    def test_only_what_others_hold_remains(self):
        self.run_now(self.leave())
        self.assertEqual(self.run_now(self.snapshot("cy")), {"Cy's": {"gift": b"from ann"}})
        self.assertEqual(len(self.rows(b"blob/")), 1)
        for prefix in (b"files/ann", b"file-names/", b"preview/", b"link/"):
            self.assertEqual(self.rows(prefix), [])
        self.fails(self.files.open_link(self.link.token), NoSuchLink)
        self.assertEqual(self.run_now(self.files.held_locks("cy")), [])
        for user in ("bob", "cy"):
            self.assertEqual(self.run_now(self.files.tree(user).mounts()), {})

    def test_owner_without_files(self):
        version = self.table.version
        self.run_now(self.feature.delete("nobody"))
        self.assertEqual(self.table.version, version)


class InterruptionTests(LeavingCase):
    def setUp(self):
        super().setUp()
        self.patch(inheritance, "_COPIED_AT_ONCE", 2)
        self.original = self.table

    def start_again(self):
        rows = {row: cells.copy() for row, cells in self.original.rows().items()}
        self.use(UnreliableTable(version=self.original.version, rows=rows))

    def cells(self):
        """Return all cells, without the random id of the heir's new folder and the numbers of versions."""
        folder = self.run_now(self.files.tree("bob").find(ROOT, "ann"))
        new_id = folder.id.encode() if folder else b"new"
        cells = [
            (
                row,
                re.sub(rb"^(version/\w+)/\w+", rb"\1", column.replace(new_id, b"new")),
                re.sub(rb',"since":\d+', b"", value.replace(new_id, b"new")),
            )
            for row, found in self.table.rows().items()
            for column, (_, value) in found.items()
            if not row.startswith(b"jobs/")
        ]
        return sorted(cells, key=lambda cell: cell[:2])

    def check_each_write(self, new_owner):
        self.start_again()
        self.run_now(self.leave(new_owner))
        expected = self.cells()
        for writes in itertools.count():
            for loses_responses in (False, True):
                self.start_again()
                self.table.mutations_left, self.table.loses_responses = writes, loses_responses
                died = Deferred.fromCoroutine(self.leave(new_owner))
                if died.result is None:
                    self.assertGreater(writes, 30)
                    return
                self.failureResultOf(died, Unavailable)
                self.table.mutations_left = None
                self.use(self.table)
                self.run_now(self.leave(new_owner))
                self.assertEqual(self.cells(), expected, f"after {writes} writes")

    def test_deletion(self):
        self.check_each_write("")

    def test_hand_over_and_deletion(self):
        self.check_each_write("bob")

    def test_heir_sees_all_or_nothing_and_deletion_completes_the_copy(self):
        for writes in range(4, 18):
            self.start_again()
            self.table.mutations_left = writes
            Deferred.fromCoroutine(self.feature.hand_over("ann", "team")).addErrback(
                lambda failure: failure.trap(Unavailable)
            )
            self.table.mutations_left = None
            self.assertIn(self.run_now(self.snapshot("team")), ({}, {"ann": ANNS_FILES}))
            self.run_now(self.feature.delete("ann"))
            self.assertEqual(self.run_now(self.snapshot("team")), {"ann": ANNS_FILES})

    def test_two_servers_at_once(self):
        self.start_again()
        self.run_now(self.leave("bob"))
        expected = self.cells()
        for steps in range(40):
            self.start_again()

            def hand_over():
                return self.feature.hand_over("ann", "bob")

            for run in self.table.interleave(b"files/bob", hand_over, steps, hand_over):
                self.successResultOf(run)
            self.run_now(self.feature.delete("ann"))
            self.assertEqual(self.cells(), expected, f"after {steps} steps")
