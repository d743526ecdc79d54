"""The methods COPY, MOVE and DELETE (RFC 4918, 9.6, 9.8 and 9.9)."""

from __future__ import annotations

import math

from penncloud.services.files import Entry, Item
from penncloud.services.files.locks import is_below
from penncloud.web.core.conditions import check_conditions
from penncloud.web.core.errors import WebError
from penncloud.web.dav.core.call import Call, Target
from penncloud.web.dav.files.times import Times


async def delete(call: Call) -> bytes:
    entry = await _movable(call)
    # A client that sends another depth may not mean to delete the contents.
    if entry.is_folder and call.depth("infinity") != "infinity":
        raise WebError(400, "A folder can only be deleted with its contents (Depth: infinity).")
    await call.check_locks(call.path, changes_folder=True, is_tree=True)
    await call.home.delete_replaced(call.item(entry))
    await call.remove_locks(call.path)
    return call.respond(204)


async def move(call: Call) -> tuple[Target, Entry]:
    """Return the destination and the moved entry. The header Depth has no meaning (RFC 4918, 9.9.2)."""
    source = await _movable(call)
    target = await _destination(call, has_contents=source.is_folder)
    await call.check_locks(call.path, changes_folder=True, is_tree=True)
    item, overwrite = call.item(source), _may_overwrite(call)
    # rclone never moves onto a file: it deletes that one first.
    is_rclone = (call.request.getHeader("user-agent") or "").startswith("rclone/")
    if is_rclone and overwrite and target.existing is None:
        await call.home.undelete_target(item, target.folder.id, target.name)
    moved = await call.home.move([item], target.folder.id, target.name, overwrite=overwrite)
    entry = moved.single()
    await call.remove_locks(call.path)
    if entry.owner:
        # Only the name of something shared is stored with the user. Its ETag and times are the owner's.
        entry = await call.home.lookup(target.path)
    return target, await _set_times(call, target, entry)


async def copy(call: Call) -> tuple[Target, Entry]:
    """Return the destination and the copy."""
    source = await call.entry()
    check_conditions(call.request, source)
    # The RFC has no depth 1 here. Libraries that send it expect a complete copy, as Nextcloud makes it.
    is_shallow = source.is_folder and call.depth("infinity") == "0"
    target = await _destination(call, has_contents=source.is_folder and not is_shallow)
    if is_shallow:
        item = Item(target.folder.id, target.name)
        if target.existing:
            (await call.home.delete([item])).single()
        entry = await call.home.create_folder(target.folder.id, target.name)
        if source.properties:
            entry = await call.home.change(item, properties=source.properties)
    else:
        entry = await call.home.copy(
            call.item(source), target.folder.id, target.name, overwrite=_may_overwrite(call)
        )
    return target, await _set_times(call, target, entry)


async def _movable(call: Call) -> Entry:
    """Return the entry, which is to be moved or deleted. Raises WebError."""
    if not call.path:
        raise WebError(403, "The root folder cannot be moved or deleted.")
    entry = await call.entry()
    check_conditions(call.request, entry)
    return entry


async def _destination(call: Call, *, has_contents: bool) -> Target:
    """Return the destination, if the client may write there. Raises WebError, Locked."""
    path = call.root.destination(call.request)
    may_overwrite = _may_overwrite(call)
    if path == call.path or is_below(call.path, path):
        raise WebError(403, "A folder cannot be replaced by itself or something in it.")
    if has_contents and is_below(path, call.path):
        raise WebError(409, "A folder cannot be copied or moved into itself.")
    target = await call.target(path)
    if target.existing and not may_overwrite:
        raise WebError(412, "The destination already exists.")
    await call.check_locks(path, changes_folder=target.existing is None, is_tree=True)
    return target


def _may_overwrite(call: Call) -> bool:
    """Return the value of the header Overwrite (RFC 4918, 10.6). Raises WebError."""
    value = (call.request.getHeader("overwrite") or "T").strip().upper()
    if value not in ("T", "F"):
        raise WebError(400, "The header Overwrite must be T or F.")
    return value == "T"


async def _set_times(call: Call, target: Target, entry: Entry) -> Entry:
    """Give the entry at the destination the times in the headers of the request."""
    times = Times.of(call.request)
    # rclone sends the present time of the file with each move, in whole seconds.
    is_same = times.modified in (None, entry.modified, math.floor(entry.modified))
    if not is_same or times.created is not None:
        if entry.is_read_only:
            return entry  # Readers can rename what is shared with them, but not change it.
        item = Item(target.folder.id, target.name)
        entry = await call.home.change(item, modified=times.modified, created=times.created)
    times.confirm(call.request)
    return entry
