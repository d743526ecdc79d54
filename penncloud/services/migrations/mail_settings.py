"""Converts the settings of a mailbox."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row, json_of
from penncloud.services.common import Common
from penncloud.services.identity.profiles import BadProfile
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.settings.filters import MailFilter
from penncloud.services.mail.settings.legacy import with_old_filters
from penncloud.services.mail.settings.mail_settings import NEW_SETTINGS, SETTINGS, MailSettings

# 0.5 dropped the labels of filters whenever it wrote the settings, so 0.6 and 0.7 wrote this copy.
FILTER_COPIES: Final = MAILBOX_ROWS.column(
    "settings-filters",
    json_of(list[msgspec.Raw]),
    "versions 0.6 and 0.7: a copy of the filters, if some of them add labels",
)


@retry_on_conflict
async def restore_filter_labels(row: Row) -> None:
    """Restore the labels of filters from their copies, unless some filter has labels. Delete the copies."""
    stored, copies = await row.read_many((SETTINGS, FILTER_COPIES))
    if not copies:
        return
    operations = [stored.if_unchanged(), *copies.replace(None)]
    settings = stored.value
    if settings and not any(each.labels for each in settings.filters):
        document = msgspec.json.encode({"filters": copies.value})
        copied = with_old_filters(json_of(MailSettings)).decode(document)
        filters = _with_labels(settings.filters, copied.filters)
        operations.append(SETTINGS.put(replace(settings, filters=filters)))
    await row.mutate(operations)


def _with_labels(filters: Iterable[MailFilter], copies: Iterable[MailFilter]) -> list[MailFilter]:
    by_conditions = defaultdict(list)
    for copy in copies:
        by_conditions[_conditions_in_0_5(copy)].append(copy)
    restored = []
    for each in filters:
        same = by_conditions[_conditions_in_0_5(each)]
        restored.append(each.with_labels(same.pop(0).labels or ()) if same else each)
    return restored


def _conditions_in_0_5(rule: MailFilter) -> tuple[object, ...]:
    return tuple(
        (x.field.replace("delivered_to", "to_or_cc"), x.test, x.text) for x in rule.conditions
    )


@retry_on_conflict
async def move_sender_name(common: Common, row: Row, user: str) -> None:
    """Make the name in a user's settings the full name. If the profile refuses it, mail still uses it."""
    stored = await row.read(SETTINGS)
    settings = stored.value
    if settings and settings.sender_name and await common.accounts.exists(user):
        with suppress(BadProfile):
            if not (await common.people.get(user)).full_name:
                await common.people.update(user, full_name=settings.sender_name)
            await row.mutate(stored.replace(replace(settings, sender_name="")))


@retry_on_conflict
async def convert_filters(row: Row) -> None:
    """Store the filters in the format of this release, if they have that of 0.8."""
    stored = await row.read(SETTINGS)
    settings = stored.value_or(MailSettings())
    if stored.cell and settings.filters and stored.cell.value != NEW_SETTINGS.encode(settings):
        await row.mutate([stored.if_unchanged(), NEW_SETTINGS.put(settings)])
