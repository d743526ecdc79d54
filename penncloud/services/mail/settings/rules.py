"""Changes the forwarding and the filters of a mailbox, for pages, commands and the API."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Annotated, Any

import msgspec
from attrs import frozen
from msgspec import Meta
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.revocable import Revocable, revocable_key
from penncloud.services.base.rights import Edit, Manage, Read
from penncloud.services.common import Common
from penncloud.services.formats.addresses import Address, BadAddress, comparable, parse_address
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.user_names import AmbiguousNames, user_names
from penncloud.services.mail.addresses.aliases import outside_address
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.mailbox.folders import Folder, same_name
from penncloud.services.mail.mailbox.labels import BadLabel, labels_among
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.settings.filters import (
    MAX_CONDITIONS,
    MAX_FILTER_CHARS,
    MAX_FILTER_LABELS,
    MAX_FORWARDS,
    MailFilter,
)
from penncloud.services.mail.settings.mail_settings import (
    FORWARDING_FIELDS,
    MAX_FILTERS,
    SETTINGS,
    AutoForward,
    BadRule,
    MailSettings,
    change_settings,
    read_settings,
    replace_settings,
)


class MailFilters(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    filters: Annotated[list[MailFilter], Meta(max_length=MAX_FILTERS)]


@frozen
class Rules:
    """Reads and changes the forwarding and the filters of mailboxes.

    Changes raise BadRule. The audit log has new and removed forwarding addresses.
    """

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
        requester: Requester,
        base: Base = NO_BASE,
        **values: Any,
    ) -> AutoForward:
        """Forward all new mail to some addresses, or to none. Raises EditConflict.

        `values` are the other `FORWARDING_FIELDS`.
        """
        values["addresses"] = await self._addresses(mailbox.name, typed)
        forwarding = AutoForward()

        def change(old: MailSettings) -> MailSettings:
            nonlocal forwarding
            merged = FORWARDING_FIELDS.merge(values, old.forwarding, base)
            forwarding = merged if merged.addresses else replace(merged, keep_copy=True)
            return replace(old, forwarding=forwarding)

        await self._change(actor, mailbox, change, requester)
        return forwarding

    async def filters(self, mailbox: Mailbox[Read]) -> list[MailFilter]:
        """Return a mailbox's filters in order. One whose folder was deleted moves messages to the inbox."""
        overview = await mailbox.overview()
        names = {each.folder.id: each.folder.name for each in overview.folders}
        filters = []
        for each in (await read_settings(mailbox)).filters:
            folder_name = names.get(each.move_to, "INBOX") if each.move_to else ""
            titles = [label.title for label in labels_among(overview.labels, each.keywords)]
            filters.append(replace(each, move_to=folder_name).with_labels(titles))
        return filters

    async def set_filters(
        self,
        actor: str,
        mailbox: Mailbox[Edit],
        given: Sequence[MailFilter],
        requester: Requester,
    ) -> None:
        """Replace all filters."""
        folders = await self._folders(mailbox)
        if not all(each.has_action for each in given):  # Clients do not see unknown actions.
            given = _as_edits_of((await read_settings(mailbox)).filters, given)
        filters: list[MailFilter] = []
        for number, each in enumerate(given, 1):
            try:
                found = (one.id for one in folders if same_name(one.name, each.move_to))
                folder_id = next(found, None) if each.move_to else ""
                if folder_id is None:
                    raise BadRule(tr("there is no folder “{name}”", name=each.move_to))
                filters.append(await self.build_filter(mailbox, replace(each, move_to=folder_id)))
            except BadRule as error:
                raise BadRule(tr("filter {number}: {error}", number=number, error=error)) from error
        await self.change_filters(actor, mailbox, lambda old: _as_edits_of(old, filters), requester)

    async def build_filter(self, mailbox: Mailbox[Edit], given: MailFilter) -> MailFilter:
        """Check a filter with the id of a folder and the names of labels, and return it as it is stored."""
        conditions = [replace(each, text=each.text.strip()) for each in given.conditions]
        if len(conditions) > MAX_CONDITIONS:
            raise BadRule(tr("a filter can have at most {limit} conditions", limit=MAX_CONDITIONS))
        if not conditions or not all(0 < len(each.text) <= MAX_FILTER_CHARS for each in conditions):
            raise BadRule(tr("enter text of up to {limit} characters", limit=MAX_FILTER_CHARS))
        addresses = [each for each in given.forward_to if each.strip()]
        if not replace(given, forward_to=addresses).has_action:
            raise BadRule(tr("choose what the filter does, for example a folder"))
        if given.move_to and all(x.id != given.move_to for x in await self._folders(mailbox)):
            raise BadRule(tr("this folder does not exist"))
        built = replace(
            given,
            conditions=conditions,
            match=given.match if len(conditions) > 1 else "all",
            forward_to=list(await self._addresses(mailbox.name, addresses)),
        )
        return built.with_labels(await _keywords(mailbox, given.labels or ()))

    async def change_filters(
        self,
        actor: str,
        mailbox: Mailbox[Edit],
        change: Callable[[list[MailFilter]], list[MailFilter]],
        requester: Requester,
    ) -> None:
        """Replace the filters by the result of `change`, which takes new ones from `build_filter`."""
        await self._change(
            actor, mailbox, lambda old: replace(old, filters=change(old.filters)), requester
        )

    async def revocable(self, mailbox: Mailbox[Manage]) -> list[Revocable]:
        """Return the forwarding addresses, also those of filters."""
        return [
            Revocable(
                "forwarding_addresses",
                each,
                tr("Forwarding to {address}", address=each),
                "/mail/settings#forwarding",
            )
            for each in sorted((await read_settings(mailbox)).forwarding_targets)
        ]

    async def end_forwarding(self, mailbox: Mailbox[Manage], kept: Collection[str]) -> int:
        """Remove the forwarding addresses that are not `kept`, also in filters. Return their number."""

        def ending(settings: MailSettings) -> list[str]:
            targets = settings.forwarding_targets
            return [x for x in targets if revocable_key("forwarding_addresses", x) not in kept]

        if ended := ending(await read_settings(mailbox)):
            await change_settings(mailbox, lambda old: old.without_targets(ending(old)))
        return len(ended)

    async def _change(
        self,
        actor: str,
        mailbox: Mailbox[Edit],
        change: Callable[[MailSettings], MailSettings],
        requester: Requester,
    ) -> None:
        owner = mailbox.name
        old, new = await self._store(mailbox, change)

        def undone(stored: MailSettings) -> MailSettings:
            if (stored.filters, stored.forwarding) == (new.filters, new.forwarding):
                return replace(
                    stored, filters=old.filters, forwarding=old.forwarding, bindings=old.bindings
                )
            # The old addresses must not return after a revocation.
            return stored.without_targets(added)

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
            await self._common.credential_issuer.announce(owner, title, "/mail/settings#forwarding")

    @retry_on_conflict
    async def _store(
        self, mailbox: Mailbox[Edit], change: Callable[[MailSettings], MailSettings]
    ) -> tuple[MailSettings, MailSettings]:
        """Check and store a change of the forwarding or the filters. Return the old and the new settings."""
        stored = await mailbox.row.read(SETTINGS)
        old = stored.value_or(MailSettings())
        new = change(old)
        if len(new.filters) > MAX_FILTERS:
            raise BadRule(tr("there can be at most {limit} filters", limit=MAX_FILTERS))
        if len(new.forwarding_targets) > MAX_FORWARDS:
            raise BadRule(
                tr(
                    "forwarding and filters together can have at most {limit} addresses",
                    limit=MAX_FORWARDS,
                )
            )
        _, bindings = await self._common.references.rebind(
            old.forwarding_targets, new.forwarding_targets, old.bindings
        )
        new = replace(new, bindings=bindings)
        await mailbox.row.write(await replace_settings(mailbox, stored, new))
        return old, new

    async def _addresses(self, owner: str, typed: Sequence[str]) -> tuple[str, ...]:
        """Return the addresses in typed lists, each once. A name without a domain is a local address."""
        try:
            names = [name for each in typed for name in user_names(each, ())]
        except AmbiguousNames as error:
            raise BadRule(message_of(error)) from error
        # A member could use it to get the group's mail after leaving.
        if names and not await self._common.accounts.exists(owner):
            raise BadRule(tr("a group mailbox cannot forward; a group can have external members"))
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
                tr("“{name}” is not an email address: {error}", name=name[:100], error=error)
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


def _as_edits_of(old: Sequence[MailFilter], new: Sequence[MailFilter]) -> list[MailFilter]:
    """Return the new filters with the unknown fields of the old filters that they replace.

    Filters have no ids. So each replaces an equal filter, or else a removed one with the same conditions
    or the same actions.
    """
    unpaired = list(old)
    filters = []
    for each in new:
        removed = [x for x in unpaired if x not in new]
        candidates = [x for x in unpaired if x == each]
        candidates += [x for x in removed if x.conditions == each.conditions]
        candidates += [x for x in removed if replace(x, conditions=each.conditions) == each]
        if candidates:
            unpaired.remove(candidates[0])
        filters.append(each.as_edit_of(candidates[0]) if candidates else each)
    return filters


async def _keywords(mailbox: Mailbox[Edit], names: Sequence[str]) -> tuple[str, ...]:
    """Return the keywords of the labels with these names, and create the missing ones."""
    if len(names) > MAX_FILTER_LABELS:
        raise BadRule(tr("a filter can add at most {limit} labels", limit=MAX_FILTER_LABELS))
    try:
        return tuple(sorted({(await mailbox.label_list.create(each)).keyword for each in names}))
    except BadLabel as error:
        raise BadRule(message_of(error)) from error
