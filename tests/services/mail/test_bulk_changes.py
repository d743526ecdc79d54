"""Changes of many messages, with an in-memory table."""

from __future__ import annotations

from typing import Any

from twisted.trial.unittest import TestCase

from penncloud.services.mail.bulk_changes import BulkChange, BulkChanges
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import MAX_UID, SEEN
from penncloud.services.mail.mailbox.folders import NoSuchFolder
from penncloud.services.mail.message.summary import summarize
from penncloud.services.mail.search.index import MailIndex
from penncloud.store.table import Unavailable
from tests.services.mail.world import MailWorld

# More than two steps.
COUNT = 200


class BulkChangesTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.world = world = MailWorld()
        self.box = world.local_delivery.mailbox("bob")
        self.changes = BulkChanges(self.box)

    async def deliver(self, count: int, folder: str = "inbox", subject: str = "news") -> None:
        for _ in range(count):
            writer = await self.world.bodies.open()
            raw = b"Subject: %s\r\n\r\nx" % subject.encode()
            await writer.write(raw)
            await writer.finish(["inbox/bob"])
            id_ = writer.message_id
            await self.box.additions.add(
                folder, NewEntry(id_, id_, summarize(raw, len(raw)), "x@y")
            )

    async def complete(self, change: BulkChange) -> BulkChange:
        """Continue a change by one step at a time."""
        while not change.is_complete:
            change = await self.changes.run(change)
        return change

    async def change(self, **fields: Any) -> BulkChange:
        return await self.complete(await self.changes.start(BulkChange(**fields)))

    async def undo(self, change: BulkChange) -> None:
        await self.complete(
            BulkChange(
                change.action,
                change.target,
                is_undo=True,
                id=change.id,
                modseq=change.modseq,
                target_uid=change.target_uid,
            )
        )

    async def counts(self) -> dict[str, tuple[int, int]]:
        """Return the numbers of messages and of unread ones in the folders that are not empty."""
        folders = await self.box.folders()
        return {each.folder.id: (each.messages, each.unread) for each in folders if each.messages}

    async def test_folder_is_moved_without_mail_that_arrives_meanwhile(self) -> None:
        await self.deliver(COUNT)
        last = (await self.box.folder("inbox")).last_uid
        await self.deliver(1)
        change = await self.change(action="move", target="archive", folder="inbox", last_uid=last)
        self.assertEqual(change.done, COUNT)
        self.assertEqual(await self.counts(), {"inbox": (1, 1), "archive": (COUNT, COUNT)})

    async def test_undo_restores_exactly_the_moved_messages(self) -> None:
        await self.deliver(3, "archive")
        await self.deliver(COUNT)
        change = await self.changes.start(
            BulkChange("move", "archive", folder="inbox", last_uid=COUNT)
        )
        change = await self.changes.run(change)
        await self.deliver(2, "archive")  # while the change runs
        await self.undo(await self.complete(change))
        self.assertEqual(await self.counts(), {"inbox": (COUNT, COUNT), "archive": (5, 5)})

    async def test_undo_of_marks_changes_only_messages_that_were_marked(self) -> None:
        await self.deliver(COUNT)
        await self.box.editor.mark("inbox", range(50), unread=False)
        before = await self.counts()
        change = await self.change(action="read", folder="inbox", last_uid=MAX_UID)
        self.assertEqual(await self.counts(), {"inbox": (COUNT, 0)})
        await self.undo(change)
        self.assertEqual(await self.counts(), before)

    async def test_selection_from_several_folders_returns_to_them(self) -> None:
        await self.deliver(2)
        await self.deliver(2, "archive")
        selected = [("inbox", 1), ("archive", 2)]
        change = await self.change(action="move", target="trash", messages=selected)
        self.assertEqual(await self.counts(), {"inbox": (1, 1), "archive": (1, 1), "trash": (2, 2)})
        await self.undo(change)
        self.assertEqual(await self.counts(), {"inbox": (2, 2), "archive": (2, 2)})

    async def test_search_results_are_moved(self) -> None:
        await self.deliver(COUNT)
        await self.deliver(3, "archive")
        await self.deliver(4, subject="other")
        await MailIndex(self.box).update()
        change = await self.change(action="move", target="archive", query="news")
        self.assertEqual(change.done, COUNT)
        self.assertEqual((await self.counts())["inbox"], (4, 4))

    async def test_deleted_folder_content(self) -> None:
        await self.deliver(COUNT, "trash")
        await self.change(action="delete", folder="trash", last_uid=MAX_UID)
        self.assertEqual(await self.counts(), {})
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_another_server_continues_after_a_failure(self) -> None:
        """The browser repeats its last request, so the first steps are run again."""
        await self.deliver(COUNT)
        change = await self.changes.start(
            BulkChange("move", "archive", folder="inbox", last_uid=COUNT)
        )
        await self.changes.run(change)
        self.world.table.is_row_unavailable = lambda row: True
        with self.assertRaises(Unavailable):
            await self.changes.run(change)
        self.world.table.is_row_unavailable = lambda row: False
        change = await self.complete(change)
        self.assertEqual(change.done, COUNT)
        await self.undo(change)
        self.assertEqual(await self.counts(), {"inbox": (COUNT, COUNT)})

    async def test_cleanup_completes_abandoned_changes(self) -> None:
        await self.deliver(COUNT)
        started = await self.changes.start(BulkChange("starred", folder="inbox", last_uid=COUNT))
        await self.changes.run(started)
        await self.changes.complete_abandoned()
        self.assertLess(await self.starred(), COUNT)  # The browser may still continue it.
        self.world.clock.advance(120)
        await self.changes.complete_abandoned()
        self.assertEqual(await self.starred(), COUNT)

    async def starred(self) -> int:
        return len([each async for each in self.box.flags("inbox") if each.flags - {SEEN}])

    async def test_unknown_folder(self) -> None:
        for fields in ({"folder": "x"}, {"messages": [("x", 1)]}):
            with self.assertRaises(NoSuchFolder):
                await self.change(action="read", **fields)
