"""The export of an owner's mail: one mbox file for each folder (RFC 4155, mboxrd), and settings as JSON.

Each message is written as mail clients receive it, with CRLF, after the headers from `own_fields`.
"""

from __future__ import annotations

import re
import time
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.stored import known_fields, without_unknown
from penncloud.services.base.blobs import is_lost
from penncloud.services.base.declarations import Bookmark, ExportedFile, LostContent, json_file
from penncloud.services.base.records import name_of
from penncloud.services.base.rights import Manage, Read
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.mail.imports.status_fields import own_fields
from penncloud.services.mail.mailbox.cells import added_fields
from penncloud.services.mail.mailbox.delegates import DELEGATE_ACTIONS, DELEGATES
from penncloud.services.mail.mailbox.folders import SEPARATOR, Folder, unused_name
from penncloud.services.mail.mailbox.mailbox import Mailbox, MailboxMessage
from penncloud.services.mail.mailbox.withheld import WITHHELD, read_withheld
from penncloud.services.mail.settings.legacy import exported_filter
from penncloud.services.mail.settings.mail_settings import image_senders
from penncloud.services.mail.settings.signatures import read_with_signatures
from penncloud.services.mail.sharing.notes import all_notes
from penncloud.services.mail.storage.bodies import Bodies, NoSuchMessage

# What file systems refuse, and the names that make a directory part of another format of mail.
_UNSAFE: Final = re.compile(r'[\\:*?"<>|]|^[. ]|[. ]$')
_DEVICE: Final = re.compile(r"(con|prn|aux|nul|com\d|lpt\d)(\..*)?", re.IGNORECASE)
_SPECIAL: Final = re.compile(r"cur|new|tmp|.*\.(json|mbox|imapmbox|sbd|fol)", re.IGNORECASE)
# File names can have 255 bytes. The rest is reserved for a number and the extension.
_MAX_NAME_BYTES: Final = 240
_FROM_LINE: Final = re.compile(rb"\n>*+(?=From )")


async def export_mailbox(
    mailbox: Mailbox[Read], bodies: Bodies, addresses: Sequence[str], recent: Sequence[NamedAddress]
) -> AsyncIterator[ExportedFile]:
    """Yield a mailbox's export files. `addresses` are the owner's own; `recent` are recent recipients."""
    exists = await mailbox.row.exists()
    folders = [each.folder for each in await mailbox.folders()] if exists else []
    names = {each.id: each.name for each in folders}
    stored, signatures = await read_with_signatures(mailbox)
    settings = known_fields(stored)
    settings["main_signature"] = signatures.main
    settings["signatures"] = {x: signatures.of(x) for x in addresses}
    filters = [exported_filter(x) | {"folder": names.get(x.move_to)} for x in stored.filters]
    del settings["filters"], settings["has_push"], settings["junk_model"]
    settings["image_senders"] = await image_senders(mailbox)
    if labels := await mailbox.labels():
        settings["labels"] = labels
    written_to = [{"name": each.name, "address": each.address} for each in recent]
    yield json_file("settings.json", without_unknown(settings))
    yield json_file("filters.json", filters)
    yield json_file("addresses.json", {"own": addresses, "written_to": written_to})
    for folder_id, path in _paths(folders).items():
        read_from = partial(_mbox, mailbox, bodies, folder_id)
        content = (each async for each in read_from(0) if not isinstance(each, Bookmark))
        yield ExportedFile(f"{path}.mbox", content, read_from=read_from)


