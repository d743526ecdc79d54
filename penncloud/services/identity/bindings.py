"""Binds a stored local address to the user or group that has its name at that time.

A record that keeps addresses for later has `Bindings` beside them, and asks `References.ended` before it
acts. They list only the names that have had an earlier owner. Without them, a record means the first owners.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import TypeAlias

from penncloud.services.base.records import Identity, identity_of
from penncloud.services.formats.addresses import without_tag
from penncloud.services.identity.rows import DELETION_ROW, TAGS
from penncloud.store.table import Table

Bindings: TypeAlias = tuple[Identity, ...]


def name_in(address: str) -> str:
    """Return the name of the user, group or alias in a local address. A name is returned unchanged."""
    return without_tag(address.rsplit("@", 1)[0].lower())


async def reused_names(table: Table, addresses: Iterable[str]) -> dict[str, Identity]:
    """Return the present identity of each name in these addresses that has had an earlier owner."""
    names = sorted(set(map(name_in, addresses)))
    tags = await DELETION_ROW.open(table).get_many([TAGS[x] for x in names]) if names else []
    return {name: identity_of(name, tag) for name, tag in zip(names, tags, strict=True) if tag}


async def bind(table: Table, addresses: Iterable[str]) -> Bindings:
    """Return the bindings of local addresses or names to their present owners."""
    return tuple((await reused_names(table, addresses)).values())


async def retire_name(table: Table, name: str) -> None:
    """End all references to an alias or to a renamed user's later name. Call this before freeing it.

    No user or group may have been created with the name, because the tag is part of their identity.
    """

    def next_tag(tag: str | None) -> str:
        return hashlib.sha256(f"{name} {tag or ''}".encode()).hexdigest()[:8]

    await DELETION_ROW.open(table).update(TAGS[name], next_tag)
