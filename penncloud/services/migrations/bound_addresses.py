"""Binds the stored addresses that earlier releases wrote without `identity.bindings`.

Without a binding, an address means the first owner of its name, so only reused names need a conversion. The
audit log tells whether a setting is older than the last release of the name. Meetings, subscriptions and
waiting mail have times of their own, and are bound when they act.
"""

from __future__ import annotations

from collections import defaultdict
from functools import partial

from attrs import define, field
from msgspec.structs import replace

from penncloud.services.base.audit.entries import ACTIONS_ROW, ENTRIES, AuditEntry
from penncloud.services.base.jobs.migrator import all_owners
from penncloud.services.common import Common
from penncloud.services.identity.accounts import ACCOUNT, Account
from penncloud.services.identity.bindings import Bindings, bind, name_in, retire_name
from penncloud.services.identity.groups import find_group, find_owner
from penncloud.services.identity.rows import (
    DELETION_ROW,
    GROUP_ROW,
    GROUPS,
    TAGS,
    USER_ROWS,
    next_owners,
)
from penncloud.services.mail.addresses.aliases import is_unowned
from penncloud.services.mail.dependents import Dependent
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.settings.mail_settings import MailSettings, change_settings
from penncloud.services.migrations.failures import convert_each


@define
class _History:
    """The last times of some events, in Unix seconds. They are 0 if the audit log has none."""

    aliases_deleted: dict[str, float] = field(factory=lambda: defaultdict(float))
    groups_created: dict[str, float] = field(factory=lambda: defaultdict(float))
    # By user and address.
    forwarded: dict[tuple[str, str], float] = field(factory=lambda: defaultdict(float))

    def add(self, entry: AuditEntry) -> None:
        if entry.action == "delete alias":
            self.aliases_deleted[entry.target.partition("@")[0].lower()] = entry.at
        elif entry.action == "create group":
            self.groups_created[entry.target] = entry.at
        elif entry.action == "forward mail":
            user, _, addresses = entry.target.partition(" to ")
            for each in addresses.split(", "):
                self.forwarded[user, each] = entry.at


async def bind_old_addresses(common: Common) -> None:
    history = _History()
    async for page in ACTIONS_ROW.open(common.table).pages(ENTRIES):
        for entry in page.values():
            history.add(entry)
    if not (history.aliases_deleted or await DELETION_ROW.open(common.table).has_any(TAGS)):
        return
    await convert_each(sorted(history.aliases_deleted), partial(_retire_alias, common))
    await convert_each(sorted(history.groups_created), partial(_date_group, common, history))
    owners = [each async for each in all_owners(partial(next_owners, common.table))]
    await convert_each(owners, partial(_convert_user, common, history))
    for each in await common.feature(MailFeature).dependents.of_cloud():
        if await common.references.ended([each.address]):
            await each.end()


async def _retire_alias(common: Common, name: str) -> None:
    if await is_unowned(common.table, name) and not await bind(common.table, [name]):
        await retire_name(common.table, name)


async def _date_group(common: Common, history: _History, name: str) -> None:
    group = await find_group(common.table, name)
    if group and group.tag and not group.created:
        created = history.groups_created[name]
        await GROUP_ROW.open(common.table).update(
            GROUPS[name], lambda old: old and replace(old, created=created)
        )


async def _convert_user(common: Common, history: _History, user: str) -> None:
    for each in await common.feature(MailFeature).dependents.of_user(user):
        bindings = await common.references.bind([each.address])
        if each.kind == "scheduled_mail" or not set(bindings).isdisjoint(each.bindings):
            continue
        if await _has_changed_hands(common, history, each):
            await each.end()
        elif bindings:
            await _add_bindings(common, each, bindings)


async def _has_changed_hands(common: Common, history: _History, setting: Dependent) -> bool:
    name = name_in(setting.address)
    if setting.kind == "forwarding":
        made_s = history.forwarded[setting.holder, setting.address]
    else:  # Nothing records when a recovery address was set, but it is no older than its account.
        account = await common.accounts.get(setting.holder)
        made_s = account.created if account else 0.0
    if await find_owner(common.table, name) and made_s < history.aliases_deleted[name]:
        return True  # After an alias, the next owner has no tag.
    return bool(await common.references.ended([setting.address], made_s=made_s))


async def _add_bindings(common: Common, setting: Dependent, bindings: Bindings) -> None:
    def bound_settings(old: MailSettings) -> MailSettings:
        return replace(old, bindings=tuple(sorted({*old.bindings, *bindings})))

    def bound_account(old: Account | None) -> Account | None:
        return old and replace(old, recovery_bindings=bindings)

    if setting.kind == "forwarding":
        await change_settings(common.feature(MailFeature).mailbox(setting.holder), bound_settings)
    else:
        await USER_ROWS.open(common.table, setting.holder).update(ACCOUNT, bound_account)
