"""Moves the limits of old shares and links into their own cells, and indexes the links of release 0.3.

A server of 0.4 dropped the limits of a grant or link that it saved. So releases 0.5 to 0.7 also wrote a copy,
which can be all that is left of a limit. They deleted the copy when the limit was lifted.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from msgspec.structs import replace

from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import MARK, Identity, Record, Row, json_of
from penncloud.services.base.strictness import EARLIEST
from penncloud.services.files.shares.links import FILE_LINK, LINK_INDEX, LINKS
from penncloud.services.files.tree.rows import FILE_ROWS, POINTER_ROWS
from penncloud.services.identity.grants import GRANT_CELLS, INLINE_GRANTS, Grant
from penncloud.services.migrations.failures import convert_each
from penncloud.services.migrations.identity_grants import convert_grants, with_tagged_makers
from penncloud.store.table import Table


class Limits(Stored, frozen=True, omit_defaults=True):
    expires: float | None = None
    denied: tuple[str, ...] = ()


GRANT_LIMITS: Final = GRANT_CELLS.columns(
    "grant-limits/ITEM",
    json_of(dict[str, Limits]),
    "written by 0.5 to 0.7: by grantee, the expiry and the denied actions of a grant without terms",
)
HIDES_DOWNLOAD: Final = POINTER_ROWS.column(
    "hides-download", MARK, "written by 0.5 to 0.7: the link hides downloads"
)
OPENED_BY: Final = POINTER_ROWS.column(
    "opened-by",
    json_of(tuple[tuple[Identity, float], ...]),
    "written by 0.5 to 0.7: who has lifted a limit of the link, and when",
)


async def move_grant_limits(table: Table, owner: str) -> None:
    row = FILE_ROWS.open(table, owner)

    async def move_all(copies: Record[str, dict[str, Limits]]) -> None:
        await convert_each(copies.value, partial(_move_grant_limit, row, copies.key))

    await convert_each([each async for each in row.scan(GRANT_LIMITS)], move_all)


@retry_on_conflict
async def _move_grant_limit(row: Row, item: str, grantee: str) -> None:
    grant, copies = await row.read_many((INLINE_GRANTS[item, grantee], GRANT_LIMITS[item]))
    others = dict(copies.value_or({}))
    limits = others.pop(grantee, None)
    if limits is not None:
        limited = grant.value and _limited(grant.value, limits)
        await row.mutate([*grant.replace(limited), *copies.replace(others or None)])


def _limited(grant: Grant, limits: Limits) -> Grant:
    """Return a grant with its own limits and those of the copy. A restore can have added its own."""
    expires = EARLIEST.merge(grant.terms.expires, limits.expires)
    denied = tuple(dict.fromkeys((*grant.terms.denied, *limits.denied)))
    return replace(grant, terms=replace(grant.terms, expires=expires, denied=denied))


async def add_tagged_makers(table: Table, owner: str) -> None:
    row = FILE_ROWS.open(table, owner)
    await convert_grants(row, INLINE_GRANTS, lambda _, grant: with_tagged_makers(table, grant))


async def move_link_limits(table: Table, owner: str) -> None:
    row = FILE_ROWS.open(table, owner)
    await convert_each(await row.keys(LINKS), partial(_move_link_limit, row))


@retry_on_conflict
async def _move_link_limit(row: Row, token: str) -> None:
    pointer = POINTER_ROWS.open(row.table, token)
    hides_download, opened_by = await pointer.read_many((HIDES_DOWNLOAD, OPENED_BY))
    if not (hides_download or opened_by):
        return
    slot = await row.read(LINKS[token])
    if (link := slot.value) is None:
        return
    # A member who takes over an orphaned link renews `created`, and alone answers for it.
    openers = tuple(each for each in opened_by.value_or(()) if each[1] >= link.created)
    limited = replace(
        link,
        hides_download=link.hides_download or bool(hides_download),
        opened_by=link.opened_by or openers,
    )
    await row.mutate(slot.replace(limited))
    await pointer.mutate([HIDES_DOWNLOAD.delete(), OPENED_BY.delete()])


async def index_links(table: Table, owner: str) -> None:
    for token in await FILE_ROWS.open(table, owner).keys(LINKS):
        await LINK_INDEX.open(table).mark(FILE_LINK.entries[f"{owner} {token}"])
