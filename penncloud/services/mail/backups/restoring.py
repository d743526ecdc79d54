"""Brings an owner's messages back from a backup. Nothing is deleted, and repeating it adds nothing.

A message is recognized by its Message-ID, date and size. It counts as present if it has been moved to another
folder, except the trash. A draft also counts as present if it has been saved again or sent. One that is
present but damaged is replaced.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.blobs import is_lost, is_readable
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.rights import Edit
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.imports.folder_names import creatable_name
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import Entry
from penncloud.services.mail.mailbox.folders import (
    DRAFTS,
    INBOX,
    SEPARATOR,
    TRASH,
    BadFolder,
    Folder,
    same_name,
)
from penncloud.services.mail.mailbox.keywords import label_keywords
from penncloud.services.mail.mailbox.labels import labels_among
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.mailbox.withheld import WITHHELD, read_withheld
from penncloud.services.mail.message.summary import HEAD_BYTES, summarize
from penncloud.services.mail.settings.mail_settings import change_settings, read_settings
from penncloud.services.mail.settings.signatures import (
    read_with_signatures,
    set_main_signature,
    set_signature,
)
from penncloud.services.mail.storage.bodies import NoSuchMessage

_Key = tuple[str, float, int]
_NO_FOLDER: Final = ""


@frozen
class MailRestore:
    _saved: LocalDelivery
    _delivery: LocalDelivery
    _restoration: Restoration

    async def run(self) -> None:
        """Restore the owner's missing mail from the backup. Raises QuotaExceeded, Unavailable."""
        wanted = self._restoration
        saved, mailbox = self._saved.mailbox(wanted.owner), self._delivery.mailbox(wanted.owner)
        if not await saved.row.exists():
            return
        present = [each.folder for each in await mailbox.folders() if each.folder.is_selectable]
        folders = [each.folder for each in await saved.folders() if each.folder.is_selectable]
        targets = {each.id: _counterpart(each, present) for each in folders}
        missing = await _missing(saved, mailbox, targets, present)
        included = [each for each in folders if wanted.includes(each.name.split(SEPARATOR))]
        wanted.total = sum(len(missing[each.id]) for each in included)
        for folder in sorted(folders, key=lambda each: each.name):
            if wanted.includes(folder.name.split(SEPARATOR)):
                wanted.present += (await saved.folder(folder.id)).messages - len(missing[folder.id])
                try:
                    target = targets[folder.id] or (await _create(mailbox, folder)).id
                except BadFolder as error:
                    wanted.add(folder.name, str(error))
                else:
                    await self._restore_folder(folder, missing[folder.id], target)
                    targets[folder.id] = target
        await self._restore_withheld(included, targets)
        if wanted.checks_contents:
            await self._replace_damaged(included, present)
        if wanted.is_new_owner and not wanted.folder:
            await self._restore_signatures(saved, mailbox)
            await self._restore_filters(saved, mailbox, targets)
            await self._restore_sorting(saved, mailbox)

    async def _restore_withheld(self, folders: Sequence[Folder], targets: dict[str, str]) -> None:
        """Restore the missing messages of some saved folders that the backup withholds from delegates."""
        wanted = self._restoration
        saved, mailbox = self._saved.mailbox(wanted.owner), self._delivery.mailbox(wanted.owner)
        if not await saved.row.has_any(WITHHELD):
            return
        present = Counter([_key(x.value.entry) async for x in mailbox.row.scan(WITHHELD)])
        for status in await mailbox.folders():
            present.update([_key(x.entry) async for x in mailbox.all(status.folder.id)])
        by_id = {each.id: each for each in folders}
        async for each in saved.row.scan(WITHHELD):
            entry, folder = each.value.entry, by_id.get(each.value.folder)
            if folder is None and wanted.folder:
                continue
            if present[_key(entry)]:
                present[_key(entry)] -= 1
                wanted.present += 1
                continue
            content = b"".join([piece async for piece in read_withheld(saved.row, each.key)])
            target = targets.get(each.value.folder) or INBOX
            await self._add(entry, content, frozenset(each.value.flags), target)
            wanted.add(f"{folder.name if folder else 'INBOX'}: {entry.subject}")

    async def _replace_damaged(self, folders: Sequence[Folder], present: Sequence[Folder]) -> None:
        """Replace the unreadable messages that some saved folders have. They keep their place and flags."""
        wanted = self._restoration
        saved, mailbox = self._saved.mailbox(wanted.owner), self._delivery.mailbox(wanted.owner)
        bodies = {_key(x.entry): x.entry.id for each in folders async for x in saved.all(each.id)}
        for folder in present if bodies else ():
            if folder.id == TRASH and all(each.id != TRASH for each in folders):
                continue
            async for message in mailbox.all(folder.id):
                entry = message.entry
                if _key(entry) not in bodies or await self._is_readable(entry):
                    continue
                wanted.present -= 1
                copy = replace(entry, id=bodies[_key(entry)])
                if await self._restore_message(folder, copy, message.flags, folder.id):
                    await mailbox.editor.delete(folder.id, [message.uid])

    async def _is_readable(self, entry: Entry) -> bool:
        try:
            return await is_readable(self._delivery.bodies.read(entry.id))
        except NoSuchMessage:
            return False

    async def _restore_sorting(self, saved: Mailbox[Edit], mailbox: Mailbox[Edit]) -> None:
        old = (await read_settings(saved)).sorting
        if old.inbox_view and not (await read_settings(mailbox)).sorting.inbox_view:
            await change_settings(mailbox, lambda present: replace(present, sorting=old))
            self._restoration.add("the sorting of the inbox")

    async def _restore_signatures(self, saved: Mailbox[Edit], mailbox: Mailbox[Edit]) -> None:
        _, old = await read_with_signatures(saved)
        _, present = await read_with_signatures(mailbox)
        if old.main.html and not present.main.html:
            await set_main_signature(mailbox, old.main)
            self._restoration.add("signature")
        if not present.by_address:
            for address, signature in old.by_address.items():
                await set_signature(mailbox, address, signature, old.by_address)
                self._restoration.add(f"signature of {address}")

    async def _restore_filters(
        self, saved: Mailbox[Edit], mailbox: Mailbox[Edit], targets: dict[str, str]
    ) -> None:
        """Restore the filters from a backup if the mailbox has none.

        Forwarding is not restored, because it would give the mail to others.
        """
        old = await read_settings(saved)
        filters = [
            replace(each, move_to=targets.get(each.move_to, _NO_FOLDER))
            for each in old.without_targets(old.forwarding_targets).filters
        ]
        if filters and not (await read_settings(mailbox)).filters:
            keywords = frozenset(label for each in filters for label in each.keywords)
            await mailbox.label_list.include(labels_among(await saved.labels(), keywords))
            await change_settings(mailbox, lambda x: replace(x, filters=x.filters or filters))
            self._restoration.add("filters")

    async def _restore_folder(self, folder: Folder, uids: Sequence[int], target: str) -> None:
        wanted = self._restoration
        for uid in uids:
            wanted.done += 1
            message = await self._saved.mailbox(wanted.owner).get(folder.id, uid)
            await self._restore_message(folder, message.entry, message.flags, target)

    async def _restore_message(
        self, folder: Folder, entry: Entry, flags: frozenset[str], target: str
    ) -> bool:
        """Add a message of the backup and report it. Return whether that has worked."""
        item = f"{folder.name}: {entry.subject}"
        try:
            content = await self._saved.bodies.read_all(entry.id, entry.size)
            await self._add(entry, content, flags, target)
        except PennCloudError as error:
            if not isinstance(error, NoSuchMessage) and not is_lost(error):
                raise
            self._restoration.add(item, "its content is not in the backup")
            return False
        self._restoration.add(item)
        return True

    async def _add(self, entry: Entry, content: bytes, flags: frozenset[str], target: str) -> None:
        owner = self._restoration.owner
        await self._delivery.quotas.check(owner, entry.size)
        writer = await self._delivery.bodies.open()
        await writer.write(content)
        await writer.finish([mailbox_reference(entry.reference, owner)])
        new_entry = NewEntry(
            token=f"restored/{writer.message_id}",
            id=writer.message_id,
            summary=evolve(
                summarize(content[:HEAD_BYTES], entry.size), is_external=entry.is_external
            ),
            return_path=entry.return_path,
            reference=entry.reference,
            flags=flags,
            date=entry.first_date or entry.date,
            delivered_to={owner: entry.delivered_to},
            original=entry,
        )
        if label_keywords(flags):
            labels = labels_among(await self._saved.mailbox(owner).labels(), flags)
            await self._delivery.mailbox(owner).label_list.include(labels)
        await self._delivery.mailbox(owner).additions.add_imported(target, [new_entry])
        await writer.settle()