async def export_teamwork(mailbox: Mailbox[Manage]) -> AsyncIterator[ExportedFile]:
    """Yield the files with a mailbox's internal notes, delegates and withheld mail, if it has any."""
    row = mailbox.row
    notes = [
        {"message_id": id_, **known_fields(each), "author": name_of(each.author)}
        async for id_, each in all_notes(mailbox)
    ]
    if notes:
        yield json_file("notes.json", notes)
    delegates = await row.get(DELEGATES)
    if delegates is None:
        return
    actions = [
        known_fields(each) | {"user": name_of(each.user)}
        for each in await row.values(DELEGATE_ACTIONS)
    ]
    found = {"delegates": delegates, "actions": actions}
    yield json_file("delegates.json", without_unknown(found))
    for id_ in await row.keys(WITHHELD):
        yield ExportedFile(f"withheld-{id_}.eml", read_withheld(row, id_))


def _paths(folders: Iterable[Folder]) -> Mapping[str, str]:
    """Return a file path for each non-empty folder, by id. Paths are unique even if case is ignored."""
    by_name = {"": ""}
    taken: set[str] = set()
    found: dict[str, str] = {}
    for folder in sorted(folders, key=lambda each: each.name):
        parent, _, name = folder.name.rpartition(SEPARATOR)
        # A stored parent can be missing or be spelled in another way.
        directory = by_name.get(parent) or SEPARATOR.join(map(_file_name, parent.split(SEPARATOR)))
        path = unused_name(f"{directory}/{_file_name(name)}".lstrip("/"), taken)
        taken.add(path.casefold())
        by_name[folder.name] = path
        if folder.is_selectable:
            found[folder.id] = path
    return found


def _file_name(name: str) -> str:
    name = _UNSAFE.sub("_", name.encode()[:_MAX_NAME_BYTES].decode(errors="ignore"))
    if _DEVICE.fullmatch(name):
        return "_" + name
    return name + "_" if _SPECIAL.fullmatch(name) else name


async def _mbox(
    mailbox: Mailbox[Read], bodies: Bodies, folder_id: str, first_uid: int
) -> AsyncIterator[bytes | LostContent | Bookmark]:
    async for message in mailbox.all(folder_id, first_uid):
        entry, quoting, has_begun = message.entry, _Quoting(), False
        try:
            async with aclosing(bodies.read(entry.id)) as pieces:
                first, has_begun = await next_or_none(pieces) or b"", True
                yield _introduction(message) + quoting.feed(added_fields(entry) + first)
                async for piece in pieces:
                    yield quoting.feed(piece)
        except PennCloudError as error:
            if not isinstance(error, NoSuchMessage) and not is_lost(error):
                raise
            # Otherwise it has just been deleted.
            if await mailbox.flags_of(folder_id, [message.uid]):
                state = "cut off" if has_begun else "missing"
                day = time.strftime("%Y-%m-%d", time.gmtime(entry.date))
                yield LostContent(f"the message “{entry.subject}” of {day} is {state}")
        if has_begun:
            yield quoting.finish()
        yield Bookmark(message.uid + 1)


def _introduction(message: MailboxMessage) -> bytes:
    entry = message.entry
    separator = f"From MAILER-DAEMON {time.asctime(time.gmtime(entry.date))}\n"
    return separator.encode() + own_fields(message.flags, len(added_fields(entry)) + entry.size)


class _Quoting:
    """Adds ">" to the lines of a message that begin with "From " after any number of ">"."""

    def __init__(self) -> None:
        # Stands for what was written: a line break if the current line has only ">" so far.
        self._context = b"\n"
        self._held = b""  # may be the beginning of "From "
        self._last = b""

    def feed(self, piece: bytes) -> bytes:
        self._last = piece[-1:] or self._last
        data = self._context + self._held + piece
        _, line_break, last_line = data.rpartition(b"\n")
        rest = last_line.lstrip(b">")
        is_undecided = line_break and b"From".startswith(rest)
        self._context, self._held = (b"\n", rest) if is_undecided else (b"-", b"")
        return _FROM_LINE.sub(rb"\g<0>>", data.removesuffix(self._held))[1:]

    def finish(self) -> bytes:
        """Return the buffered last bytes of a message, and the empty line that ends it in an mbox file."""
        return self._held + (b"\n" if self._last == b"\n" else b"\n\n")
