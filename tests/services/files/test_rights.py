"""Each way to read or change somebody else's files checks the right by itself."""

from penncloud.services.base.rights import Right
from penncloud.services.files.home.upload_rights import editable_trees, find_destination
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.files.tree.entries import ROOT, Item, NoSuchEntry, ReadOnly, SharedEntry
from tests.services.rights_case import RightsCase


class SharedFilesCase(RightsCase):
    """alice has `docs/plan.txt`, with an earlier version. bob has `own.txt`."""

    async def setUp(self):
        await super().setUp()
        self.files = self.cloud.files
        self.alice, self.bob = self.files.home("alice"), self.files.home("bob")
        self.shares = self.files.shares("alice")
        self.docs = await self.alice.create_folder(ROOT, "docs")
        await self.alice.create_file(self.docs.id, "plan.txt", b"first")
        self.plan = await self.alice.create_file(
            self.docs.id, "plan.txt", b"second", overwrite=True
        )
        await self.bob.create_file(ROOT, "own.txt", b"mine")

    async def share_docs(self, *, can_edit):
        """Return the id that the folder has for bob."""
        await self.shares.share(self.docs, "bob", can_edit=can_edit)
        return (await self.bob.resolve(["docs"])).id

    async def names(self, home, folder_id=ROOT):
        return [each.name for each in (await home.list(folder_id)).entries]


class ReaderTests(SharedFilesCase):
    async def setUp(self):
        await super().setUp()
        self.folder = await self.share_docs(can_edit=False)
        self.item, self.own = Item(self.folder, "plan.txt"), Item(ROOT, "own.txt")

    async def test_cannot_restore_a_version(self):
        [version] = await self.alice.versions(self.plan)
        await self.refuses(ReadOnly, self.bob.restore_version(self.item, version.number))

    async def test_cannot_create_anything(self):
        await self.refuses(ReadOnly, self.bob.create_folder(self.folder, "new"))
        await self.refuses(ReadOnly, self.bob.create_file(self.folder, "new", b"x"))
        await self.refuses(ReadOnly, self.bob.copy(self.own, self.folder))
        await self.refuses(ReadOnly, self.bob.move([self.own], self.folder))

    async def test_cannot_delete_or_move_away(self):
        for result in (await self.bob.delete([self.item]), await self.bob.move([self.item], ROOT)):
            self.assertRaises(ReadOnly, result.single)

    async def test_cannot_use_the_owners_space_for_an_upload(self):
        await self.refuses(ReadOnly, find_destination(self.bob.places, self.folder))
        await self.refuses(ReadOnly, find_destination(self.bob.places, self.folder, "plan.txt"))
        self.assertEqual(await editable_trees(self.bob.places), {})

    async def test_cannot_take_the_steps_of_a_program_that_saves(self):
        await self.refuses(
            ReadOnly, self.bob.transfers.undelete_target(self.own, self.folder, "old.txt")
        )
        await self.refuses(ReadOnly, self.bob.transfers.undelete_target(self.item, ROOT, "old.txt"))

    async def test_cannot_put_a_file_aside_for_saving(self):
        await self.shares.share(self.plan, "bob", can_edit=False)
        await self.refuses(ReadOnly, self.bob.rename(Item(ROOT, "plan.txt"), "plan.txt~"))

    async def test_list_shows_the_share_as_read_only(self):
        entries = (await self.bob.list(ROOT)).entries
        self.assertEqual([each.name for each in entries if each.is_read_only], ["docs"])


