"""The ways in. Each turns the request of a row into what its clients send.

A way connects and logs in when it is created, so that a right can end before `finish`.
"""

from __future__ import annotations

import json
import re
from base64 import b64encode
from io import BytesIO
from urllib.parse import parse_qsl, quote
from zipfile import ZipFile

from attrs import define, field, frozen
from twisted.web.http import fromChunk

from tests.rights.servers import Connection, Servers
from tests.rights.sockets import PushClient, SocketClient

_FOR_PASSWORDS = re.compile(
    r"/(dav|calendars|addressbooks|principals|remote\.php|ocs|index\.php/(core|apps|avatar))\b"
)
_NAMESPACES = (
    ' xmlns="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"'
    ' xmlns:a="urn:ietf:params:xml:ns:carddav" xmlns:oc="http://owncloud.org/ns"'
)
# The longest pause between two live updates. It is much shorter than a heartbeat.
_LIVE_DELAY_S = 1


@define
class Login:
    """The credentials of a client. Each way takes its usual one, or else what there is."""

    user: str = ""
    password: str = ""
    token: str = ""
    cookies: dict[str, str] = field(factory=dict)
    csrf: str = ""


@frozen
class Answer:
    is_ok: bool
    status: int
    body: str
    head: str = ""  # headers, and whatever else has arrived before the body

    @property
    def text(self) -> str:
        return f"{self.head}\n{self.body}"

    @property
    def summary(self) -> str:
        """The status and the first words, without the frame of a page."""
        main = re.split(r'<main[^>]*>|role="alert"[^>]*>(?=\s*\w)', self.body)[-1]
        return " ".join([str(self.status or ""), *re.sub("<[^>]*>", " ", main).split()])[:160]

    @property
    def json(self):
        return json.loads(self.body)

    def find(self, pattern: str) -> str:
        match = re.search(pattern, self.text)
        assert match, f"{pattern} is not in the answer: {self.summary}"
        return match[1]


def base64(text: str) -> str:
    return b64encode(text.encode("latin-1")).decode()


class Way:
    def skip_received(self) -> None:
        """Leave what has arrived so far out of the answer's body."""

    def finish(self) -> Answer:
        raise NotImplementedError


class Http(Way):
    """`METHOD PATH BODY`."""

    def __init__(self, servers: Servers, login: Login, request: str, headers) -> None:
        self._servers = servers
        method, path, body = (*request.split(" ", 2), "")[:3]
        content_type, body = _encode(body, login.csrf)
        fields = {"host": "localhost", "content-type": content_type, "content-length": len(body)}
        fields |= {"connection": "close"} | _credentials(login, method, path) | headers
        lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        target = quote(path, safe="/?&=%:@,+~")
        self._data = f"{method} {target} HTTP/1.1\r\n{lines}\r\n{body}".encode("latin-1")

    def finish(self) -> Answer:
        connection = Connection(self._servers, self._servers.web)
        received = connection.exchange(self._data, lambda _: False)
        connection.close()
        head, _, body = received.partition(b"\r\n\r\n")
        if b"transfer-encoding: chunked" in head.lower():
            body = _join_chunks(body)
        if body.startswith(b"PK"):
            archive = ZipFile(BytesIO(body))
            body = b"\n".join(name.encode() + archive.read(name) for name in archive.namelist())
        status = int(head.split()[1])
        # Version 1 of Nextcloud's API refuses with status 200.
        is_ok = status < 400 and b"<status>failure" not in body
        return Answer(is_ok, status, body.decode(errors="replace"), head.decode())


def _join_chunks(data: bytes) -> bytes:
    chunks = []
    while data:
        chunk, data = fromChunk(data)
        chunks.append(chunk)
    return b"".join(chunks)