async def missing_settings(saved: Mailbox[Edit], mailbox: Mailbox[Edit]) -> list[str]:
    """Return the names of the mail settings that the backup has and the current mailbox lacks."""
    old, present = await _settings_by_name(saved), await _settings_by_name(mailbox)
    return [
        name for name, values in old.items() if any(x and x not in present[name] for x in values)
    ]


async def _settings_by_name(mailbox: Mailbox[Edit]) -> dict[str, Sequence[object]]:
    settings, signatures = await read_with_signatures(mailbox)
    return {
        "mail filters": [each.conditions for each in settings.filters],
        "forwarding of mail": list(settings.forwarding_targets),
        "the sorting of the inbox": [settings.sorting.inbox_view, *settings.sorting.senders],
        "the vacation reply": [settings.vacation],
        "signatures": [each.html for each in (signatures.main, *signatures.by_address.values())],
    }


async def _create(mailbox: Mailbox[Edit], saved: Folder) -> Folder:
    if saved.purpose:
        return await mailbox.folder_list.for_purpose(saved.purpose, original=saved)
    return await mailbox.folder_list.create(creatable_name(saved.name), original=saved)


def _counterpart(saved: Folder, present: Sequence[Folder]) -> str:
    """Return the current id of a backed-up folder, which may have been renamed or recreated."""
    name = creatable_name(saved.name)
    same = [x for x in present if x.id == saved.id and (saved.is_in_trash or not x.is_in_trash)]
    same += [each for each in present if same_name(creatable_name(each.name), name)]
    return same[0].id if same else _NO_FOLDER


