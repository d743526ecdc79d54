"""Editing sessions of Word files: versions, the lock, conflicts and the check of each save."""

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.base.locks import Lock, Locked
from penncloud.services.files.documents.access import Guest
from penncloud.services.files.tree.entries import ROOT, Denied, Item, NoSuchEntry, ReadOnly
from penncloud.services.files.word.locking import HANDOVER_S, LOCK_S, OWN_HANDOVER_S, token_of
from penncloud.services.files.word.saving import WouldLose
from penncloud.services.identity.grants import Terms
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.word.word_files import CannotOpen
from penncloud.store.table import Unavailable
from tests.harness.clouds import cloud_on
from tests.services.files.case import ROW, run_now
from tests.services.files.word_case import ORIGINAL, WordWorld

PATH = ("docs", "plan.docx")


class WordCase(TestCase):
    def setUp(self):
        self.world = WordWorld()
        run_now(self.world.create())
        self.ann = run_now(self.world.open("ann"))
        self.bob = run_now(self.world.open("bob"))

    def fails(self, coroutine, kind):
        self.failureResultOf(Deferred.fromCoroutine(coroutine), kind)

    def app_lock(self, path=PATH, *, is_deep=False):
        return Lock("urn:app", path, True, is_deep, "", self.world.time + 600, "ann")

    async def visitor(self, **options):
        link = await self.world.shares.create_link(self.world.docs, **options)
        return await self.world.open(Guest(link.token, "", "Vera"))

    async def news(self):
        cloud = cloud_on(self.world.table, self.world.environment)
        return (await cloud.notifications.news("ann")).notifications

    async def check(self, content, versions):
        found = await self.world.text(), await self.world.versions()
        self.assertEqual(found, (content, versions))


class SavingTests(WordCase):
    async def test_opening_changes_nothing_and_locks_nothing(self):
        await self.check(ORIGINAL, [])
        self.assertEqual(await self.world.locks.all(), [])

    async def test_a_session_makes_one_version_and_one_activity(self):
        for word in (b"a", b"b", b"c"):
            self.world.time += 100
            await self.bob.type(word)
        await self.check(b"PK picture a b c", [ORIGINAL])
        activity = await self.world.files.activity("ann", self.world.docs.id)
        self.assertEqual([x.action for x in activity if x.actor == "bob"], ["changed"])

    async def test_a_long_pause_and_another_session_each_begin_a_version(self):
        await self.ann.type(b"a")
        self.world.time += 600
        await self.ann.type(b"b")
        await self.bob.load()
        await self.bob.type(b"c")
        await self.check(b"PK picture a b c", [ORIGINAL, b"PK picture a", b"PK picture a b"])

    async def test_a_repeated_or_late_save_has_no_effect(self):
        first, second = self.ann.edit(b"PK picture a"), self.ann.edit(b"PK picture a b")
        for save in (first, first, second, first, second):
            self.assertEqual((await self.ann.send(save)).session.outcome, "saved")
        await self.check(b"PK picture a b", [ORIGINAL])

    async def test_a_late_save_does_not_return_after_an_undo(self):
        late = self.ann.edit(b"PK picture a")
        await self.ann.send(self.ann.edit(ORIGINAL))
        await self.ann.send(late)
        await self.check(ORIGINAL, [])

    async def test_each_write_of_a_save_can_fail_with_or_without_effect(self):
        table, words = self.world.table, [ORIGINAL]
        for loses_responses in (False, True):
            for writes in range(5):
                words.append(b"%d" % len(words))
                save = self.ann.edit(b" ".join(words))
                table.mutations_left, table.loses_responses = writes, loses_responses
                try:
                    await self.ann.send(save)
                except Unavailable:
                    self.ann.service = self.world.frontends[writes % 2]
                table.mutations_left = None
                await self.ann.send(save)
                await self.check(save.content, [ORIGINAL])

    async def test_a_save_follows_a_rename_and_a_move_to_another_owner(self):
        await self.ann.type(b"a")
        bob = self.world.files.home("bob")
        await self.bob.load()
        await self.world.home.rename(Item(self.world.docs.id, "plan.docx"), "new.docx")
        await self.bob.type(b"b")
        docs = await bob.lookup(["docs"])
        (await bob.move([Item(docs.id, "new.docx")], ROOT)).single()
        self.assertEqual((await self.bob.type(b"c")).session.outcome, "saved")
        moved = await bob.lookup(["new.docx"])
        self.assertEqual(await self.world.content(moved), b"PK picture a b c")

    async def test_a_deleted_file_is_not_created_again(self):
        await self.world.home.delete([Item(self.world.docs.id, "plan.docx")])
        self.fails(self.ann.type(b"a"), NoSuchEntry)
        self.assertEqual(await self.world.snapshot(), {"docs": {}})

    async def test_the_cleanup_forgets_sessions_and_their_tabs_go_on(self):
        await self.ann.type(b"a")
        self.assertTrue([x for x in self.world.table.columns(ROW) if b"word-session" in x])
        self.world.time += 5 * 86_400
        await self.world.files.clean_up("ann")
        self.assertFalse([x for x in self.world.table.columns(ROW) if b"word-session" in x])
        self.assertEqual((await self.ann.type(b"b")).session.outcome, "saved")


