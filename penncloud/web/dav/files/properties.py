"""Files and folders as WebDAV resources, and their live (server-computed) properties."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import Final

from attrs import define
from twisted.web.http import datetimeToString

from penncloud.services.base.locks import Path
from penncloud.services.files.tree.entries import FAVOURITE, Entry, is_shared
from penncloud.services.formats.media_types import media_type
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.quotas import Usage
from penncloud.web.dav.core.properties import STANDARD
from penncloud.web.dav.core.resources import Property, Resource
from penncloud.web.dav.core.xml import escape
from penncloud.web.dav.files.metadata import CREATED, MODIFIED, creation_time

QUOTA_AVAILABLE: Final = "{DAV:}quota-available-bytes"
QUOTA_USED: Final = "{DAV:}quota-used-bytes"
CHECKSUMS: Final = "{http://owncloud.org/ns}checksums"
OWNER_ID: Final = "{http://owncloud.org/ns}owner-id"
OWNER_NAME: Final = "{http://owncloud.org/ns}owner-display-name"


@define(kw_only=True)
class File(Resource):
    """A file or folder. `DavFiles.prepare` sets the fields after `entry` if the client requests them."""

    entry: Entry
    sharer: str = ""  # its owner, if that is another user
    usage: Usage | None = None  # of its owner; only for a folder
    is_favourite: bool | None = None

    @staticmethod
    def at(path: Path, entry: Entry) -> File:
        share = path[:1] if is_shared(entry) else ()
        is_folder, likeness = entry.is_folder, None
        if not (is_folder or entry.owner or entry.properties):
            likeness = entry.folder, entry.is_read_only, entry.denied
        return File(
            path=path,
            is_collection=is_folder,
            etag=entry.etag,
            modified=entry.modified,
            properties=entry.properties,
            share=share,
            likeness=likeness,
            entry=entry,
        )


def _available(file: File, _: object) -> str | None:
    available = file.usage.available if file.usage else None
    return None if available is None else str(available)


def _used(file: File, _: object) -> str | None:
    """Return the size of a folder, as Nextcloud does. The root includes all that counts in the quota."""
    if file.usage is None:
        return None
    return str(file.entry.size if file.path else file.usage.total)


def _created(write: Callable[[int], str], *, in_allprop: bool = False) -> Property:
    def value(file: File, _: object) -> str | None:
        seconds = creation_time(file.entry)
        return None if seconds is None else write(math.floor(seconds))

    return Property(value, in_allprop)


def _favourite(file: File, _: object) -> str | None:
    return None if file.is_favourite is None else str(int(file.is_favourite))


def _checksums(file: File, _: object) -> str | None:
    checksum = file.entry.checksum
    return f"<oc:checksum>{escape(checksum)}</oc:checksum>" if checksum else None


PROPERTIES: Final[Mapping[str, Property]] = {
    **STANDARD,
    "{DAV:}displayname": Property(lambda file, tree: escape(file.entry.name or tree.user)),
    # Some phone apps need a number for folders, too.
    "{DAV:}getcontentlength": Property(lambda file, _: str(file.entry.size)),
    "{DAV:}getcontenttype": Property(
        lambda file, _: None if file.is_collection else media_type(file.entry.name)
    ),
    **dict.fromkeys(MODIFIED[1:], Property(STANDARD[MODIFIED[0]].value, in_allprop=False)),
    CREATED[0]: _created(lambda unix_s: f"{utc_time(unix_s):%Y-%m-%dT%H:%M:%SZ}", in_allprop=True),
    CREATED[1]: _created(str),
    CREATED[2]: _created(lambda unix_s: datetimeToString(unix_s).decode()),
    # RFC 4331, 2: not for clients that want all properties.
    QUOTA_AVAILABLE: Property(_available, in_allprop=False, is_common=True),
    QUOTA_USED: Property(_used, in_allprop=False, is_common=True),
    # With it, rclone and others compare files without downloading them.
    CHECKSUMS: Property(_checksums, in_allprop=False, needs_lock=False),
    # A favourite is no part of the file, so it needs neither its lock nor the right to edit.
    FAVOURITE: Property(_favourite, in_allprop=False, needs_lock=False),
}
