"""Listings of chunks, deleted files and versions, which clients read like folders of files."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from penncloud.services.files import ROOT, Entry
from penncloud.web.core.request import WebRequest
from penncloud.web.dav import (
    PROPERTIES,
    MultistatusStream,
    Property,
    Responses,
    Root,
    escape,
    parse_propfind,
)
from penncloud.web.nextcloud._files import CLIENT_PROPERTIES, NC, ClientContext

_TYPE: Final = "{DAV:}resourcetype"
_OF_FOLDER: Final = {_TYPE: PROPERTIES[_TYPE]}


def folder(name: str, modified: float = 0.0) -> Entry:
    """Return an entry that contains the others of a listing."""
    return Entry(ROOT, name, "folder", modified)


async def list_entries(
    request: WebRequest,
    parent: Entry,
    entries: Iterable[Entry],
    properties: Mapping[str, Property] = CLIENT_PROPERTIES,
) -> None:
    """Respond to PROPFIND with a folder, and with depth 1 also the entries in it."""
    # URLs can contain "&" unencoded.
    root = Root(escape(request.path.decode("ascii").rstrip("/")))
    # The time is only needed for locks, which these entries do not have.
    context = ClientContext(root, now=0.0, user=request.login.name)
    query = parse_propfind(request)
    stream = MultistatusStream(request)
    # Clients skip the folder itself, because it has no id and no ETag.
    await stream.add(Responses(_OF_FOLDER, query, context).response(parent, ()))
    responses = Responses(properties, query, context)
    if request.getHeader("depth") != "0":
        for entry in entries:
            await stream.add(responses.response(entry, (entry.name,)))
    await stream.finish()


def nc_properties(**values: object) -> dict[str, str]:
    """Return properties of an entry in the namespace of the clients. Underscores become hyphens."""
    names = {name.replace("_", "-"): escape(str(value)) for name, value in values.items()}
    return {f"{NC}{name}": f"<nc:{name}>{value}</nc:{name}>" for name, value in names.items()}
