"""Indexes the grants of release 0.3, and gives the makers of old grants their tags.

Releases up to 0.5 store a maker by the bare name. A grant gives its makers nothing, so a maker whose account
has a tag must be stored with it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any

from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Column, Identity, Record, Row, Span, name_of
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.grants import GIVEN_GRANTS, GRANT_ROWS, Grant
from penncloud.services.migrations.failures import convert_each
from penncloud.store.table import Table

# Gets the key of a grant's cell and the grant. Returns the same object if there is nothing to convert.
GrantConversion = Callable[[Any, Grant], Awaitable[Grant]]


async def index_grants(common: Common, owner: str) -> None:
    for feature in common.features:
        if feature.grant_rows is not None:
            for grant in await common.grants.given(feature.name, owner):
                await common.grants.add_to_index(feature.name, grant)


async def add_tagged_makers(table: Table, owner: str) -> None:
    """Convert an owner's grants, except those that a feature has in its own `grant_rows`."""
    row = GRANT_ROWS.open(table, owner)
    await convert_grants(row, GIVEN_GRANTS, lambda _, grant: with_tagged_makers(table, grant))


async def with_tagged_makers(table: Table, grant: Grant) -> Grant:
    """Return a grant that also has the identities of the makers who are stored by their bare names."""
    identities = []
    for maker in grant.makers:
        if maker and maker == name_of(maker):
            account = await find_account(table, maker)
            # An account that is younger than the grant has got the name of its maker.
            if account is not None and account.created <= grant.created:
                identities.append(account.identity)
    return with_makers(grant, identities)


def with_makers(grant: Grant, makers: Iterable[Identity]) -> Grant:
    added = set(makers) - grant.makers
    if not added:
        return grant
    return replace(grant, earlier_makers=tuple(sorted({*grant.earlier_makers, *added})))


async def convert_grants(row: Row, span: Span[Any, Grant], convert: GrantConversion) -> None:
    """Rewrite the grants of a span that `convert` changes."""
    records = [each async for each in row.scan(span)]
    await convert_each(records, partial(_convert_if_old, row, convert))


async def _convert_if_old(row: Row, convert: GrantConversion, record: Record[Any, Grant]) -> None:
    if await convert(record.key, record.value) is not record.value:
        await _rewrite(row, record.column, partial(convert, record.key))


@retry_on_conflict
async def _rewrite(
    row: Row, column: Column[Grant], convert: Callable[[Grant], Awaitable[Grant]]
) -> None:
    slot = await row.read(column)
    if slot.value is not None:
        await row.mutate(slot.replace(await convert(slot.value)))