def _credentials(login: Login, method: str, path: str) -> dict[str, str]:
    basic = {"authorization": "Basic " + base64(f"{login.user}:{login.password}")}
    bearer = {"authorization": f"Bearer {login.token}"} if login.token else {}
    if path.startswith("/api/"):
        return bearer or (basic if login.password else {})
    if _FOR_PASSWORDS.match(path) or method in ("PROPFIND", "PROPPATCH", "REPORT"):
        depth = {"depth": "1"} if method in ("PROPFIND", "REPORT") else {}
        return {"ocs-apirequest": "true", **depth, **(basic if login.password else {})}
    cookies = "; ".join(map("=".join, login.cookies.items()))
    return {"cookie": cookies, "x-csrf-token": login.csrf, "origin": "http://localhost", **bearer}


def _encode(body: str, csrf: str) -> tuple[str, str]:
    """Return the content type that the beginning of a body stands for, and the content."""
    if body.startswith("{"):
        return "application/json", body
    if body.startswith("<"):
        return "application/xml", re.sub(r"^<[\w:-]+", lambda tag: tag[0] + _NAMESPACES, body)
    if body.startswith("BEGIN:"):
        return "text/vcard" if body.startswith("BEGIN:VCARD") else "text/calendar", body
    if body.startswith("multipart "):
        parts = ""
        for name, value in [("csrf", csrf), *parse_qsl(body.removeprefix("multipart "))]:
            disposition = f'name="{name}"' + (
                '; filename="new.txt"' if name in ("file", "q-file") else ""
            )
            parts += f"--part\r\nContent-Disposition: form-data; {disposition}\r\n\r\n{value}\r\n"
        return "multipart/form-data; boundary=part", f"{parts}--part--\r\n"
    return "application/x-www-form-urlencoded", body


class Live(Http):
    """`LIVE TOPIC`. The body of the answer has the events after the first ones."""

    def __init__(self, servers, login, request, headers):
        super().__init__(servers, login, f"GET /events?topics={request.split()[1]}", headers)
        self._connection = Connection(servers, servers.web)
        self._head = self._connection.exchange(self._data, bool).decode()
        servers.clock.advance(_LIVE_DELAY_S)

    def skip_received(self):
        self._head += self._connection.exchange(b"", lambda _: True).decode()

    def finish(self):
        self._servers.clock.advance(_LIVE_DELAY_S)
        body = self._connection.exchange(b"", lambda _: True).decode()
        self._connection.close()
        is_ended = re.search("event: (logout|denied)", self._head) and not body
        status = int(self._head.split()[1])
        return Answer(status == 200 and not is_ended, status, body, self._head)


class Push(Way):
    """`PUSH password` or `PUSH token`: the WebSocket of sync clients. The body has its messages."""

    def __init__(self, servers, login, request, headers):
        credentials = login.user, login.password
        if request == "PUSH token":
            pre_auth = Http(servers, login, "POST /index.php/apps/notify_push/pre_auth", headers)
            credentials = "", pre_auth.finish().body
        self._client = PushClient(servers, *credentials)

    def skip_received(self):
        self._client.texts()

    def finish(self):
        body, is_ok = " ".join(self._client.texts()), not self._client.is_closed
        self._client.close()
        return Answer(is_ok or "notify_file" in body, 0, body)


class Editing(Way):
    """`FOLLOW PATH` or `TYPE PATH`: the socket of a document. The body has the text if that has changed."""

    def __init__(self, servers, login, request, _headers):
        from tests.web.files.documents.case import Editor
        from tests.web.files.documents.sheet_case import SheetEditor

        self._servers = servers
        self._verb, path = request.split()
        headers = _credentials(login, "GET", path).items()
        arguments = lambda: SocketClient(servers, path, headers), 1
        # The path of a spreadsheet also has the key of a state, and its position unless it is the first.
        if found := re.search(r"as=sheet&key=(\w+)(?:@(\d+))?", path):
            self._editor = SheetEditor(
                *arguments, {"position": int(found[2] or 0), "key": found[1]}
            )
        else:
            self._editor = Editor(*arguments)
        self._exchange(3)
        self._first_text = self._text() if self._verb == "FOLLOW" else ""

    def finish(self):
        editor = self._editor
        if self._verb == "TYPE" and editor.doc is not None:
            editor.type("typed")
        before = self._text()
        self._exchange(15)
        body = "" if self._text() == before else self._text()
        is_ok = bool(editor.socket) and not (editor.refusals or editor.unconfirmed)
        editor.disconnect()
        self._exchange(1)
        # That somebody has left is no change.
        originals = self._servers.table.originals
        for row in [each for each in originals if each.startswith(b"document/")]:
            originals[row] = {k: x for k, x in originals[row].items() if b"present/" not in k}
        return Answer(is_ok or bool(body), 0, body, self._first_text)

    def _text(self):
        return "" if self._editor.doc is None else self._editor.text

    def _exchange(self, rounds):
        for _ in range(rounds):
            self._servers.clock.advance(0.1)
            self._editor.exchange()


