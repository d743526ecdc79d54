"""Audience keys, which tie an event to the people who may open the document attached to it.

The module also reads a calendar's index of these events.

An event with such a document has its key in `Item.notes`, which no app can write. The key is
`OWNER:RANDOM`, so no other event gets it by having the same UID. It stays when the event moves to another
calendar of its owner or its series is split. A new owner gets it under their own name.
"""

from __future__ import annotations

from typing import Final

from penncloud.services.base.records import BYTES
from penncloud.services.calendars.ical.links import attachments_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.collections.contents import Contents
from penncloud.services.cooperation import DOCUMENT_PATH

AUDIENCE_KEY: Final = "audience"  # in `Item.notes`


def document_urls(content: CalendarObject) -> list[str]:
    if b"\nATTACH" not in content.data:
        return []
    urls = (each.url for event in content.components for each in attachments_of(event))
    return [url for url in dict.fromkeys(urls) if DOCUMENT_PATH in url]


def owner_of(key: str) -> str:
    return key.partition(":")[0]


def inherited_key(key: str, new_owner: str) -> str:
    return f"{new_owner}:{key.partition(':')[2]}"


def audience_name(key: str) -> str:
    return f"calendars:{key}"


def audiences_of_owner(owner: str) -> str:
    """Return the prefix of the grantee names under which an owner's meeting notes are shared."""
    return audience_name(f"{owner}:")


def index_key(key: str) -> str:
    return f"notes/{key}"


async def names_with_key(contents: Contents, key: str) -> list[str]:
    start = index_key(key)
    return [name async for _, name, _ in contents.index(BYTES, start, f"{start}/")]


async def names_with_notes(contents: Contents) -> list[str]:
    return [name async for _, name, _ in contents.index(BYTES, index_key(""), index_key("~"))]