class EditorTests(SharedFilesCase):
    async def setUp(self):
        await super().setUp()
        self.folder = await self.share_docs(can_edit=True)

    async def test_cannot_undo_a_deletion_after_becoming_a_reader(self):
        [trash_id] = (await self.bob.delete([Item(self.folder, "plan.txt")])).trash_ids
        await self.share_docs(can_edit=False)
        await self.refuses(ReadOnly, self.bob.restore(trash_id))

    async def test_cannot_undo_a_deletion_in_a_folder_that_has_left_the_share(self):
        inner = await self.bob.create_folder(self.folder, "inner")
        await self.bob.create_file(inner.id, "note", b"x")
        [trash_id] = (await self.bob.delete([Item(inner.id, "note")])).trash_ids
        await self.alice.move([Item(self.docs.id, "inner")], ROOT)
        await self.refuses(NoSuchEntry, self.bob.restore(trash_id))

    async def test_cannot_complete_a_saving_after_becoming_a_reader(self):
        await self.bob.rename(Item(self.folder, "plan.txt"), "earlier.txt")
        await self.bob.create_file(self.folder, "plan.txt", b"third")
        await self.share_docs(can_edit=False)
        await self.refuses(ReadOnly, self.bob.delete_replaced(Item(self.folder, "earlier.txt")))

    async def test_cannot_move_another_share_into_the_folder(self):
        other = await self.files.home("carol").create_folder(ROOT, "other")
        await self.files.shares("carol").share(other, "bob", can_edit=True)
        inner = await self.bob.create_folder(self.folder, "inner")
        result = await self.bob.move([Item(ROOT, "other")], inner.id)
        self.assertRaises(SharedEntry, result.single)

    async def test_cannot_link_the_share_or_the_whole_home(self):
        for entry in (await self.bob.lookup(["docs"]), await self.bob.root()):
            await self.refuses(CannotShare, self.files.shares("bob").create_link(entry))


class EndedRightTests(SharedFilesCase):
    async def test_share_of_a_disabled_owner_is_neither_listed_nor_opened(self):
        folder = await self.share_docs(can_edit=True)
        await self.accounts.set_enabled("alice", False)
        self.assertEqual(await self.names(self.bob), ["own.txt"])
        await self.refuses(NoSuchEntry, self.bob.list(folder))

    async def test_disabling_the_owner_changes_the_stamp_for_open_pages(self):
        before = await self.cloud.grants.stamp("files", "alice", self.docs.id)
        await self.accounts.set_enabled("alice", False)
        self.assertNotEqual(await self.cloud.grants.stamp("files", "alice", self.docs.id), before)

    async def test_link_of_a_disabled_owner_does_not_open(self):
        link = await self.shares.create_link(self.docs)
        await self.accounts.set_enabled("alice", False)
        await self.refuses(NoSuchLink, self.files.open_link(link.token))

    async def test_former_member_loses_a_share_before_the_cleanup(self):
        await self.shares.share(self.docs, "lab", can_edit=True, is_group=True)
        await self.change_lab_without_cleanup(members=["alice"])
        self.assertEqual(await self.names(self.bob), ["own.txt"])

    async def test_team_folder_that_is_switched_off_is_gone_before_the_cleanup(self):
        await self.groups.update("lab", has_folder=True)
        folder = (await self.bob.teams.get("lab")).place.shared
        await self.change_lab_without_cleanup(has_folder=False)
        await self.refuses(NoSuchEntry, self.bob.teams.get("lab"))
        rights = await self.cloud.grants.accesses("files", {"lab": [folder]}, "bob")
        self.assertEqual({key: x.right for key, x in rights.items()}, {("lab", folder): Right.NONE})

    async def test_file_that_was_put_aside_does_not_return_when_its_share_has_ended(self):
        await self.shares.share(self.plan, "bob", can_edit=True)
        await self.bob.rename(Item(ROOT, "plan.txt"), "plan.txt~")
        await self.accounts.set_enabled("alice", False)
        await self.bob.rename(Item(ROOT, "own.txt"), "plan.txt")
        self.assertEqual((await self.bob.lookup(["plan.txt"])).owner, "")

    async def test_deleted_file_does_not_return_when_its_share_has_ended(self):
        await self.shares.share(self.plan, "bob", can_edit=True)
        await self.bob.delete([Item(ROOT, "plan.txt")])
        await self.accounts.set_enabled("alice", False)
        self.assertFalse(
            await self.bob.transfers.undelete_target(Item(ROOT, "own.txt"), ROOT, "plan.txt")
        )

    async def test_upload_does_not_finish_in_the_storage_of_a_former_owner(self):
        upload = await self.bob.upload(await self.share_docs(can_edit=True), "new.txt")
        await self.delete_user("alice", new_owner="carol")
        await self.refuses(NoSuchEntry, upload.finish(), "a different owner")
