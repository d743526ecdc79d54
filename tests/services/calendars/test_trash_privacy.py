"""An entry in the trash follows the present rights and privacy of its original."""

import contextlib
import random

from penncloud.services.base.rights import NotAllowed
from penncloud.services.base.trash import CannotRemove, CannotRestore, NotInTrash
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.undo import Step, undo
from penncloud.services.calendars.view import NoSuchObject
from penncloud.services.cloud import Cloud
from penncloud.services.collections.collections import NoSuchCollection
from tests.harness.memory_table import MemoryTable
from tests.services.calendars.case import component
from tests.services.calendars.invitations import WEEKLY, TrashCase, vevent
from tests.tiers import second_tier

LAB = "lab~default"
PRIVATE = "CLASS:PRIVATE"
DAYS = ("20270315T090000Z", "20270322T090000Z", "20270329T090000Z")
SKIPPED = f"EXDATE:{DAYS[0]}"


class OriginalTests(TrashCase):
    async def setUp(self):
        await super().setUp()
        await self.feature.sharing.share(self.work, ["bob"], "write")

    async def series(self, title, *lines, key="work"):
        await self.put("ada", vevent(f"SUMMARY:{title}", WEEKLY, *lines), key=key)

    async def skip_second(self, *lines):
        await self.series("Therapy", *lines)
        await self.series("Therapy", SKIPPED, *lines)

    async def test_occurrence_stays_hidden_after_its_series_became_private(self):
        await self.skip_second()
        [item] = await self.bin.items("bob", 9, None)
        await self.series("Therapy", SKIPPED, PRIVATE)
        self.assertEqual((await self.titles("bob"), await self.titles()), ([], ["Therapy"]))
        with self.assertRaises(NotInTrash):
            await self.bin.restore("bob", item.key)
        await self.delete("ada", key="work")
        self.assertEqual(await self.titles("bob"), [])
        await self.bin.remove("ada", (await self.bin.items("ada", 1, None))[0].key)
        self.assertEqual(await self.titles("bob"), [])

    async def test_occurrence_appears_with_the_present_title_of_a_series_that_became_public(self):
        await self.skip_second(PRIVATE)
        await self.series("Away", SKIPPED)
        self.assertEqual(await self.titles("bob"), ["Away"])
        await self.restore("Away", "bob")
        self.assertEqual(len(await self.times("ada", "work")), 4)

    async def test_private_text_of_an_occurrence_stays_hidden(self):
        own = vevent(f"RECURRENCE-ID:{DAYS[0]}", "SUMMARY:Therapy", PRIVATE, day=16)
        await self.put("ada", vevent("SUMMARY:Away", WEEKLY), own, key="work")
        await self.series("Away", SKIPPED)
        self.assertEqual(await self.titles("bob"), [])

    async def test_editor_sees_the_occurrence_of_a_deleted_public_series(self):
        await self.skip_second()
        await self.delete("ada", key="work")
        self.assertEqual(await self.titles("bob"), ["Therapy", "Therapy"])

    async def test_following_events_return_as_private_as_their_series(self):
        await self.series("Therapy")
        view, item = await self.calendars.find("ada", "meeting")
        await self.feature.editor.delete(view, item.name, key=DAYS[0], scope="following")
        await self.put("ada", vevent("SUMMARY:Therapy", PRIVATE), key="work")
        await self.restore("Therapy")
        view = await self.calendars.open("bob", "ada~work")
        self.assertEqual([each.is_masked async for each in view.items()], [True, True])

    async def test_event_that_an_app_has_moved_out_of_sight_is_hidden(self):
        await self.discard("a", key="work")
        await self.add("a", "LOCATION:New")
        self.assertEqual((await self.titles("bob"), await self.titles()), ([], ["a"]))

    async def test_only_owners_and_managers_delete_forever(self):
        await self.discard("a", user="bob", key="ada~work")
        await self.discard("b", user="bob", key=LAB)
        items = await self.bin.items("bob", 9, None)
        self.assertEqual([each.can_remove for each in items], [False, False])
        for each in items:
            with self.assertRaises(CannotRemove):
                await self.bin.remove("bob", each.key)
            await self.bin.remove("ada", each.key)
        self.assertEqual(await self.titles(), [])

    async def test_editors_of_a_group_without_managers_delete_forever(self):
        await self.cloud.groups.update("lab", managers=[])
        await self.discard("b", user="bob", key=LAB)
        await self.bin.remove("bob", (await self.bin.items("bob", 1, None))[0].key)
        self.assertEqual(await self.titles("bob"), [])

    async def test_undo_of_an_editor_deletes_nothing_forever(self):
        item = await self.add("a", key="work")
        step = Step("ada~work", item.name, item.etag, b"")
        await undo(self.calendars, self.scheduling, self.feature.alarms, "bob", [step])
        self.assertEqual(await self.titles(), ["a"])