async def _missing(
    saved: Mailbox[Edit], mailbox: Mailbox[Edit], targets: dict[str, str], present: Sequence[Folder]
) -> dict[str, list[int]]:
    """Return the UIDs of the saved messages that the mailbox lacks, by saved folder."""
    unmatched = Counter[tuple[str, _Key]]()
    for folder in present:
        async for message in mailbox.all(folder.id):
            unmatched[folder.id, _key(message.entry)] += 1
    async for each in mailbox.row.scan(WITHHELD):
        unmatched[each.value.folder, _key(each.value.entry)] += 1
    not_in_place = []
    for folder_id, target in targets.items():
        async for message in saved.all(folder_id):
            key = _key(message.entry)
            if unmatched[target, key]:
                unmatched[target, key] -= 1
            else:
                not_in_place.append((folder_id, message.uid, key))
    deleted = {TRASH, *(each.id for each in present if each.is_in_trash)}
    moved = Counter(key for folder_id, key in unmatched.elements() if folder_id not in deleted)
    ids = {key[0] for folder_id, key in unmatched.elements() if folder_id not in deleted} - {""}
    missing: dict[str, list[int]] = {folder_id: [] for folder_id in targets}
    for folder_id, uid, key in not_in_place:
        if moved[key]:
            moved[key] -= 1
        elif not (folder_id == DRAFTS and key[0] in ids):
            missing[folder_id].append(uid)
    return missing


def _key(entry: Entry) -> _Key:
    return entry.message_id, entry.first_date or entry.date, entry.size
