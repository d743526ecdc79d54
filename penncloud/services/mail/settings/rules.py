"""Changes the forwarding and the filters of a mailbox, for pages, commands and the API."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Annotated, Final, Literal

import msgspec
from attrs import frozen
from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.migrations import VERSION_OF_0_5, VERSION_OF_0_6
from penncloud.services.base.rights import Edit, Manage, Read
from penncloud.services.common import Common
from penncloud.services.formats.addresses import Address, BadAddress, comparable, parse_address
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.user_names import AmbiguousNames, user_names
from penncloud.services.mail.addresses.aliases import outside_address
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.mailbox.folders import Folder, same_name
from penncloud.services.mail.mailbox.labels import BadLabel, Label, labels_among
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.settings.filters import (
    MAX_FILTER_LABELS,
    Condition,
    Field,
    Filter,
    Test,
)
from penncloud.services.mail.settings.mail_settings import (
    MAX_CONDITIONS,
    MAX_FILTER_CHARS,
    MAX_FILTERS,
    MAX_FORWARDS,
    AutoForward,
    MailSettings,
    change_settings,
    read_settings,
)

_MAX_TYPED_CHARS: Final = 1000
TypedAddresses = Annotated[
    list[Annotated[str, Meta(max_length=_MAX_TYPED_CHARS)]], Meta(max_length=MAX_FORWARDS)
]


class BadRule(PennCloudError):
    """The forwarding or the filter is not valid. The text tells why."""


class FilterCondition(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A statement about a header field, in any case. `list` is the field List-Id of mailing lists.

    `is` and `ends_with` apply to each address and each name in the field. `delivered_to` is the address at
    which the message has reached the mailbox, such as an alias, also if its header does not have it.
    """

    field: Field
    text: Annotated[str, Meta(min_length=1, max_length=MAX_FILTER_CHARS)]
    test: Test = "contains"