class CheckTests(WordCase):
    async def test_a_loss_replaces_nothing_until_that_loss_is_accepted(self):
        with self.assertRaisesRegex(WouldLose, "^1 picture is missing.$"):
            await self.ann.send(self.ann.edit(b"PK a"))
        await self.check(ORIGINAL, [])
        await self.ann.save_anyway(b"PK a")
        await self.ann.type(b"picture")
        self.fails(self.ann.send(self.ann.edit(b"PK b")), WouldLose)

    async def test_a_save_waits_while_it_cannot_be_checked(self):
        self.world.word_files.is_broken = True
        self.fails(self.ann.type(b"a"), Unavailable)
        await self.check(ORIGINAL, [])

    async def test_leftovers_are_stored_nowhere_and_cause_no_conflict(self):
        await self.ann.type(b"leftover a")
        await self.ann.type(b"b")
        await self.bob.type(b"leftover c")
        files = {"plan.docx": b"PK picture a b", "plan (conflict copy).docx": b"PK picture c"}
        self.assertEqual(await self.world.snapshot(), {"docs": files})

    async def test_a_loss_keeps_the_content_before_it_and_is_told_until_the_tab_hears(self):
        await self.ann.type(b"a")
        await self.ann.save_anyway(b"PK a b")
        receipt = await self.ann.type(b"c")
        await self.check(b"PK a b c", [ORIGINAL, b"PK picture a"])
        self.assertEqual(receipt.session.damage.sentences, ("1 picture is missing.",))
        versions = await self.world.home.versions(await self.world.file())
        self.assertEqual(receipt.kept_version, versions[-1].number)

    async def test_the_version_before_a_loss_is_not_thinned_out(self):
        await self.world.replace(b"PK picture uploaded")
        await self.ann.load()
        await self.ann.save_anyway(b"PK uploaded")
        self.world.time += 10 * 86_400
        await self.world.replace(b"PK later")
        self.assertIn(b"PK picture uploaded", await self.world.versions())

    async def test_a_loss_is_refused_if_there_is_no_room_for_that_version(self):
        await self.world.cloud.accounts.set_quota("ann", len(ORIGINAL) + 2)
        self.fails(self.bob.save_anyway(b"PK a"), QuotaExceeded)
        await self.check(ORIGINAL, [])

    async def test_without_a_check_the_last_checked_content_is_kept_once(self):
        await self.ann.type(b"a")
        self.world.word_files.is_overloaded = True
        self.fails(self.ann.type(b"b"), WouldLose)
        self.assertTrue((await self.ann.save_anyway(self.ann.content)).session.is_unchecked)
        self.assertTrue((await self.ann.type(b"c")).session.is_unchecked)
        await self.check(b"PK picture a b c", [ORIGINAL, b"PK picture a"])

    async def test_an_invalid_package_is_stored_nowhere(self):
        self.fails(self.ann.send(self.ann.edit(b"junk")), CannotOpen)
        await self.world.locks.add(self.app_lock())
        self.fails(self.ann.send(self.ann.edit(b"junk")), CannotOpen)
        self.assertEqual(await self.world.snapshot(), {"docs": {"plan.docx": ORIGINAL}})


