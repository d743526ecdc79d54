"""Stands for `OutsideHttp`, and answers like a Nextcloud at https://old.test/nc."""

import json
from html import escape
from urllib.parse import quote, unquote, urlsplit

from twisted.web.http_headers import Headers

from penncloud.platform.http.outside_http import Answer
from penncloud.services.moving.dav.multistatus import NAMESPACES

DAV = "/nc/remote.php/dav"
FILES, CALENDARS, BOOKS = f"{DAV}/files/u1", f"{DAV}/calendars/u1", f"{DAV}/addressbooks/users/u1"
USER = "/nc/ocs/v2.php/cloud/user"
SHARES = "/nc/ocs/v2.php/apps/files_sharing/api/v1/shares"
_PRINCIPAL = f"{DAV}/principals/users/u1"


def tag(name, text):
    return f"<{name}>{text}</{name}>"


class Stream:
    def __init__(self, *pieces):
        self._pieces, self.is_closed = iter(pieces), False

    async def read(self):
        if isinstance(piece := next(self._pieces, b""), Exception):
            raise piece
        return piece if isinstance(piece, bytes) else await piece

    def close(self):
        self.is_closed = True


class OldDav:
    """`answers` has, by path, those that come before the usual one: a status, headers and pieces."""

    def __init__(self):
        self.properties, self.contents, self.answers = {}, {}, {}
        self.requests, self.streams, self.shares = [], [], []
        homes = tag("cal:calendar-home-set", tag("d:href", CALENDARS))
        homes += tag("card:addressbook-home-set", tag("d:href", BOOKS))
        self.folder(_PRINCIPAL, homes)
        for path in (DAV, FILES, CALENDARS, BOOKS, "/nc/remote.php/webdav"):
            self.folder(path, tag("d:current-user-principal", tag("d:href", _PRINCIPAL)))

    def folder(self, path, properties="", kind=""):
        self.properties[path] = tag("d:resourcetype", f"<d:collection/>{kind}") + properties

    def calendar(self, name, title, properties=""):
        properties += tag("d:displayname", title)
        self.folder(f"{CALENDARS}/{name}", properties, "<cal:calendar/>")

    def file(self, path, content):
        modified = tag("d:getlastmodified", "Sun, 09 Sep 2001 01:46:40 GMT")
        self.properties[path] = tag("d:getcontentlength", len(content)) + modified
        self.contents[path] = content

    async def send(self, method, url, headers, body):
        self.requests.append((method, url, "authorization" in headers))
        path = unquote(urlsplit(url).path).rstrip("/")
        status, fields, *pieces = (
            self.answers.get(path) or [self._answer(method, path, headers.get("depth"))]
        ).pop(0)
        self.streams.append(stream := Stream(*pieces))
        return Answer(status, Headers({x: [y] for x, y in fields.items()}), b""), stream

    def _answer(self, method, path, depth):
        if path == SHARES:
            return 200, {}, json.dumps({"ocs": {"data": self.shares}}).encode()
        if path not in self.properties:
            return 404 if "remote.php" in path else 405, {}
        if method == "GET":
            return 200, {}, self.contents[path]
        members = [x for x in self.properties if depth == "1" and x.rpartition("/")[0] == path]
        found = {each: self.properties[each] for each in (path, *members)}
        if method == "REPORT":
            name = "card:address-data" if path.startswith(BOOKS) else "cal:calendar-data"
            found = {x: tag(name, escape(self.contents[x].decode())) for x in members}
        return 207, {}, b"\n", multistatus({quote(x): y for x, y in found.items()})


def multistatus(properties):
    status = tag("d:status", "HTTP/1.1 200 OK")
    responses = "".join(
        tag("d:response", tag("d:href", href) + tag("d:propstat", tag("d:prop", found) + status))
        for href, found in properties.items()
    )
    names = " ".join(f'xmlns:{x}="{y}"' for x, y in NAMESPACES.items())
    return f'<?xml version="1.0"?><d:multistatus {names}>{responses}</d:multistatus>'.encode()
