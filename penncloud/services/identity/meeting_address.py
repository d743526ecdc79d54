"""Parses the URL of a video meeting service, as an administrator types or pastes it."""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import quote, urlsplit

from penncloud.platform.addresses import url_host
from penncloud.platform.i18n import tr, trn
from penncloud.services.base.fields import BadField

MAX_CHARACTERS: Final = 200
# A host with a port, as in meet.example.org:8443, has no scheme.
_SCHEME: Final = re.compile(r"[a-z][a-z0-9+.-]*:(?!\d+(?:/|$))", re.IGNORECASE)
_HOST: Final = re.compile(r"[a-z0-9_-]+(\.[a-z0-9_-]+)*\.?|[0-9a-f:.]+")


class BadMeetingService(BadField):
    """The input is not a valid URL for a meeting service. The message says why."""


def parse_meeting_service(text: str) -> str:
    """Return the meeting service's URL, ending in "/", or "" for empty input or "none".

    Raises BadMeetingService.
    """
    text = text.strip().strip("<>\"'")
    if text.lower() in ("", "none"):
        return ""
    if len(text) > MAX_CHARACTERS:
        raise BadMeetingService(
            trn(
                "The URL can have up to {count} character.",
                "The URL can have up to {count} characters.",
                MAX_CHARACTERS,
            )
        )
    no_address = BadMeetingService(
        tr("“{text}” is not a URL such as https://meet.example.org.", text=text)
    )
    try:
        url = urlsplit(text if _SCHEME.match(text) else f"https://{text.lstrip('/')}")
        host, port = (url.hostname or "").encode("idna").decode(), url.port
    except ValueError as error:
        raise no_address from error
    if url.scheme not in ("http", "https"):
        raise BadMeetingService(
            tr("The URL of a video meeting service must begin with https:// or http://.")
        )
    if not _HOST.fullmatch(host) or not text.isprintable() or " " in text:
        raise no_address
    if "@" in url.netloc:
        raise BadMeetingService(
            tr("The URL cannot contain a username or password. Everyone would see it.")
        )
    host = url_host(host)
    origin = f"{url.scheme}://{host}:{port}" if port else f"{url.scheme}://{host}"
    folder, _, last = quote(re.sub("/+", "/", url.path), safe="/%").rpartition("/")
    service = f"{origin}{folder}/"
    if last:
        raise BadMeetingService(
            tr(
                "“{room}” looks like a room. Enter {service} without it, or {service}{room}/ if the "
                "names of rooms follow that path.",
                room=last,
                service=service,
            )
        )
    if url.query or url.fragment:
        raise BadMeetingService(
            tr("The name of a room cannot follow “?” or “#”. Enter {service}", service=service)
        )
    return service