class LaterShareTests(TrashCase):
    async def share(self, name="bob", right="write", view=None):
        self.clock.advance(1)
        await self.feature.sharing.share(view or self.work, [name], right)

    async def test_a_share_shows_only_what_is_deleted_after_it(self):
        await self.discard("Interview", key="work")
        await self.put("ada", component("SUMMARY:Resign", uid="task", kind="VTODO"), key="work")
        await self.delete("ada", "task", "work")
        earlier = await self.bin.items("ada", 9, None)
        await self.share("bob")
        await self.discard("Lunch", key="work")
        await self.share("lab")
        self.assertEqual((await self.titles("bob"), await self.titles("cy")), (["Lunch"], []))
        for each in earlier:
            with self.assertRaises(NotInTrash):
                await self.bin.restore("bob", each.key)
        self.assertEqual(len(await self.titles()), 3)

    async def test_an_earlier_share_of_busy_times_does_not_count(self):
        await self.share(right="busy")
        await self.discard("Interview", key="work")
        await self.share()
        self.assertEqual(await self.titles("bob"), [])

    async def test_a_task_returns_without_the_subtask_that_was_deleted_before_the_share(self):
        for uid, *lines in (("a",), ("b", "RELATED-TO:a")):
            task = component(f"SUMMARY:{uid}", *lines, uid=uid, kind="VTODO")
            await self.put("ada", task, key="work")
        await self.delete("ada", "b", "work")
        await self.share()
        await self.delete("ada", "a", "work")
        await self.restore("a", "bob")
        self.assertEqual(await self.titles(), ["b"])

    async def test_a_share_takes_nothing_from_a_member_of_the_owning_group(self):
        await self.discard("a", key=LAB)
        await self.share(view=await self.calendars.open("ada", LAB))
        self.assertEqual(await self.titles("bob"), ["a"])


@second_tier
class SeededTests(TrashCase):
    """The oracle restores each listed entry in a copy of the cloud, and reads the calendars as the user.

    A title is the UID, a space and a number, so that every version can be told apart.
    """

    seeds = range(6)

    async def test_nobody_reads_more_in_the_trash_than_after_restoring(self):
        self.checked = 0
        for seed in self.seeds:
            await self.setUp()
            await self.feature.sharing.share(self.work, ["bob"], "write")
            self.random, self.skipped = random.Random(seed), {}
            for step in range(40):
                self.clock.advance(self.random.choice((1, 1, 700)))
                with contextlib.suppress(CannotRestore, NoSuchCollection, NotAllowed):
                    await self.act(step)
                if step % 4 == 3:
                    for user in ("bob", "cy"):
                        await self.check(user, f"seed {seed}, step {step}")
        self.assertGreater(self.checked, len(self.seeds))

    async def act(self, step):
        choice = self.random.choice
        uid = choice(("series", "series", "task"))
        action = choice(("write", "write", "skip", "skip", "delete", "move", "share", "trash"))
        try:
            view, item = await self.calendars.find("ada", uid)
        except NoSuchObject:
            await self.write(uid, f"{uid} {step}", choice(("work", "work", LAB)), [])
            return
        if action == "write":
            await self.write(uid, f"{uid} {step}", view.key, choice(([], [PRIVATE])))
        elif action == "skip":
            self.skipped.setdefault(uid, set()).add(choice(DAYS))
            privacy = [PRIVATE] if item.content.is_private else []
            await self.write(uid, item.content.main.text("SUMMARY"), view.key, privacy)
        elif action == "share":
            await self.feature.sharing.share(
                self.work, [choice(("bob", "cy"))], choice(("busy", "read", "write", "write"))
            )
        elif action == "trash":
            for each in (await self.bin.items("ada", 1, None))[:1]:
                await choice((self.bin.restore, self.bin.remove))("ada", each.key)
        else:
            await view.delete(item.name)
            self.skipped.pop(uid, None)
            if action == "move":
                key = choice(("default", "work")) if view.is_own else LAB
                await self.write(uid, f"{uid} {step}", key, choice(([], [PRIVATE])))

    async def write(self, uid, title, key, lines):
        if uid == "task":
            content = component(f"SUMMARY:{title}", *lines, uid=uid, kind="VTODO")
        else:
            exclusions = [f"EXDATE:{each}" for each in sorted(self.skipped.get(uid, ()))]
            content = vevent(f"SUMMARY:{title}", WEEKLY, *lines, *exclusions, uid=uid)
        await self.put("ada", content, key=key)

    async def check(self, user, context):
        for item in await self.bin.items(user, 100, None):
            uid, is_occurrence = item.title.split()[0], "of a series" in item.label
            cloud = await self.copy_of_cloud()
            is_restored = await self.restore_in(cloud, item, uid)
            readable = [
                each.content.main.text("SUMMARY")
                for view in await cloud.calendars.of(user)
                async for each in view.items()
                if not each.is_masked and each.uid == uid
            ]
            if is_restored or is_occurrence:
                self.assertIn(item.title, readable, context)
            else:  # A later version is in its way.
                self.assertTrue(readable, context)
            self.checked += 1

    async def restore_in(self, cloud, item, uid):
        """Restore an entry as the owner, after its series if that is needed. Return whether it is back."""
        trash = cloud.feature(CalendarsFeature).trash()
        keys = [item.key]
        if "of a series" in item.label:
            place = item.key.partition(".")[2]
            whole = [
                each.key
                for each in await trash.items("ada", 100, None)
                if each.label == "Event" and each.title.startswith(uid) and each.key.endswith(place)
            ]
            keys = [*whole[:1], item.key]
        restored = []
        for key in keys:
            with contextlib.suppress(CannotRestore, NotInTrash):
                await trash.restore("ada", key)
                restored.append(key)
        return item.key in restored

    async def copy_of_cloud(self):
        table = MemoryTable()
        for row, cells in self.table.rows().items():
            for column, (_, value) in cells.items():
                await table.put(row, column, value)
        return Cloud(table, self.environment, self.cloud.cluster)
