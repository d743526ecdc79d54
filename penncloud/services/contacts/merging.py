"""Merges an edit of a contact with what was saved elsewhere meanwhile."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any

from msgspec.structs import asdict

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import Base
from penncloud.services.base.list_edits import base_with_items, merge_with_items
from penncloud.services.collections.collections import BadObject
from penncloud.services.contacts.contacts import Contact, Contacts, StaleContact, clean_email
from penncloud.services.contacts.fields import Fields, Labelled, photo_of
from penncloud.services.contacts.index import photo_id
from penncloud.store.table import Conflict


def one_line(text: str) -> str:
    """Return a text as an input shows it, which cannot have line breaks."""
    return re.sub(r"\n+", ", ", text)


def base_of(contact: Contact) -> Base:
    values = _stored_values(contact)
    texts = {name: x for name, x in values.items() if isinstance(x, str) and name != "note"}
    shown = {f"{name}-shown": one_line(x) for name, x in texts.items() if "\n" in x}
    return base_with_items(values | shown)


async def save_merged(
    contacts: Contacts,
    user: str,
    opened: Contact,
    base: Base,
    fields: Fields,
    *,
    photo: bytes | None,
) -> Contact:
    """Like `Contacts.edit`, with a base instead of an ETag. Raises BadObject, EditConflict, NoSuchContact."""
    old = opened
    typed = _values(fields)
    typed["emails"] = [_as_stored(each, old.fields.emails) for each in fields.emails]
    if photo is not None:
        typed["photo"] = photo_id(photo)

    @retry_on_conflict
    async def attempt() -> Contact:
        nonlocal old
        stored = _stored_values(old)
        untouched = {x: stored[x] for x in typed if base.has_seen(f"{x}-shown", typed[x])}
        merged = merge_with_items(base, typed | untouched, stored)
        is_own_photo = merged.pop("photo", None) == typed.get("photo")
        try:
            return await contacts.edit(
                old, old.etag, Fields(**merged), photo if is_own_photo else None
            )
        except StaleContact as error:
            old = await contacts.get(user, old.book.key, old.name)
            raise Conflict(0, None) from error

    return await attempt()


def _as_stored(email: Labelled, stored: tuple[Labelled, ...]) -> Labelled:
    """A form that is sent twice must not add `Ada <ada@example.org>` beside `ada@example.org`."""
    with suppress(BadObject):
        if email not in stored and (cleaned := clean_email(email)) in stored:
            return cleaned
    return email


def _stored_values(contact: Contact) -> dict[str, Any]:
    return _values(contact.fields) | {"photo": photo_id(photo_of(contact.card))}


def _values(fields: Fields) -> dict[str, Any]:
    values = {name: list(x) if isinstance(x, tuple) else x for name, x in asdict(fields).items()}
    return values | {"groups": sorted(fields.groups)}
