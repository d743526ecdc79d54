"""A user's settings for mail, such as filters for new messages and the reply during a vacation."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Annotated, Any, Final

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, trc
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.fields import Field, Fields, Switch, Text
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.records import BYTES, Layout, Slot, json_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.common import Common
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.services.identity.bindings import Bindings
from penncloud.services.identity.profiles import ProfileChange, check_full_name
from penncloud.services.mail.mailbox.apart import INBOX_VIEW, PEOPLE, UNMUTED, Category
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.mailbox.folders import JUNK
from penncloud.services.mail.mailbox.mailbox import Mailbox, OpenMailbox
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.message.typed_addresses import read_typed
from penncloud.services.mail.settings.filters import NO_ACTIONS, MailFilter, apply_filters
from penncloud.services.mail.settings.legacy import with_old_filters
from penncloud.store.table import SubOperation

MAX_FILTERS: Final = 100
MAX_VACATION_ADDRESSES: Final = 10

# Senders whose images are always shown. The oldest are forgotten.
MAX_IMAGE_SENDERS: Final = 500


class BadRule(PennCloudError):
    """A filter, the forwarding or the vacation reply is not valid. The message says why."""


class _Addresses(Field):
    """The further addresses of a vacation reply."""

    def parse(self, texts: Sequence[str]) -> Sequence[str]:
        return texts

    def format(self, value: Sequence[str]) -> str:
        return ", ".join(value)

    def check(self, value: Sequence[str]) -> tuple[str, ...]:
        typed = read_typed(self.format(value))
        if len(typed.entries) <= MAX_VACATION_ADDRESSES and all(x.word for x in typed.questions):
            with suppress(BadAddress):
                return tuple(str(parse_address(each.address)) for each in typed.entries)
        raise BadRule(
            tr("Enter up to {limit} complete email addresses.", limit=MAX_VACATION_ADDRESSES)
        )


class AutoForward(Stored, frozen=True):
    """The addresses to which all new mail goes, except for junk. Without any, it is not forwarded."""

    addresses: Annotated[tuple[str, ...], Field(tr("Forward to"))] = ()
    keep_copy: Annotated[bool, Switch(tr("Keep a copy"))] = True


class Vacation(Stored, frozen=True, omit_defaults=True):
    """A vacation reply, active between the Unix times `since` and `until`."""

    text: Annotated[str, Text(tr("Text"), 10_000, rows=4, is_required=True)]
    until: Annotated[float, Field(tr("Last day"))]
    since: Annotated[float | None, Field(tr("First day (optional)"))] = None
    # In From, instead of the address that was written to (RFC 3834, 3.1.1).
    sender: Annotated[str, Field(trc("mail header", "From"))] = ""
    # They also count as the owner's (RFC 3834, 2).
    addresses: Annotated[
        tuple[str, ...],
        _Addresses(tr("Also reply to mail forwarded from these addresses (optional)")),
    ] = ()

    def includes(self, now: float) -> bool:
        return (self.since or 0) <= now < self.until


FORWARDING_FIELDS: Final = Fields(AutoForward, BadRule)
VACATION_FIELDS: Final = Fields(Vacation, BadRule)


class Sorting(Stored, frozen=True, omit_defaults=True):
    """A mailbox's settings for inbox categories, and for what replies inherit from their threads.

    `senders` has the categories that the user has chosen for senders, oldest first.
    """

    has_categories: bool = False
    senders: dict[str, Category] = {}
    has_muted: bool = False  # at any time
    has_assigned: bool = False  # a conversation, at any time

    @property
    def inbox_view(self) -> str:
        if self.has_categories:
            return PEOPLE
        return UNMUTED if self.has_muted else ""


class MailSettings(Stored, frozen=True):
    filters: list[MailFilter] = []
    vacation: Vacation | None = None
    writes_plain_text: bool = False  # new messages begin without formatting
    # For the From header of a group. Also a user's old name, if the profile has refused it.
    sender_name: str = ""
    signature: str = ""  # the main one as plain text, see `signatures`
    forwarding: AutoForward = AutoForward()
    # A reader gets push notifications. It is here because delivery knows the settings without a read.
    has_push: bool = False
    finds_junk: bool = True  # the spam filter is on
    # The version of the spam filter's model. It is here for the same reason as `has_push`.
    junk_model: str = ""
    sorting: Sorting = msgspec.field(default_factory=Sorting)
    bindings: Bindings = ()  # of the `forwarding_targets`

    @property
    def forwarding_targets(self) -> frozenset[str]:
        """All addresses to which the mailbox forwards, with those of its filters."""
        return frozenset(self.forwarding.addresses).union(*(x.forward_to for x in self.filters))

    @property
    def only_forwards(self) -> bool:
        """Whether every message is forwarded without a copy."""
        keeps_some = self.forwarding.keep_copy or any(each.move_to for each in self.filters)
        return bool(self.forwarding.addresses) and not keeps_some

    def without_targets(self, ended: Collection[str]) -> MailSettings:
        """Return the settings without the `ended` forwarding addresses and filters left with no action."""
        filters = []
        for each in self.filters:
            rest = replace(each, forward_to=[x for x in each.forward_to if x not in ended])
            if rest.has_action:
                filters.append(rest)
        kept = tuple(x for x in self.forwarding.addresses if x not in ended)
        keep_copy = self.forwarding.keep_copy or not kept
        forwarding = replace(self.forwarding, addresses=kept, keep_copy=keep_copy)
        return replace(self, filters=filters, forwarding=forwarding)

    def actions_for(self, summary: Summary, delivered_to: str = "") -> MailFilter:
        """Return what the filters do with a message for the inbox."""
        return apply_filters(self.filters, summary, delivered_to) if self.filters else NO_ACTIONS

    def forwarding_for(self, actions: MailFilter) -> AutoForward | None:
        """Return where to forward a message with these filter actions. A moved message keeps a copy."""
        addresses = (*self.forwarding.addresses, *actions.forward_to)
        if not addresses or actions.move_to == JUNK:
            return None
        keep_copy = self.forwarding.keep_copy or bool(actions.move_to)
        return AutoForward(tuple(dict.fromkeys(addresses)), keep_copy)


_AS_JSON: Final = with_old_filters(json_of(MailSettings))
SETTINGS: Final = MAILBOX_ROWS.column(
    "settings", _AS_JSON, "filters, forwarding, vacation reply, name and signature"
)
# Writes the filters as `MailFilter` declares them, which has to wait for the finalization.
NEW_SETTINGS: Final = Layout().column("settings", json_of(MailSettings), "the same cell")
_AS_STORED: Final = Layout().column("settings", BYTES, "the same cell, for a condition on it")
_IMAGE_SENDERS: Final = MAILBOX_ROWS.column(
    "image-senders", json_of(list[str]), "the senders whose remote images are always shown"
)


async def read_settings(mailbox: Mailbox[Read]) -> MailSettings:
    return await mailbox.row.get(SETTINGS) or MailSettings()


async def replace_settings(
    mailbox: Mailbox[Edit], stored: Slot[MailSettings], new: MailSettings
) -> list[SubOperation]:
    """Return the operations that store new settings, if the `stored` ones are unchanged."""
    if new.filters and await Migrations(mailbox.row.table).is_finalized(NEW_FORMATS):
        return [stored.if_unchanged(), NEW_SETTINGS.put(new)]
    return stored.replace(new)


@retry_on_conflict
async def change_settings(
    mailbox: Mailbox[Edit], change: Callable[[MailSettings], MailSettings]
) -> None:
    stored = await mailbox.row.read(SETTINGS)
    old = stored.value_or(MailSettings())
    new = change(old)
    if new is not stored.value:
        operations = await replace_settings(mailbox, stored, new)
        if (view := new.sorting.inbox_view) != old.sorting.inbox_view:
            operations.append(INBOX_VIEW.put(view) if view else INBOX_VIEW.delete())
        await mailbox.row.write(operations)


def base_of_vacation(vacation: Vacation | None) -> Base:
    return Base.of(VACATION_FIELDS.read(vacation or Vacation("", 0)) | {"reply": vacation})


async def set_vacation(
    mailbox: Mailbox[Edit], values: Mapping[str, Any] | None, base: Base = NO_BASE
) -> None:
    """Change the `VACATION_FIELDS`, or delete the reply if `values` is None. Raises BadRule, EditConflict."""

    def change(old: MailSettings) -> MailSettings:
        if values is not None and old.vacation is not None:
            new = VACATION_FIELDS.merge(values, old.vacation, base)
        else:  # Deleting the reply conflicts with any other change.
            typed = None if values is None else VACATION_FIELDS.create(values)
            new = base.merge({"reply": typed}, {"reply": old.vacation})["reply"]
        if new and (new.since or 0) >= new.until:
            raise BadRule(tr("Enter a first day that is not after the last day."))
        return replace(old, vacation=new)

    await change_settings(mailbox, change)


@frozen
class KnownSettings:
    """Mail settings as read earlier, with a store condition that fails a write if they have changed."""

    settings: MailSettings
    if_unchanged: SubOperation
    stored_bytes: int

    @staticmethod
    async def read(mailbox: Mailbox[Read]) -> KnownSettings:
        value = await mailbox.row.get(_AS_STORED)
        if not value:
            return _NOT_SET
        return KnownSettings(_AS_JSON.decode(value), _AS_STORED.if_value(value), len(value))


_NOT_SET: Final = KnownSettings(MailSettings(), SETTINGS.if_missing(), 0)


async def image_senders(mailbox: Mailbox[Read]) -> list[str]:
    """Return the addresses, in lower case, whose messages may load images from other servers."""
    return await mailbox.row.get(_IMAGE_SENDERS, [])


async def allows_images(mailbox: Mailbox[Read], sender: str) -> bool:
    return bool(sender) and sender in await image_senders(mailbox)


async def set_allows_images(mailbox: Mailbox[Edit], sender: str, *, is_allowed: bool) -> None:
    def change(old: list[str] | None) -> list[str]:
        others = [each for each in old or () if each != sender]
        return [*others, sender][-MAX_IMAGE_SENDERS:] if is_allowed else others

    await mailbox.row.update(_IMAGE_SENDERS, change)


@frozen
class SenderNames:
    """Reads and sets the display name in `From`: a user's full name, or a group's setting."""

    _common: Common
    _mailbox: OpenMailbox

    async def get(self, owner: str) -> str:
        person = await self._common.people.get(owner)
        return person.full_name or (await read_settings(self._mailbox(owner))).sender_name

    async def set(self, mailbox: Mailbox[Edit], name: str, base: Base = NO_BASE) -> None:
        """Set a mailbox's sender name. `base` has the `full_name` field. Raises BadProfile, EditConflict."""
        kept = name = check_full_name(name)
        if await self._common.accounts.exists(mailbox.name):
            await self._common.people.change(mailbox.name, ProfileChange(name), base)
            base = NO_BASE
            kept = ""

        def change(old: MailSettings) -> MailSettings:
            merged = base.merge({"full_name": kept}, {"full_name": old.sender_name})
            return replace(old, sender_name=merged["full_name"])

        await change_settings(mailbox, change)