class MailFilter(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What happens to new messages that meet `all` or `any` of the conditions.

    `move_to` is the name of a folder. While that is below the trash, messages stay in the inbox.
    With `continues`, later filters also apply to these messages. `labels` are names; those that do not
    exist are created.
    """

    conditions: Annotated[list[FilterCondition], Meta(min_length=1, max_length=MAX_CONDITIONS)]
    match: Literal["all", "any"] = "all"
    move_to: Annotated[str, Meta(max_length=_MAX_TYPED_CHARS)] = ""
    mark_read: bool = False
    star: bool = False
    forward_to: TypedAddresses = []
    continues: bool = False
    labels: Annotated[list[str], Meta(max_length=MAX_FILTER_LABELS)] | UnsetType = UNSET

    @staticmethod
    def of(stored: Filter, move_to: str, labels: Sequence[Label]) -> MailFilter:
        return MailFilter(
            [FilterCondition(each.compared, each.text, each.test) for each in stored.conditions],
            "all" if stored.needs_all else "any",
            move_to,
            stored.marks_read,
            stored.stars,
            list(stored.forward_to),
            stored.continues,
            [each.title for each in labels_among(labels, stored.labels)] or UNSET,
        )


class MailFilters(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    filters: Annotated[list[MailFilter], Meta(max_length=MAX_FILTERS)]


@frozen
class Rules:
    """Changes raise BadRule and UpgradePending. The audit log has new and removed forwarding addresses."""

    _common: Common
    _local: LocalAddresses

    async def forwarding(self, mailbox: Mailbox[Read]) -> AutoForward:
        return (await read_settings(mailbox)).forwarding

    async def set_forwarding(
        self,
        actor: str,
        mailbox: Mailbox[Manage],
        typed: Sequence[str],
        *,
        keep_copy: bool,
        requester: Requester,
        base: Base = NO_BASE,
    ) -> AutoForward:
        """Forward all new mail to some addresses, or to none. Raises EditConflict."""
        addresses = await self._addresses(mailbox.name, typed)
        forwarding = wanted = AutoForward(addresses, keep_copy or not addresses)
        if addresses:
            await self._common.migrations.require_upgrade(tr("the forwarding"), VERSION_OF_0_5)

        def change(old: MailSettings) -> MailSettings:
            nonlocal forwarding
            merged = base.merge_fields(wanted, old.forwarding, ("addresses", "keep_copy"))
            forwarding = merged if merged.addresses else AutoForward()
            return replace(old, forwarding=forwarding)

        await self._change(actor, mailbox, change, requester)
        return forwarding

    async def filters(self, mailbox: Mailbox[Read]) -> list[MailFilter]:
        """Return the filters in their order. One whose folder was deleted moves messages to the inbox."""
        overview = await mailbox.overview()
        names = {each.folder.id: each.folder.name for each in overview.folders}
        return [
            MailFilter.of(
                each, names.get(each.folder, "INBOX") if each.folder else "", overview.labels
            )
            for each in (await read_settings(mailbox)).filters
        ]

    async def set_filters(
        self,
        actor: str,
        mailbox: Mailbox[Edit],
        given: Sequence[MailFilter],
        requester: Requester,
    ) -> None:
        """Replace all filters."""
        folders = await self._folders(mailbox)
        filters: list[Filter] = []
        for number, each in enumerate(given, 1):
            try:
                found = (one.id for one in folders if same_name(one.name, each.move_to))
                folder_id = next(found, None) if each.move_to else ""
                if folder_id is None:
                    raise BadRule(tr("there is no folder “{name}”", name=each.move_to))
                filters.append(await self.build_filter(mailbox, each, folder_id))
            except BadRule as error:
                raise BadRule(tr("filter {number}: {error}", number=number, error=error)) from error
        await self.change_filters(actor, mailbox, lambda _: filters, requester)

    async def build_filter(
        self, mailbox: Mailbox[Edit], given: MailFilter, folder_id: str
    ) -> Filter:
        """Check a filter that moves messages to this folder, if any, and return it as it is stored."""
        conditions = [
            Condition.of(each.field, each.text.strip(), each.test) for each in given.conditions
        ]
        if len(conditions) > MAX_CONDITIONS:
            raise BadRule(tr("a filter can have at most {limit} conditions", limit=MAX_CONDITIONS))
        if not conditions or not all(0 < len(each.text) <= MAX_FILTER_CHARS for each in conditions):
            raise BadRule(tr("enter a text of up to {limit} characters", limit=MAX_FILTER_CHARS))
        if not (
            folder_id
            or given.mark_read
            or given.star
            or given.labels
            or any(map(str.strip, given.forward_to))
        ):
            raise BadRule(tr("choose what the filter does, for example a folder"))
        if folder_id and all(each.id != folder_id for each in await self._folders(mailbox)):
            raise BadRule(tr("this folder does not exist"))
        first, *further = conditions
        built = Filter(
            first.field,
            first.text,
            folder_id,
            first.test,
            tuple(further),
            needs_all=given.match == "all" or not further,
            marks_read=given.mark_read,
            stars=given.star,
            forward_to=await self._addresses(mailbox.name, given.forward_to),
            continues=given.continues,
            of_envelope=first.of_envelope,
            labels=await _keywords(mailbox, given.labels or ()),
        )
        if any(each.of_envelope for each in conditions):
            await self._common.migrations.require_upgrade(
                tr("parts of this filter"), VERSION_OF_0_6
            )
        elif not is_simple_filter(built):
            await self._common.migrations.require_upgrade(
                tr("parts of this filter"), VERSION_OF_0_5
            )
        return built

    async def change_filters(
        self,
        actor: str,
        mailbox: Mailbox[Edit],
        change: Callable[[list[Filter]], list[Filter]],
        requester: Requester,
    ) -> None:
        """Replace the filters by the result of `change`, which takes new ones from `build_filter`."""
        await self._change(
            actor, mailbox, lambda old: replace(old, filters=change(old.filters)), requester
        )

    async def end_forwarding(self, mailbox: Mailbox[Manage]) -> int:
        """Remove all forwarding addresses, also those of filters. Return their number."""
        if ended := (await read_settings(mailbox)).forwarding_targets:
            await change_settings(mailbox, lambda old: old.without_targets(old.forwarding_targets))
        return len(ended)

    async def _change(
        self,
        actor: str,
        mailbox: Mailbox[Edit],
        change: Callable[[MailSettings], MailSettings],
        requester: Requester,
    ) -> None:
        owner = mailbox.name
        old = new = MailSettings()

        def checked(stored: MailSettings) -> MailSettings:
            nonlocal old, new
            old, new = stored, change(stored)
            if len(new.filters) > MAX_FILTERS:
                raise BadRule(tr("there can be at most {limit} filters", limit=MAX_FILTERS))
            if len(new.forwarding_targets) > MAX_FORWARDS:
                raise BadRule(
                    tr(
                        "forwarding and filters together can have at most {limit} addresses",
                        limit=MAX_FORWARDS,
                    )
                )
            return new

        def undone(stored: MailSettings) -> MailSettings:
            if (stored.filters, stored.forwarding) == (new.filters, new.forwarding):
                return replace(stored, filters=old.filters, forwarding=old.forwarding)
            # The old addresses must not return after a revocation.
            return stored.without_targets(added)

        await change_settings(mailbox, checked)
        before, after = old.forwarding_targets, new.forwarding_targets
        if added := after - before:
            try:
                await account_for(self._common.table, owner, requester)
            except PennCloudError:
                await change_settings(mailbox, undone)
                raise
        for action, changed in (
            ("forward mail", after - before),
            ("stop forwarding", before - after),
        ):
            if changed:
                await self._common.audit.record(
                    actor, action, f"{owner} to {', '.join(sorted(changed))}"
                )
        for address in sorted(added):
            title = tr("Your mail is forwarded to {address}", address=address)
            await self._common.ways_in.announce(owner, title, "/mail/settings#forwarding")

    async def _addresses(self, owner: str, typed: Sequence[str]) -> tuple[str, ...]:
        """Return the addresses in typed lists, each once. A name without a domain is a local address."""
        try:
            names = [name for each in typed for name in user_names(each, ())]
        except AmbiguousNames as error:
            raise BadRule(message_of(error)) from error
        # A member could use it to get the group's mail after leaving.
        if names and not await self._common.accounts.exists(owner):
            raise BadRule(
                tr("the mailbox of a group cannot forward; a group can have outside members")
            )
        if len(set(names)) > MAX_FORWARDS:
            raise BadRule(
                tr("mail can be forwarded to at most {limit} addresses", limit=MAX_FORWARDS)
            )
        found = [str(await self._address(owner, each)) for each in dict.fromkeys(names)]
        return tuple({comparable(each): each for each in found}.values())

    async def _address(self, owner: str, name: str) -> Address:
        try:
            address = parse_address(name if "@" in name else f"{name}@{self._local.domain}")
            if not self._local.is_local(address):
                return outside_address(name)
        except BadAddress as error:
            raise BadRule(
                tr("“{name}” is not a mail address: {error}", name=name[:100], error=error)
            ) from error
        destination = await self._local.resolve(address)
        if not (destination.is_active or (await self._local.route(address)).is_active):
            raise BadRule(
                tr("there is no active account with the address {address}", address=address)
            )
        if destination.owners == [owner] and not destination.outside:
            raise BadRule(tr("{address} is an address of this mailbox", address=address))
        return address

    async def _folders(self, mailbox: Mailbox[Read]) -> list[Folder]:
        statuses = await mailbox.folders()
        return [each.folder for each in statuses if each.folder.is_selectable]


async def _keywords(mailbox: Mailbox[Edit], names: Sequence[str]) -> tuple[str, ...]:
    """Return the keywords of the labels with these names, and create the missing ones."""
    if len(names) > MAX_FILTER_LABELS:
        raise BadRule(tr("a filter can add at most {limit} labels", limit=MAX_FILTER_LABELS))
    try:
        return tuple(sorted({(await mailbox.label_list.create(each)).keyword for each in names}))
    except BadLabel as error:
        raise BadRule(message_of(error)) from error


def is_simple_filter(stored: Filter) -> bool:
    """Return whether version 0.3 knows all parts of a filter."""
    is_known = stored.field in ("from", "to", "subject") and bool(stored.folder)
    return is_known and stored == Filter(stored.field, stored.text, stored.folder)