class ConflictTests(WordCase):
    async def test_after_a_replacement_all_saves_go_to_one_copy(self):
        await self.bob.type(b"a")
        await self.world.replace(b"PK synced")
        save = self.bob.edit(b"PK picture a b")
        receipts = [await self.bob.send(save), await self.bob.send(save), await self.bob.type(b"c")]
        self.assertEqual({x.copy.name for x in receipts}, {"plan (conflict copy).docx"})
        both = {"plan.docx": b"PK synced", "plan (conflict copy).docx": b"PK picture a b c"}
        self.assertEqual(await self.world.snapshot(), {"docs": both})

    async def test_a_copy_that_somebody_has_locked_is_not_written(self):
        await self.world.replace(b"PK synced")
        first = (await self.bob.type(b"a")).copy
        expires = self.world.time + 60
        await self.world.locks.add(Lock("t", ("docs", first.name), True, False, "", expires, "ann"))
        copies = [(await self.bob.type(each)).copy for each in (b"b", b"c")]
        self.assertEqual(copies[0].id, copies[1].id)
        files = (await self.world.snapshot())["docs"]
        self.assertEqual(files[first.name], b"PK picture a")
        self.assertEqual(files[copies[1].name], b"PK picture a b c")

    async def test_an_upload_of_the_same_content_is_no_conflict(self):
        await self.world.replace(ORIGINAL)
        self.assertEqual((await self.ann.type(b"a")).session.outcome, "saved")

    async def test_those_who_cannot_create_files_get_a_version(self):
        tabs = await self.world.open("carl"), await self.visitor(can_edit=True, can_edit_docx=True)
        await self.world.replace(b"PK synced")
        for tab, word in zip(tabs, (b"carl", b"vera"), strict=True):
            self.assertEqual((await tab.type(word)).session.outcome, "version")
        await self.check(b"PK synced", [ORIGINAL, b"PK picture carl", b"PK picture vera"])

    async def test_the_owner_is_told_once_of_changes_that_became_a_version(self):
        vera = await self.visitor(can_edit=True, can_edit_docx=True)
        await vera.type(b"a")
        self.assertEqual(await self.news(), [])
        await self.world.replace(b"PK synced")
        await vera.type(b"b")
        await vera.type(b"c")
        [news] = await self.news()
        self.assertIn("are in a previous version", news.title)
        self.assertEqual(news.text, "plan.docx")
        self.assertTrue(news.url.startswith("/file/details?"))

    async def test_the_owner_is_told_of_a_loss_only_if_the_editor_sees_no_versions(self):
        await self.bob.save_anyway(b"PK")
        self.assertEqual(await self.news(), [])
        await self.world.replace(ORIGINAL)
        vera = await self.visitor(can_edit=True, can_edit_docx=True)
        await vera.save_anyway(b"PK")
        [news] = await self.news()
        self.assertIn("has lost something", news.title)

    async def test_a_file_that_another_has_locked_is_not_written(self):
        await self.ann.lock("hold")
        self.assertEqual((await self.bob.type(b"a")).session.outcome, "copy")
        await self.check(ORIGINAL, [])


