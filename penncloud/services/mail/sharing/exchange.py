"""Copies and moves messages to a folder, which can be in another owner's mailbox.

Mailboxes are different rows, so a message is added to one before it is deleted from the other. If a server
fails in between, it is in both, and repeating the move completes it. The body is written again: sharing it
would race with the release of a copy that the other mailbox already has.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import aclosing
from typing import Generic

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.services.base.rights import Checked, Edit, Read
from penncloud.services.identity.quotas import QuotaExceeded, Quotas
from penncloud.services.mail.imports.folder_names import is_named_like_trash
from penncloud.services.mail.junk.training import TrainingRequests
from penncloud.services.mail.mailbox.cells import UNDO, Entry, MessageFlags
from penncloud.services.mail.mailbox.editor import ENTRIES_PER_MUTATION
from penncloud.services.mail.mailbox.folders import JUNK
from penncloud.services.mail.mailbox.keywords import label_keywords
from penncloud.services.mail.mailbox.labels import labels_among
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.marks import filed
from penncloud.services.mail.sharing.teamwork import without_assignee, without_names
from penncloud.services.mail.storage.bodies import NoSuchMessage


@frozen
class MailFolder(Generic[Checked]):
    """A reference to a folder in any owner's mailbox."""

    mailbox: Mailbox[Checked]
    id: str


@frozen
class _Move:
    """The options of a move, and the mailbox that the messages leave."""

    source: Mailbox[Edit]
    operation: str
    adapts_flags: bool


@frozen
class MessageTransfer:
    """Copies and moves messages within a mailbox or between mailboxes, enforcing quotas.

    The methods return a map from old to new UIDs. They raise NoSuchFolder and QuotaExceeded.
    """

    _quotas: Quotas

    async def copy(
        self, source: MailFolder[Read], uids: Sequence[int], target: MailFolder[Edit]
    ) -> dict[int, int]:
        try:
            await self._check_space(source, uids, target)
        except QuotaExceeded:
            if not await self._is_deletion(source, uids, target):
                raise
        if source.mailbox.name == target.mailbox.name:
            return await target.mailbox.editor.copy(source.id, uids, target.id)
        return await self._add_all(source, uids, target, None)

    async def move(
        self,
        source: MailFolder[Edit],
        uids: Sequence[int],
        target: MailFolder[Edit],
        operation: str = "",
        *,
        adapts_flags: bool = False,
    ) -> dict[int, int]:
        """Move messages, with the options of `Editor.move`."""
        if source.mailbox.name == target.mailbox.name:
            return await source.mailbox.editor.move(
                source.id, uids, target.id, operation=operation, adapts_flags=adapts_flags
            )
        await self._check_space(source, uids, target)
        new_uids: dict[int, int] = {}
        move = _Move(source.mailbox, operation, adapts_flags)
        async for batch in source.mailbox.batches(uids, ENTRIES_PER_MUTATION):
            new_uids |= await self._add_all(source, batch, target, move)
            await source.mailbox.editor.delete(source.id, batch)
        return new_uids

    async def _check_space(
        self, source: MailFolder[Read], uids: Sequence[int], target: MailFolder[Edit]
    ) -> None:
        sizes = [entry.size async for _, entry in source.mailbox.messages(source.id, uids)]
        await self._quotas.check(target.mailbox.name, sum(sizes))

    async def _is_deletion(
        self, source: MailFolder[Read], uids: Sequence[int], target: MailFolder[Edit]
    ) -> bool:
        """Return whether a copy to the trash may exceed the quota, because apps without MOVE delete that way.

        The copies share their bodies. An app that never deletes the originals still has to reach an end:
        beyond twice the quota, only messages without another copy are accepted.
        """
        mailbox = target.mailbox
        if source.mailbox.name != mailbox.name or source.id == target.id:
            return False
        folder = (await mailbox.folder(target.id)).folder
        if not is_named_like_trash(folder.name):
            return False
        entries = [(x.id, x.size) async for _, x in mailbox.messages(source.id, uids)]
        usage = await self._quotas.usage(mailbox.name)
        if usage.total + sum(size for _, size in entries) <= 2 * usage.quota:
            return True
        for message_id, _ in entries:
            if not await mailbox.references.is_single(message_id):
                return False
        return True

    async def _add_all(
        self,
        source: MailFolder[Read],
        uids: Sequence[int],
        target: MailFolder[Edit],
        move: _Move | None,
    ) -> dict[int, int]:
        """Add messages in their order. `move` is None for a copy."""
        await target.mailbox.folder_list.conditions(target.id)
        new_uids: dict[int, int] = {}
        async for known, entry in source.mailbox.messages(source.id, uids):
            flags = without_assignee(known.flags)
            if move and move.adapts_flags:
                flags = filed(flags, source.id, target.id, is_undo=move.operation == UNDO)
            if label_keywords(flags):
                labels = labels_among(await source.mailbox.labels(), flags)
                await target.mailbox.label_list.include(labels)
            try:
                uid = await self._add(source, replace(known, flags=flags), entry, target, move)
            except NoSuchMessage:
                # Either another member has just moved it, or its body is lost and its entry has to stay.
                if await source.mailbox.flags_of(source.id, [known.uid]):
                    raise
                continue
            await source.mailbox.row.log_action("copied", "", [entry.subject])
            if uid is not None:
                new_uids[known.uid] = uid
        return new_uids

    async def _add(
        self,
        source: MailFolder[Read],
        known: MessageFlags,
        entry: Entry,
        target: MailFolder[Edit],
        move: _Move | None,
    ) -> int | None:
        """Add one message to the target. Return its UID, or None if an earlier attempt has added it."""
        async with (
            aclosing(source.mailbox.bodies.read(entry.id)) as content,
            target.mailbox.storing(content) as stored,
        ):
            new = evolve(
                stored,
                summary=evolve(stored.summary, is_external=entry.is_external),
                return_path=entry.return_path,
                flags=without_names(known.flags),
                date=entry.date,
                original=entry,
            )
            if move is not None:
                way = f"{source.mailbox.name}/{source.id}/{known.uid}/{entry.id}/{target.id}"
                token = "moved-" + hashlib.sha256(way.encode()).hexdigest()[:32]
                moved = (move.operation, source.id) if move.operation else None
                new = evolve(new, token=token, token_is_digest=True, moved=moved)
            uid = await target.mailbox.additions.add(target.id, new)
            if uid is None:
                await target.mailbox.references.release_unused("inbox", new.id)
            elif move and move.operation == UNDO and source.id == JUNK:
                # The filter reads the new body, because the old one may be deleted by then.
                await TrainingRequests(move.source).add([new.id], is_spam=False, is_undo=True)
        return uid
