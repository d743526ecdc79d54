"""The child process that parses an Outlook data file.

A malicious file could exploit bugs in libpff, so the process is sandboxed like those that make previews.
"""

from __future__ import annotations

import hashlib
import os
import resource
import sys
import time
from collections.abc import Callable
from functools import lru_cache
from importlib import import_module
from typing import Final

import msgspec

from penncloud.platform.children.confinement import confine
from penncloud.platform.i18n import tr
from penncloud.platform.i18n.messages import wording_of
from penncloud.services.moving.outlook import cards, events, messages, wire
from penncloud.services.moving.outlook.items import CLASS, CREATED, NAME, Damaged, Item, TooLarge
from penncloud.services.moving.outlook.libpff_internals import DataFile
from penncloud.services.moving.outlook.stream import Stream
from penncloud.services.previews.render_child import limit_process, module_directories

_CACHED_BLOCKS: Final = 1024
_MAX_CPU_S: Final = 60
# libpff reads the index of all items first.
_MAX_OPENING_CPU_S: Final = 600
_HIDDEN: Final = 0x10F4
_CONTENT_CLASS: Final = 0x3613
_DOWNLOAD_STATE: Final = 0x8578
_STRING: Final = 0x1E
# The properties of the store and the inbox that name standard folders (MS-OXOSFLD, 2.2).
_CALENDAR: Final = 0x36D0
_MORE_FOLDERS: Final = 0x36D8
_ROLES: Final = {
    0x35E0: "top",
    0x35E3: "trash",
    0x35E4: "sent",
    _CALENDAR: "calendar",
    0x36D1: "contacts",
    0x36D4: "tasks",
    0x36D7: "drafts",
}
_LOCAL_ID_BYTES: Final = 24


def _send(value: wire.Answer | wire.GetBlock) -> None:
    data = msgspec.msgpack.encode(value)
    sys.stdout.buffer.writelines((wire.LENGTH.pack(len(data)), data))
    sys.stdout.buffer.flush()


def _receive() -> bytes:
    if not (length := sys.stdin.buffer.read(wire.LENGTH.size)):
        os._exit(0)
    return sys.stdin.buffer.read(*wire.LENGTH.unpack(length))


@lru_cache(_CACHED_BLOCKS)
def _block(number: int) -> bytes:
    _send(wire.GetBlock(number))
    return _receive()


def main() -> None:
    os.setpgid(0, 0)  # Ctrl-C in a terminal must reach only the parent.
    import_module("pypff")
    limit_process(niceness=5)
    confine(module_directories())  # Each charset has its own module.
    size = msgspec.msgpack.decode(_receive(), type=wire.Open).size
    _allow_time(_MAX_OPENING_CPU_S)
    try:
        file = DataFile(Stream(size, _block))
        _send(wire.Opened(_roles(file.store())))
    except Damaged:
        _send(wire.Failed("damaged"))
        return
    decoder = msgspec.msgpack.Decoder(wire.GetFolder | wire.GetItem)
    while True:
        request = decoder.decode(_receive())
        _allow_time(_MAX_CPU_S)
        _send(_answer(file, request))


def _allow_time(cpu_s: int) -> None:
    hard = resource.getrlimit(resource.RLIMIT_CPU)[1]
    soft = int(time.process_time()) + cpu_s
    if hard == resource.RLIM_INFINITY or soft < hard:
        resource.setrlimit(resource.RLIMIT_CPU, (soft, hard))


def _answer(file: DataFile, request: wire.GetFolder | wire.GetItem) -> wire.Answer:
    title, faults = "", file.stream.faults
    try:
        if isinstance(request, wire.GetFolder):
            facts = _folder(file, request.route)
            facts.is_damaged = file.stream.faults > faults
            return facts
        item = file.item(request.route, request.index, request.charset, request.max_bytes)
        title = item.subject[:100]
        result = convert(item, copy=request.copy)
        if file.stream.faults > faults:
            note = tr("the file is damaged here; its text or attachments may be wrong or missing")
            result.notes.append(note.wording)
    except TooLarge:
        return wire.Failed("too large", title)
    except Damaged, ValueError, OverflowError:
        return wire.Failed("damaged", title)
    return result if len(result.data) <= request.max_bytes else wire.Failed("too large", title)


def _roles(item: Item) -> dict[int, str]:
    ids = {item.data(key): role for key, role in _ROLES.items()}
    ids |= dict.fromkeys(item.several(_MORE_FOLDERS)[4:5], "junk")
    # An OST file has the longer IDs of its server.
    return {int.from_bytes(x[-4:], "little"): ids[x] for x in ids if len(x) == _LOCAL_ID_BYTES}


def _folder(file: DataFile, route: tuple[int, ...]) -> wire.FolderFacts:
    def count(function: Callable[[tuple[int, ...]], int]) -> int | None:
        try:
            return function(route)
        except Damaged:
            return None

    id_, item = file.folder(route)
    kind, name = item.values.get(NAME, (0, b""))
    return wire.FolderFacts(
        id_,
        item.text(NAME)[:255],
        count(file.count_folders),
        count(file.count_items),
        item.text(_CONTENT_CLASS)[:100],
        is_hidden=bool(item.number(_HIDDEN)),
        raw_name=name[:255] if kind == _STRING else b"",
        roles=_roles(item) | ({id_: "inbox"} if item.data(_CALENDAR) else {}),
    )


def convert(item: Item, *, copy: int = 0) -> wire.Converted:
    """Convert an Outlook item to MIME, iCalendar or vCard.

    Raises Damaged, TooLarge, and ValueError or OverflowError for impossible values.
    """
    result = wire.Converted(item.subject[:100], messages.kind_of(item))
    notes: list[str] = []
    if result.kind is None:
        name = item.text(CLASS)[:100]
        notes.append(tr("Outlook's items of the kind {kind} are not imported", kind=name))
    elif item.number(_DOWNLOAD_STATE):
        result.kind = None
        result.is_header_only = True
        notes.append(tr("Outlook has downloaded only its header; import it from the server"))
    elif result.kind == "mail":
        result.data, result.uid = messages.to_mime(item, notes)
        result.flags = messages.flags_of(item)
        result.labels = [x[: wire.MAX_LABEL_CHARS] for x in item.categories[: wire.MAX_LABELS]]
        result.date = messages.arrival_s(item)
    else:
        result.uid = events.uid_of(item) if result.kind == "events" else item.uid
        write = {"events": events.to_event, "tasks": events.to_task, "contacts": cards.to_card}
        if copy:
            own = item.data(CREATED) + item.subject.encode() + item.data(events.START)
            result.uid += f"-{hashlib.sha256(own).hexdigest()[:16]}-{copy}"
        result.data = write[result.kind](item, result.uid, notes)
    if result.kind and not item.is_complete:
        notes.append(messages.INCOMPLETE)
    notes = list(dict.fromkeys(notes))[: wire.MAX_NOTES - 1]  # `_answer` can add one.
    result.notes = [each for each in map(wording_of, notes) if each]
    return result


if __name__ == "__main__":
    main()
