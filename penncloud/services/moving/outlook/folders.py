"""Finds the visible folders of an Outlook data file, and decides where each one is imported."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence, Set
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.i18n import tr, trn
from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.formats.sources import Skipped, SourceError
from penncloud.services.mail.imports.folder_names import EXPIRING_ROLES, target_name, unmarked_name
from penncloud.services.mail.imports.outlook_names import folder_kind
from penncloud.services.mail.mailbox.folders import DEFAULT_FOLDERS
from penncloud.services.mail.message.headers import clean_text
from penncloud.services.moving.outlook.process import DAMAGED
from penncloud.services.moving.outlook.wire import Failed, FolderFacts, ItemKind

Route = tuple[int, ...]

_MAX_FOLDERS: Final = 20_000
_MAX_DEPTH: Final = 100
# In the last five bits of an ID. Such a folder shows the items of others.
_SEARCH_FOLDER: Final = 3
_KINDS: Final[Mapping[str, ItemKind]] = {
    "appointment": "events",
    "task": "tasks",
    "contact": "contacts",
}
_CODE_PAGES: Final = (1252, 1250, 1251, 1253, 1254, 1255, 1256, 932, 936, 949, 950)
# Exports of Microsoft Purview have the mailbox in this folder.
_MAILBOX: Final = re.compile("Top.of.Information.Store")


@frozen
class Folder:
    """A folder in an Outlook data file, and where its items are imported.

    `target` is the folder for its mail, and `title` the calendar or address book for the rest.
    """

    route: Route
    position: str
    items: int
    kind: ItemKind
    target: str
    title: str
    is_deleted: bool


@define
class Tree:
    folders: list[Folder] = field(factory=list)
    notes: list[Skipped] = field(factory=list)
    charset: str = ""


def walk(ask: Callable[[Route], FolderFacts | Failed]) -> dict[Route, FolderFacts]:
    """Return all folders, each after its parent. Raises SourceError."""
    found = {}
    routes: list[Route] = [()]
    for route in routes:
        facts = ask(route)
        if isinstance(facts, Failed):
            facts = FolderFacts(0, "?", None, None)
        if facts.id & 0x1F == _SEARCH_FOLDER:
            continue
        if len(routes) + (facts.folders or 0) > _MAX_FOLDERS or len(route) > _MAX_DEPTH:
            raise SourceError(tr("the file has too many folders; export it in several parts"))
        found[route] = facts
        routes.extend((*route, index) for index in range(facts.folders or 0))
    return found


def arrange(file: str, found: Mapping[Route, FolderFacts], store: Mapping[int, str]) -> Tree:
    roles = {id_: role for x in found.values() for id_, role in x.roles.items()} | dict(store)
    tree = Tree(charset=_charset(found))
    names = {
        route: clean_text(decode_bytes(x.raw_name, tree.charset) if x.raw_name else x.name)
        for route, x in found.items()
    }
    # An OST file has one subtree for public folders, and then that of the mailbox.
    tops = [x for x in found if roles.get(found[x].id) == "top"]
    tops = tops or [x for x in found if len(x) <= 2 and names[x] == "IPM_SUBTREE"]
    top = max(tops, key=lambda x: (found[x].folders or 0, x), default=())
    mailboxes = [x for x in found if _MAILBOX.fullmatch(names[x])]
    starts = [*mailboxes, top] if len(mailboxes) == 1 else [top]
    for route, facts in found.items():
        start = next((x for x in starts if route[: len(x)] == x), None)
        levels = [route[: depth + 1] for depth in range(len(start or ()), len(route))]
        path = [names[each] for each in levels]
        position = "/".join((file, *path))
        if facts.is_damaged or facts.folders is None or facts.items is None:
            tree.notes.append(Skipped(position, DAMAGED, verdict="refused"))
        if start is None or any(found[each].is_hidden for each in levels):
            if facts.items:
                problem = trn(
                    "this hidden or shared folder has {count} item",
                    "this hidden or shared folder has {count} items",
                    facts.items,
                )
                tree.notes.append(Skipped(position, problem, is_failure=False))
            continue
        # The roles say nothing about a mailbox that Purview has put into the file.
        marked = set(roles.values()) if start == top else set()
        role, target = _place_of(path, [roles.get(found[each].id, "") for each in levels], marked)
        content = f"{facts.content_class.lower()}.".split(".")[1]
        is_plain = content in ("", "note", "imap") and role != "outbox" and not facts.folders
        if facts.items or (is_plain and path and facts.items == 0):
            is_default = len(path) == 1 and role in ("calendar", "contacts")
            # "Suggested Contacts" has the role of the address book, too.
            is_default = is_default and (facts.id in roles or " " not in path[0])
            title = "" if is_default or not path else path[-1]
            kind = _KINDS.get(content, "mail")
            tree.folders.append(
                Folder(
                    route=route,
                    position=position,
                    items=facts.items or 0,
                    kind=kind,
                    target=target,
                    title=title,
                    is_deleted=role == "trash",
                )
            )
    return tree


def _place_of(path: Sequence[str], roles: Sequence[str], marked: Set[str]) -> tuple[str, str]:
    """Return an Outlook folder's role (inbox, trash, etc.) and the local folder name for its mail.

    `roles` has what the file says about each level of `path`, and `marked` all roles that it assigns.

    The role is that of the folder's branch of the tree.
    """
    if not path:
        return "inbox", DEFAULT_FOLDERS["inbox"]
    for expiring in EXPIRING_ROLES:
        if expiring in roles:
            below = path[roles.index(expiring) + 1 :]
            return expiring, target_name([DEFAULT_FOLDERS[expiring], *below])
    role = roles[0] or folder_kind(path[0])
    if role in EXPIRING_ROLES and role in marked:
        role = ""
    own = [name for each, name in DEFAULT_FOLDERS.items() if each == role]
    return role, unmarked_name([*own, *path[1:]] if own else path, marked)


def _charset(found: Mapping[Route, FolderFacts]) -> str:
    """Guess the code page of folder names: the one that yields the most standard names, or ""."""
    names = [each.raw_name for each in found.values() if not each.raw_name.isascii()][:100]
    known = {
        f"cp{page}": sum(bool(folder_kind(x.decode(f"cp{page}", "replace"))) for x in names)
        for page in _CODE_PAGES
    }
    return max(known, key=known.__getitem__) if any(known.values()) else ""