class LockTests(WordCase):
    async def test_one_tab_has_the_lock_also_among_those_of_one_user(self):
        own = await self.ann.lock("hold")
        for other in (self.bob, await self.world.open("ann")):
            self.assertEqual(await other.lock("hold"), own)
            self.assertEqual(await other.lock("release"), own)
        self.fails(self.world.locks.add(self.app_lock()), Locked)

    async def test_the_lock_of_an_app_on_the_file_or_its_folder_is_obeyed(self):
        for lock in (self.app_lock(), self.app_lock(("docs",), is_deep=True)):
            await self.world.locks.add(lock)
            for action in ("hold", "ask", "release"):
                self.assertEqual(await self.bob.lock(action), lock)
            await self.world.locks.remove(lock.path, lock.token)

    async def test_the_lock_of_an_app_can_be_removed_by_its_user_and_the_owner(self):
        carl = await self.world.open("carl")
        link = await self.visitor(can_edit=True, can_edit_docx=True)
        lock = replace(self.app_lock(), user="bob")
        for tab, remaining in ((self.ann, None), (self.bob, None), (carl, lock), (link, lock)):
            await self.world.locks.update(lambda _: [lock])
            is_offered = await tab.service.may_unlock(await tab.document(), lock)
            self.assertEqual(is_offered, remaining is None)
            self.assertEqual(await tab.lock("unlock"), remaining)

    async def test_the_lock_of_a_tab_or_a_folder_cannot_be_removed(self):
        of_tab = await self.bob.lock("hold")
        for lock in (of_tab, self.app_lock(("docs",), is_deep=True)):
            await self.world.locks.update(lambda _, x=lock: [x])
            self.assertEqual(await self.ann.lock("unlock"), lock)

    async def test_a_released_lock_goes_to_the_tab_that_has_asked(self):
        await self.ann.lock("hold")
        await self.bob.lock("ask")
        self.world.time += 20
        self.assertEqual((await self.ann.lock("hold")).editing.waiting.user, "bob")
        await self.ann.lock("release")
        self.assertEqual((await self.ann.lock("hold")).token, token_of(self.bob.id))
        self.world.time += HANDOVER_S
        self.assertEqual((await self.ann.lock("hold")).token, token_of(self.ann.id))

    async def test_a_waiting_tab_keeps_its_turn_unless_the_holder_changes_tabs(self):
        await self.ann.lock("hold")
        await self.bob.lock("ask")
        for asker, next_user in (("carl", "bob"), ("ann", "ann")):
            lock = await (await self.world.open(asker)).lock("ask")
            self.assertEqual(lock.editing.waiting.user, next_user)

    async def test_a_tab_that_closes_stops_waiting(self):
        await self.ann.lock("hold")
        await self.bob.lock("ask")
        await self.bob.lock("release")
        self.assertIsNone(await self.ann.lock("release"))

    async def test_the_lock_of_a_vanished_tab_expires(self):
        await self.ann.lock("hold")
        self.world.time += LOCK_S
        self.assertEqual((await self.bob.lock("hold")).user, "bob")

    async def test_asking_ends_the_lock_of_a_vanished_tab_sooner(self):
        for asker, wait_s in (
            (self.bob, HANDOVER_S),
            (await self.world.open("ann"), OWN_HANDOVER_S),
        ):
            await self.ann.lock("hold")
            await asker.lock("ask")
            self.world.time += wait_s - 1
            self.assertIsNotNone(await asker.holder())
            self.world.time += 1
            self.assertIsNone(await asker.holder())

    async def test_the_lock_follows_a_renamed_file(self):
        await self.ann.lock("hold")
        await self.world.home.rename(Item(self.world.docs.id, "plan.docx"), "new.docx")
        self.assertEqual((await self.bob.lock("hold")).user, "ann")
        self.assertEqual((await self.ann.lock("hold")).path, ("docs", "new.docx"))

    async def test_a_frequent_refresh_writes_nothing(self):
        await self.ann.lock("hold")
        writes = self.world.table.record(["mutate"])
        self.world.time += 3
        await self.ann.lock("hold")
        self.assertEqual(writes, [])


class RightsTests(WordCase):
    async def test_readers_neither_lock_nor_save(self):
        for tab in (await self.world.open("dora"), await self.visitor(can_edit=True)):
            for refused in (tab.lock("hold"), tab.lock("ask"), tab.type(b"a")):
                self.fails(refused, ReadOnly)

    async def test_without_the_right_to_download_the_editor_does_not_open(self):
        terms = Terms(denied=("download",))
        await self.world.shares.share(await self.world.file(), "carl", can_edit=True, terms=terms)
        self.fails(self.world.open("carl"), Denied)
        self.fails(self.visitor(hides_download=True), Denied)

    async def test_the_end_of_a_share_ends_its_lock_and_a_running_save(self):
        await self.bob.lock("hold")
        compare = self.world.word_files.compare

        async def unshare_and_compare(*arguments):
            await self.world.shares.unshare(self.world.docs.id, "bob")
            return await compare(*arguments)

        self.world.word_files.compare = unshare_and_compare
        self.fails(self.bob.type(b"a"), NoSuchEntry)
        await self.check(ORIGINAL, [])
        self.assertIsNone(await self.ann.holder())
