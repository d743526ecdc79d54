"""Finds a user's file templates, and makes copies of office files in the formats that the editors open."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Sequence
from typing import Final

from attrs import frozen

from penncloud.services.base.rights import Read
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.entries import ROOT, Entry, team_folder_id
from penncloud.services.files.tree.tree import Listing, Tree
from penncloud.services.formats.media_types import extension_of
from penncloud.services.previews.renderer import Renderer

FOLDER_NAME: Final = "Templates"
# Entries that are read from each folder.
MAX_TEMPLATES: Final = 100
# Desktop programs leave hidden files and lock files.
_LITTER: Final = re.compile(r"\.|~\$|(thumbs\.db|desktop\.ini)$", re.IGNORECASE)
_OFFICE_TEMPLATES: Final = {"dotx": "docx", "xltx": "xlsx"}
_CONVERTED: Final = {
    **dict.fromkeys(("odt", "ott", "doc"), ("writer", "docx")),
    **dict.fromkeys(("ods", "ots", "xls"), ("calc", "xlsx")),
}


@frozen
class TemplateFolder:
    """The templates of a team folder with this name, or of the user for ""."""

    team: str
    files: Sequence[Entry]
    has_more: bool


async def template_folders(home: Home) -> list[TemplateFolder]:
    """Return the user's own templates, and then those of their groups. Leave out folders without any."""
    teams = await home.teams.all()
    trees, owners = home.places.trees.direct, [each.group.name for each in teams]
    listings = await trees.reads.map(_team_templates, owners, trees)
    found = [_templates("", await _list_templates(home, ROOT))]
    for team, listing in zip(teams, listings, strict=True):
        if listing.entries:
            entries = tuple(map(team.place.seen, listing.entries))
            found.append(_templates(team.name, Listing(entries, listing.cursor)))
    return [each for each in found if each.files]


async def _team_templates(trees: Trees, group: str) -> Listing:
    return await _list_templates(trees.tree(group), team_folder_id(group))


async def _list_templates(files: Home | Tree[Read], root: str) -> Listing:
    folder = await files.find(root, FOLDER_NAME)
    if folder is None or not folder.is_folder:
        return Listing((), None)
    return await files.list(folder.id, limit=MAX_TEMPLATES)


def _templates(team: str, listing: Listing) -> TemplateFolder:
    files = [x for x in listing.entries if not x.is_folder and not _LITTER.match(x.name)]
    return TemplateFolder(team, [x for x in files if x.can_download], bool(listing.cursor))


def is_office_template(name: str) -> bool:
    return extension_of(name) in (*_OFFICE_TEMPLATES, "ott", "ots")


@frozen
class EditableCopies:
    """Converts templates and the formats of other programs to docx and xlsx, in a confined process."""

    _renderer: Renderer

    def extension_for(self, name: str) -> str:
        """Return the extension of a file's converted copy, or "" if this server does not convert it."""
        extension = extension_of(name)
        if extension not in _CONVERTED:
            return _OFFICE_TEMPLATES.get(extension, "")
        component, target = _CONVERTED[extension]
        return "" if self._renderer.lack_for_conversion(component) else target

    def name_for(self, name: str) -> str:
        """Return the usual name of a file's copy."""
        extension = self.extension_for(name)
        return f"{name.rpartition('.')[0]}.{extension}" if extension else name

    async def convert(self, client: str, name: str, content: AsyncGenerator[bytes]) -> bytes:
        """Convert a file for which there is an `extension_for`. Raises the errors of `Renderer.render`."""
        if extension_of(name) in _OFFICE_TEMPLATES:
            return await self._renderer.render(client, "template", "", content)
        component, _ = _CONVERTED[extension_of(name)]
        return await self._renderer.convert_for_editor(client, component, content)
