"""The live (server-computed) properties of homes, collections and objects, for both CalDAV and CardDAV."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final

from twisted.web.http import datetimeToString

from penncloud.web.dav.core.resources import Property
from penncloud.web.dav.core.xml import escape, stored_text
from penncloud.web.dav.homes.names import (
    PRINCIPALS_URL,
    SERVER,
    href_of,
    privileges,
    supported_reports,
)
from penncloud.web.dav.homes.principals import DISCOVERY
from penncloud.web.dav.homes.tree import QUOTA, RESOURCE_TYPE, Home, Node

DISPLAY_NAME: Final = "{DAV:}displayname"
# RFC 6578, 3.2: a sync token is a URI.
TOKEN_PREFIX: Final = "urn:penncloud:sync:"
_WRITING: Final = ("d:write", "d:write-content", "d:bind", "d:unbind")


def of_folder(value: Callable[[Any], str | None], *, in_allprop: bool = False) -> Property:
    """Define a WebDAV property that only calendars and address books have, not the items in them.

    `value` is called with the `Folder`.
    """
    return Property(lambda node, _: value(node.folder) if len(node.path) == 1 else None, in_allprop)


def setting(name: str, usual: Property) -> Property:
    """Define a WebDAV property that clients can set, such as a display name (see `Home.settings`).

    At a path without a stored collection, its value is the text that a client set there, or else that of
    `usual`.
    """

    def value(node: Node[Any], home: Home[Any]) -> str | None:
        stored = node.properties.get(name)
        return escape(stored_text(stored)) if stored else usual.value(node, home)

    return Property(value, usual.in_allprop)


def _of_object(value: Callable[[Node[Any], Home[Any]], str]) -> Property:
    return Property(lambda node, home: None if node.is_collection else value(node, home))


def _resource_type(node: Node[Any], _: object) -> str:
    if not node.is_collection:
        return ""
    return f"<d:collection/>{node.folder.resource_type if node.folder else ''}"


def _available(node: Node[Any], home: Home[Any]) -> str | None:
    available = home.usage.available if home.usage and not node.path else None
    return None if available is None else str(available)


def _used(node: Node[Any], home: Home[Any]) -> str | None:
    return str(home.usage.total) if not node.path and home.usage else None


def _privileges(node: Node[Any]) -> list[str]:
    folder = node.folder
    names = list(_WRITING) if folder is None or folder.may_write else []
    names += folder.privileges if folder else ()
    return [*names, "d:write-properties"] if folder and folder.may_configure else names


def common_properties(
    data_property: str, reports: Iterable[str], *reading: str
) -> dict[str, Property]:
    """Return the live properties that CalDAV and CardDAV share.

    `reading` has the protocol's privileges that every reader has.
    """
    supported = supported_reports(reports)
    return {
        **DISCOVERY,
        RESOURCE_TYPE: Property(_resource_type),
        DISPLAY_NAME: setting(
            DISPLAY_NAME, of_folder(lambda folder: escape(folder.title), in_allprop=True)
        ),
        "{DAV:}getetag": Property(lambda node, _: f'"{node.etag}"' if node.path else None),
        "{DAV:}getlastmodified": _of_object(
            lambda node, _: datetimeToString(node.modified).decode()
        ),
        "{DAV:}getcontentlength": _of_object(lambda node, _: str(node.size)),
        "{DAV:}getcontenttype": _of_object(lambda _, home: f"{home.media_type}; charset=utf-8"),
        "{DAV:}owner": Property(
            lambda node, home: href_of(
                PRINCIPALS_URL, node.folder.owner if node.folder else home.user
            ),
            in_allprop=False,
        ),
        "{DAV:}current-user-privilege-set": Property(
            lambda node, _: privileges(*reading, *_privileges(node)), in_allprop=False
        ),
        "{DAV:}supported-report-set": Property(
            lambda node, _: supported if node.path else "", in_allprop=False
        ),
        "{DAV:}sync-token": of_folder(lambda folder: TOKEN_PREFIX + folder.token),
        f"{SERVER}getctag": of_folder(lambda folder: TOKEN_PREFIX + folder.token),
        QUOTA[0]: Property(_available, in_allprop=False),
        QUOTA[1]: Property(_used, in_allprop=False),
        # Parsers of XML would drop a carriage return that is not escaped.
        data_property: Property(
            lambda node, _: node.content and escape(node.content).replace("\r", "&#13;"),
            in_allprop=False,
        ),
    }
