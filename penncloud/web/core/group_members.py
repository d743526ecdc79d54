"""The paginated list of a group's members, for administrators and members. Its template has the same name."""

from __future__ import annotations

from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.common import Common
from penncloud.services.identity.profiles import Person
from penncloud.services.identity.rows import Group
from penncloud.web.core.request import WebRequest

PER_PAGE: Final = 100
# Confirmations of the list's forms.
DONE: Final = {"add": tr("Members added."), "remove": tr("Member removed.")}


@frozen
class MembersPage:
    """One page of a group's members. `last` is the `after` parameter for the next page, or "".

    `addresses` has those of the guests, unless the reader is a guest.
    """

    people: list[Person]
    last: str
    addresses: dict[str, str]


async def members_page(request: WebRequest, common: Common, group: Group) -> MembersPage:
    after = request.query.text("after", "")
    following = [name for name in group.members if name > after]
    shown = following[:PER_PAGE]
    found = await common.people.get_many(shown)
    addresses = {} if request.login.is_guest else await common.guests.addresses(shown)
    last = shown[-1] if following[PER_PAGE:] else ""
    return MembersPage([found[name] for name in shown], last, addresses)


async def member_label(common: Common, name: str) -> str:
    """Return the present username of a member, or the address of a guest."""
    guest = await common.guests.get(name)
    return guest.address if guest else common.renamed.username(name)
