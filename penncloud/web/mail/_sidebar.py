"""The values of `sidebar.html`: folders as a tree, labels, and the other mailboxes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from attrs import frozen

from penncloud.platform.i18n import tr, translate
from penncloud.services.mail.mailbox.apart import MUTED, NEWSLETTERS, NOTIFICATIONS, PEOPLE
from penncloud.services.mail.mailbox.folder_labels import folder_label
from penncloud.services.mail.mailbox.folders import INBOX, SEPARATOR, Folder
from penncloud.services.mail.mailbox.labels import Label
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Overview
from penncloud.web.mail._places import MailboxLocation


@frozen
class ShownMailbox:
    """A mailbox in the list of folders."""

    place: MailboxLocation
    folders: list[FolderStatus]
    overview: Overview


class _Link(NamedTuple):
    """A folder in the list. `target` is empty if messages cannot be moved to it."""

    folder: Folder
    label: str
    path: str
    target: str
    unread: int


class Sidebar(NamedTuple):
    """The mail sidebar: the standard and custom folders with their subfolders, and other inboxes."""

    address: str
    can_edit: bool
    has_settings: bool
    groups: str
    standard: tuple[_Link, ...]
    own: tuple[_Link, ...]
    labels: tuple[Label, ...]
    elsewhere: tuple[_Link, ...]
    categories: tuple[tuple[str, int], ...]  # with their unread messages
    has_muted: bool


def sidebar_of(
    place: MailboxLocation, shown: Mapping[str, ShownMailbox], labels: Sequence[Label], address: str
) -> Sidebar:
    """Build the mail sidebar for the mailbox at `place`.

    `shown` has the user's own mailbox first, and the folders of `sorted_folders`.
    """
    can_edit = place.access.can_edit

    def link(at: MailboxLocation, status: FolderStatus, label: str) -> _Link:
        folder = status.folder
        is_target = can_edit and at.access.can_edit and not folder.purpose
        target, path = place.target(at, folder.id) if is_target else "", at.folder_path(folder.id)
        unread = shown[at.owner].overview.inbox_unread if folder.id == INBOX else status.unread
        return _Link(folder, label, path, target, 0 if folder.purpose else unread)

    standard: dict[str, list[_Link]] = {}
    own: list[_Link] = []
    for each in shown[place.owner].folders:
        folder, top = each.folder, each.folder.name.partition(SEPARATOR)[0]
        if folder.role or folder.has_templates or (folder.purpose and top == folder.name):
            standard[top] = []
        standard.get(top, own).append(link(place, each, folder_label(folder)))
    elsewhere = (
        link(
            x.place,
            x.folders[0],
            x.place.access.name if x.place.is_shared else translate(tr("My mail")),
        )
        for owner, x in shown.items()
        if owner != place.owner
    )
    overview = shown[place.owner].overview
    categories = (NEWSLETTERS, NOTIFICATIONS) if overview.inbox_view == PEOPLE else ()
    return Sidebar(
        address=address,
        can_edit=can_edit,
        has_settings=place.access.has_settings,
        groups=" ".join(list(shown)[1:]),
        standard=tuple([each for tree in standard.values() for each in tree]),
        own=tuple(own),
        labels=tuple(labels),
        elsewhere=tuple(elsewhere),
        categories=tuple((each, overview.unread_by_view.get(each, 0)) for each in categories),
        has_muted=MUTED in overview.unread_by_view,
    )
