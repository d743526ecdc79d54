"""Endpoints of the JSON API for forwarding, filters and the spam filter."""

from __future__ import annotations

from typing import Final

from penncloud.services.base.rights import Edit, Manage
from penncloud.services.identity.logins.api_tokens import FORWARDING_SCOPE
from penncloud.services.mail.junk.learning import JunkStatus
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.settings.filters import TypedAddresses
from penncloud.services.mail.settings.mail_settings import FORWARDING_FIELDS, AutoForward, BadRule
from penncloud.services.mail.settings.rules import MailFilters
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Refusal
from penncloud.web.core.fields import with_fields
from penncloud.web.mail._mailbox_api import MAILBOX, NOT_FOUND, READ_ONLY, open_mailbox

api = Endpoints("mail")
changes_api = Endpoints(FORWARDING_SCOPE)

_BAD_RULE: Final = Refusal(409, "bad_rule", BadRule)


@with_fields(FORWARDING_FIELDS, "body", without=["addresses"])
class NewForwarding(Body, frozen=True):
    """The forwarding to set.

    An address without @ is a user, group or alias. An empty list turns forwarding off.
    """

    addresses: TypedAddresses


class SpamFilterChange(Body, frozen=True):
    enabled: bool


@api.route("GET", "/mail/forwarding")
async def get_forwarding(call: Call) -> AutoForward:
    """Get the addresses to which your mail is forwarded."""
    return await call.cloud.mail.rules.forwarding(_own(call))


@changes_api.route("PUT", "/mail/forwarding", _BAD_RULE)
async def set_forwarding(call: Call, body: NewForwarding) -> AutoForward:
    """Forward your new mail, except junk, or stop forwarding."""
    values = FORWARDING_FIELDS.read(body)
    return await call.cloud.mail.rules.set_forwarding(
        call.user, _own(call), values.pop("addresses"), requester=call.rights.account, **values
    )


@api.route("GET", "/mail/filters")
async def get_filters(call: Call) -> MailFilters:
    """Get your filters, in the order in which they apply."""
    return MailFilters(await call.cloud.mail.rules.filters(_own(call)))


@changes_api.route("PUT", "/mail/filters", _BAD_RULE)
async def set_filters(call: Call, body: MailFilters) -> MailFilters:
    """Replace all your filters."""
    await call.cloud.mail.rules.set_filters(
        call.user, _own(call), body.filters, call.rights.account
    )
    return await get_filters(call)


@api.route("GET", MAILBOX + "/filters", NOT_FOUND[0], READ_ONLY)
async def get_mailbox_filters(call: Call, owner: Name) -> MailFilters:
    """Get the filters of a mailbox that you can edit."""
    return MailFilters(await call.cloud.mail.rules.filters(await _editable(call, owner)))


@changes_api.route("PUT", MAILBOX + "/filters", NOT_FOUND[0], READ_ONLY, _BAD_RULE)
async def set_mailbox_filters(call: Call, owner: Name, body: MailFilters) -> MailFilters:
    """Replace all filters of a mailbox. A group's filters cannot forward."""
    await call.cloud.mail.rules.set_filters(
        call.user, await _editable(call, owner), body.filters, call.rights.account
    )
    return await get_mailbox_filters(call, owner)


@api.route("GET", MAILBOX + "/spam-filter", NOT_FOUND[0], READ_ONLY)
async def get_spam_filter(call: Call, owner: Name) -> JunkStatus:
    """Get the state of the spam filter of a mailbox that you can edit."""
    return await call.cloud.mail.junk_filter(await _editable(call, owner)).status()


@api.route("PUT", MAILBOX + "/spam-filter", NOT_FOUND[0], READ_ONLY)
async def set_spam_filter(call: Call, owner: Name, body: SpamFilterChange) -> JunkStatus:
    """Turn the spam filter of a mailbox on or off. It learns when you move messages to or from Junk."""
    junk_filter = call.cloud.mail.junk_filter(await _editable(call, owner))
    await junk_filter.switch(is_on=body.enabled)
    return await junk_filter.status()


async def _editable(call: Call, owner: str) -> Mailbox[Edit]:
    return (await open_mailbox(call, owner)).require_settings()


def _own(call: Call) -> Mailbox[Manage]:
    return call.cloud.mail.shared.own(call.user).require(Manage)