class Notifications(Http):
    """`NOTIFICATION KIND`. The body of the answer has those of this kind, or of this source."""

    def __init__(self, servers, login, request, headers):
        super().__init__(servers, login, "GET /api/v1/notifications", headers)
        self._kind = request.split()[1]

    def finish(self):
        answer = super().finish()
        listed = answer.json.get("notifications", ())
        found = [x for x in listed if self._kind in (x["kind"], x["key"].partition("/")[0])]
        return Answer(answer.is_ok, answer.status, json.dumps(found), answer.text)


class Imap(Way):
    """`IMAP COMMAND ; COMMAND`, after a login unless that is the command. The last one counts."""

    def __init__(self, servers, login, request, _headers):
        self._connection = Connection(servers, servers.imap)
        *first, self._last = request.removeprefix("IMAP ").split(" ; ")
        log_in = {
            "LOGIN": f'LOGIN "{login.user}" "{login.password}"',
            "AUTHENTICATE": f"AUTHENTICATE PLAIN {_plain(login)}",
        }
        if self._last in log_in:
            self._last = log_in[self._last]
        elif login.password:
            first.insert(0, log_in["LOGIN"])
        self._head = "".join(map(self._send, first))
        if self._last == "IDLE":
            self._head += self._send("IDLE")

    def _send(self, command, tag="tag "):
        is_complete = re.compile(rb"^(tag|\+|DONE|\* BAD) .*\r\n", re.M).search
        received = self._connection.exchange(f"{tag}{command}\r\n".encode(), is_complete)
        return received.decode(errors="replace")

    def finish(self):
        body = self._send("DONE", tag="") if self._last == "IDLE" else self._send(self._last)
        self._connection.close()
        return Answer("tag OK" in body, 0, body, self._head)


class Submission(Way):
    """`SMTP SENDER RECIPIENT MESSAGE`."""

    def __init__(self, servers, login, request, _headers):
        self._connection = Connection(servers, servers.submission)
        _, sender, recipient, message = request.split(" ", 3)
        self._lines = f"MAIL FROM:<{sender}>", f"RCPT TO:<{recipient}>", "DATA", f"{message}\r\n."
        self._connection.exchange(b"", bool)
        self._send("EHLO client.test")
        if login.password:
            self._send(f"AUTH PLAIN {_plain(login)}")

    def _send(self, line):
        return self._connection.exchange(f"{line}\r\n".encode(), bool).decode()

    def finish(self):
        for line in self._lines:
            reply = self._send(line)
            if not reply.startswith(("2", "3")):
                break
        self._connection.close()
        return Answer(reply.startswith("250"), 0, reply)


def _plain(login: Login) -> str:
    return base64(f"\0{login.user}\0{login.password}")


def begin(servers: Servers, login: Login, request: str, headers=None):
    servers.reseed(" ".join([login.user, *request.split(" ", 2)[:2]]))
    ways = {
        "LIVE": Live,
        "NOTIFICATION": Notifications,
        "IMAP": Imap,
        "SMTP": Submission,
        "PUSH": Push,
        "FOLLOW": Editing,
        "TYPE": Editing,
    }
    return ways.get(request.partition(" ")[0], Http)(servers, login, request, headers or {})
