"""A restored calendar gets its shares and link back, and a restored contact its groups."""

from penncloud.services.base.trash import KEPT_S
from penncloud.services.base.user_trash import UNDO_S, UserTrash
from penncloud.services.calendars.cells import LINK_ROW
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.contacts.feature import ContactsFeature
from penncloud.services.contacts.fields import group_card, with_member
from penncloud.services.contacts.groups import card_members, rename_group
from penncloud.services.identity.accounts import Revocation
from penncloud.store.table import Unavailable
from tests.harness.guests import allow_guests
from tests.services.calendars.invitations import KIM, TrashCase


class CalendarAccessTests(TrashCase):
    async def setUp(self):
        await super().setUp()
        self.sharing = self.feature.sharing
        await self.sharing.share(self.work, ["bob"], "write")
        await self.sharing.share(self.work, ["lab"], "busy")
        self.link = await self.sharing.set_link(self.work, "read")

    async def item(self):
        [item] = await self.bin.items("ada", 9, None)
        return item

    async def restore_all(self):
        item = await self.item()
        return await self.bin.restore("ada", item.key, [each.key for each in item.access])

    async def state(self):
        view = await self.calendars.open("ada", "work")
        shares = {each.name: each.right for each in await self.sharing.shares(view)}
        return shares, await self.sharing.link(view)

    async def test_all_is_offered_by_name_and_works_only_after_restoring(self):
        before, news = await self.state(), await self.news("bob")
        await self.delete_work()
        await self.wait(4000)
        labels = [each.label for each in (await self.item()).access]
        self.assertEqual(
            labels, ["bob (can edit)", "lab (free/busy only)", "Public link (all details)"]
        )
        secret = self.link.path.rpartition("/")[2]
        with self.assertRaises(NoSuchCollection):
            await self.sharing.open_link("ada", secret)
        with self.assertRaises(NoSuchCollection):
            await self.calendars.open("bob", "ada~work")
        self.assertEqual((await self.restore_all()).remarks, ())
        self.assertEqual(await self.state(), before)
        self.assertTrue((await self.calendars.open("bob", "ada~work")).can_write)
        self.assertTrue((await self.sharing.open_link("ada", secret)).can_read)
        self.assertEqual((await self.feature.links.find(self.link.path)).state, "active")
        self.assertLessEqual(set(await self.news("bob")), set(news))

    async def test_only_the_selected_access_returns(self):
        await self.delete_work()
        restored = await self.bin.restore("ada", (await self.item()).key, ["share:lab", "share:cy"])
        self.assertEqual(await self.state(), ({"lab": "busy"}, None))
        self.assertRegex(restored.remarks[0], "not restored: bob.*Public link")
        self.assertFalse(await LINK_ROW.open(self.table).has_any())

    async def test_disabled_user_and_deleted_group_get_nothing(self):
        await self.delete_work()
        await self.cloud.accounts.set_enabled("bob", enabled=False)
        await self.cloud.deletions.delete_group("lab", actor="ada", is_confirmed=True)
        restored = await self.restore_all()
        self.assertEqual(await self.state(), ({}, self.link))
        self.assertRegex(" ".join(restored.remarks), "bob.*disabled.*lab.*deleted")

    async def test_renamed_users_keep_their_shares_under_the_current_name(self):
        await self.delete_work()
        for old, new in (("bob", "rob"), ("ada", "ada.king")):
            await self.cloud.renaming.rename("root", old, new)
        for is_enabled in (False, True):
            await self.cloud.accounts.set_enabled("bob", enabled=is_enabled)
            self.assertEqual((await self.item()).access[0].label, "rob (can edit)")
        self.assertEqual((await self.restore_all()).remarks, ())
        self.assertTrue((await self.calendars.open("bob", "ada~work")).can_write)

    async def test_namesake_gets_nothing(self):
        await self.delete_work()
        await self.cloud.deletions.start("bob", actor="ada", erase_now=True)
        for _ in range(3):
            await self.wait(4000)
        await self.cloud.deletions.release("bob", actor="ada")
        await self.cloud.accounts.create_without_password("bob")
        await self.restore_all()
        self.assertEqual((await self.state())[0], {"lab": "busy"})

    async def test_nothing_returns_after_the_owner_was_revoked(self):
        await self.delete_work()
        await self.cloud.accounts.revoke("ada", Revocation())
        await self.restore_all()
        self.assertEqual(await self.state(), ({}, None))

    async def test_administrator_sees_and_revokes_the_link_in_the_trash(self):
        await self.delete_work()
        [link] = await self.feature.links.following("", 9, "")
        self.assertEqual(link.state, "deleted")
        await self.feature.links.delete(link)
        self.assertIn("administrator", (await self.restore_all()).remarks[0])
        self.assertIsNone((await self.state())[1])

    async def test_guest_returns_only_while_guests_are_allowed(self):
        await allow_guests(self.cloud)
        await self.sharing.share(self.work, ["eve@far.example"], "read")
        await self.delete_work()
        self.assertIn("eve@far.example (can view)", str((await self.restore_all()).access))
        await self.delete_work()
        await self.cloud.settings.change("admin", guests="off")
        await self.restore_all()
        self.assertEqual(list((await self.state())[0]), ["bob", "lab"])

    async def test_interrupted_restore_can_be_repeated_with_all_shares(self):
        def fail_once(request):
            if "to/calendars" in repr(request) and "created" in repr(request) and not failed:
                failed.append(request)
                raise Unavailable("down")

        before, failed = await self.state(), []
        await self.delete_work()
        self.table.before(["put", "mutate"], fail_once)
        with self.assertRaises(Unavailable):
            await self.restore_all()
        await self.restore_all()
        self.assertEqual(await self.state(), before)

    async def test_expiry_removes_the_entry_of_the_link(self):
        await self.delete_work()
        await self.wait(400)
        await self.wait(KEPT_S)
        self.assertFalse(await LINK_ROW.open(self.table).has_any())

    async def test_undo_restores_all_access_for_a_short_time(self):
        before, trash = await self.state(), UserTrash({"calendars": self.bin}, "ada")
        key = await self.calendars.delete(self.work)
        await trash.undo(f"calendars:{key}", self.environment.now())
        self.assertEqual(await self.state(), before)
        key = await self.calendars.delete(await self.calendars.open("ada", "work"))
        self.assertIsNone(await trash.undo(f"calendars:{key}", self.environment.now() + UNDO_S + 1))


class ContactGroupTests(TrashCase):
    async def setUp(self):
        await super().setUp()
        self.bin = self.cloud.feature(ContactsFeature).trash()
        self.book = await self.cloud.address_books.open("ada", "default")
        kim, _ = await self.book.put("k.vcf", KIM)
        choir = with_member(group_card("g", "Choir"), kim.uid, is_member=True)
        await self.book.put("g.vcf", choir.encode())
        await self.book.delete("k.vcf")

    async def test_contact_rejoins_a_group_that_an_app_has_emptied_and_renamed(self):
        await self.book.put("g.vcf", group_card("g", "Singers").encode())
        remarks = (await self.restore("Kim")).remarks
        self.assertEqual(await card_members(self.book, "Singers"), ["k.vcf"])
        self.assertEqual(remarks, ("The group “Club” no longer existed, and was created again.",))

    async def test_deleted_group_is_named(self):
        await rename_group(self.book, "Choir", "")
        self.assertIn("“Choir”, which has been deleted", (await self.restore("Kim")).remarks[-1])
