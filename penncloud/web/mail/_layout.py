"""What the pages of mail have in common."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from attrs import frozen

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.rights import Edit, Read
from penncloud.services.formats.collation import name_order
from penncloud.services.mail.mailbox.folder_labels import folder_label
from penncloud.services.mail.mailbox.folders import SEPARATOR
from penncloud.services.mail.mailbox.listings import shown_overview
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox, Overview
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._places import Place, place_of


@frozen
class ShownMailbox:
    """A mailbox in the list of folders."""

    place: Place
    folders: list[FolderStatus]


class _Link(NamedTuple):
    """A folder in the list. `target` is empty if messages cannot be moved to it."""

    id: str
    role: str
    purpose: str
    label: str
    path: str
    target: str
    unread: int


class _FolderLinks(NamedTuple):
    """The folders of the open mailbox, and the inboxes of the others."""

    address: str
    can_edit: bool
    groups: str
    here: tuple[_Link, ...]
    elsewhere: tuple[_Link, ...]


# The `Place.target` and the name of folders.
_Options = tuple[tuple[str, str], ...]


class _Targets(NamedTuple):
    """Where messages can be moved: in the open mailbox, and in others with their addresses."""

    here: _Options
    elsewhere: tuple[tuple[str, _Options], ...]


class MailPages(Pages):
    """Routes that `Places` registers. The address of a request decides whose mailbox they use."""

    def _mailbox(self, request: WebRequest) -> Mailbox[Read]:
        return place_of(request).access.mailbox

    def _editable(self, request: WebRequest) -> Mailbox[Edit]:
        return place_of(request).access.require(Edit)

    async def _frame(self, request: WebRequest, overview: Overview | None = None) -> dict[str, Any]:
        """Return the values of `layout.html`. `overview` is that of the request's mailbox, if it is known."""
        place, user, shared = place_of(request), request.login.name, self._cloud.mail.shared
        overview = overview or await shown_overview(place.access.mailbox)
        own = shared.own(user)
        own_overview = await shown_overview(own.mailbox) if place.is_shared else overview
        shown = {user: ShownMailbox(Place(own), sorted_folders(own_overview))}
        for each in await shared.of(user, own_overview):
            shown[each.access.owner] = ShownMailbox(
                Place(each.access), sorted_folders(each.overview)
            )
        # It is not among them if it is switched off and empty.
        shown.setdefault(place.owner, ShownMailbox(place, sorted_folders(overview)))
        return {
            "place": place,
            "mail_url": place.url,
            "mailboxes": list(shown.values()),
            "folders": shown[place.owner].folders,
            "folder_links": _folder_links(place, shown, self._context.cluster.domain),
            "targets": _targets(place, shown, self._context.cluster.domain),
            "is_pane_on": own_overview.has_reading_pane,
            "are_conversations_on": own_overview.shows_conversations,
        }

    async def _panes(
        self, request: WebRequest, template: str, overview: Overview, **values: Any
    ) -> bytes:
        """Render a page with results or a message. On wide screens, it shows both."""
        frame = await self._frame(request, overview)
        frame["has_reading_pane"] = frame["is_pane_on"]
        return self._context.page(request, template, **frame | values)


def go_to(request: WebRequest, path: str) -> bytes:
    """Redirect a browser, or tell a script where to go."""
    if request.wants_page:
        return see_other(request, path)
    return json_response(request, {"location": path})


def _folder_links(place: Place, shown: Mapping[str, ShownMailbox], domain: str) -> _FolderLinks:
    can_edit = place.access.can_edit

    def link(at: Place, status: FolderStatus, label: str) -> _Link:
        folder = status.folder
        is_target = can_edit and at.access.can_edit and not folder.purpose
        target, path = place.target(at, folder.id) if is_target else "", at.folder_path(folder.id)
        unread = 0 if folder.purpose else status.unread
        return _Link(folder.id, folder.role, folder.purpose, label, path, target, unread)

    here = (
        link(place, each, folder_label(each.folder))
        for each in shown[place.owner].folders
        if each.folder.is_selectable
    )
    elsewhere = (
        link(
            each.place, each.folders[0], owner if each.place.is_shared else translate(tr("My mail"))
        )
        for owner, each in shown.items()
        if owner != place.owner
    )
    groups = " ".join(list(shown)[1:])
    return _FolderLinks(f"{place.owner}@{domain}", can_edit, groups, tuple(here), tuple(elsewhere))


def _targets(place: Place, shown: Mapping[str, ShownMailbox], domain: str) -> _Targets:
    def options(mailbox: ShownMailbox) -> _Options:
        return tuple(
            (place.target(mailbox.place, each.folder.id), folder_label(each.folder))
            for each in mailbox.folders
            if each.folder.is_selectable
            and each.folder.role not in ("drafts", "sent")
            and not each.folder.purpose
        )

    elsewhere = (
        (f"{owner}@{domain}", options(each))
        for owner, each in shown.items()
        if owner != place.owner and each.place.access.can_edit
    )
    return _Targets(options(shown[place.owner]), tuple(elsewhere))


def sorted_folders(overview: Overview) -> list[FolderStatus]:
    """Return the folders that every mailbox has, and then the others by name, each before its subfolders."""
    own = [each for each in overview.folders if not each.folder.role]
    order = name_order()
    own.sort(key=lambda each: list(map(order, each.folder.name.split(SEPARATOR))))
    own.sort(key=lambda each: not each.folder.purpose)
    return [*(each for each in overview.folders if each.folder.role), *own]
