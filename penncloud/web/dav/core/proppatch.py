"""The method PROPPATCH (RFC 4918, 9.2)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from penncloud.web.dav.core.call import Call
from penncloud.web.dav.core.properties import propstat
from penncloud.web.dav.core.xml import OK, PROTECTED, PropertyChange, Tag, document, parse_proppatch

_NOT_TRIED: Final = "424 Failed Dependency"


async def proppatch(call: Call) -> bytes:
    tree = call.tree
    changes = parse_proppatch(call.request)
    resource = await call.resource()
    is_valid, text = check_changes(changes, partial(tree.check_property, resource))
    if is_valid:
        if any(
            each.name not in tree.properties or tree.properties[each.name].needs_lock
            for each in changes
        ):
            await call.check_locks(call.path)
        await tree.change_properties(resource, changes)
    href = tree.root.href(call.path, is_collection=resource.is_collection)
    response = f"<d:response><d:href>{href}</d:href>{text}</d:response>"
    call.request.setResponseCode(207, b"Multi-Status")
    return document(call.request, "multistatus", response)


def check_changes(
    changes: Sequence[PropertyChange], check: Callable[[PropertyChange], str]
) -> tuple[bool, str]:
    """Return whether all changes can be made, and their `propstat` elements. Otherwise none is made."""
    statuses: dict[str, str] = {}
    for change in changes:
        if statuses.get(change.name, OK) == OK:
            statuses[change.name] = check(change)
    is_valid = all(status == OK for status in statuses.values())
    by_status: defaultdict[str, list[str]] = defaultdict(list)
    for name, status in statuses.items():
        by_status[status if is_valid or status != OK else _NOT_TRIED].append(Tag.of(name).empty)
    details = {PROTECTED: "<d:cannot-modify-protected-property/>"}
    text = "".join(
        propstat(tags, status, details.get(status, "")) for status, tags in by_status.items()
    )
    return is_valid, text
