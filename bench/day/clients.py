"""The programs of a user. Each raises WrongAnswer if the cloud does not answer with the user's data."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import json
import re
import time
import zlib
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from http import HTTPStatus
from ssl import SSLContext
from typing import Final
from urllib.parse import urlencode

from bench.day import history
from penncloud.platform.http.http_server import IDLE_S
from penncloud.services.chat.model import GENERAL_ID

HOST: Final = "127.0.0.1"
_LINE_BYTES: Final = 1024 * 1024
# A request on an older connection could arrive while the server closes it (RFC 9112, 9.5).
_MAX_IDLE_S: Final = IDLE_S - 5
_GZIP: Final = 16 + zlib.MAX_WBITS
_ETAG: Final = b'<d:propfind xmlns:d="DAV:"><d:prop><d:getetag/></d:prop></d:propfind>'
_LISTING: Final = (
    b'<d:propfind xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns"><d:prop><d:resourcetype/>'
    b"<d:getlastmodified/><d:getcontentlength/><d:getetag/><oc:size/><oc:id/><oc:fileid/>"
    b"<oc:permissions/><oc:checksums/><oc:share-types/></d:prop></d:propfind>"
)

_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class WrongAnswer(Exception):
    """The cloud has refused a request, or its answer is not the expected one."""


def find(pattern: bytes, answer: bytes) -> bytes:
    """Return the last group of a pattern in an answer, or the whole match. Raises WrongAnswer."""
    match = re.search(pattern, answer)
    if match is None:
        raise WrongAnswer(f"expected {pattern!r} in {answer[-200:]!r}")
    return match[match.lastindex or 0]


# -- HTTP --------------------------------------------------------------------------------------------


async def connect(port: int, address: str, tls: SSLContext | None = None) -> _Streams:
    """Connect to the cloud from one of the loopback addresses."""
    return await asyncio.open_connection(
        HOST, port, limit=_LINE_BYTES, ssl=tls, local_addr=(address, 0)
    )


class HttpClient:
    """Keeps its connections open, and opens another one while they are busy."""

    address = HOST  # from which it connects

    def __init__(
        self, port: int, headers: Mapping[str, str], tls: SSLContext | None = None
    ) -> None:
        self._port = port
        self._tls = tls
        self.headers = {"Host": f"localhost:{port}", **headers}
        self.cookies: dict[bytes, bytes] = {}
        self._idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter, float]] = []

    async def request(
        self,
        method: str,
        path: str,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        *,
        status: int = 200,
        on_chunk: Callable[[bytes], None] | None = None,
    ) -> bytes:
        """Return the body of the response. With `on_chunk`, that function gets it while it arrives."""
        fields = {**self.headers, **(headers or {}), "Content-Length": str(len(body))}
        fields["Cookie"] = b"; ".join(map(b"=".join, self.cookies.items())).decode()
        lines = [f"{method} {path} HTTP/1.1", *map(": ".join, fields.items()), "", ""]
        (reader, writer), head = await self._send("\r\n".join(lines).encode() + body)
        chunks: list[bytes] = []
        try:
            if not head.startswith(b"HTTP/1.1 %d" % status):
                raise WrongAnswer(f"{method} {path}: {head.splitlines()[0]!r}")
            if status != HTTPStatus.NO_CONTENT:
                await _read_body(reader, head, on_chunk or chunks.append)
        except BaseException:
            writer.close()
            raise
        self.cookies.update(re.findall(rb"(?i)\nset-cookie: ([^=]+)=([^;\r]*)", head))
        self._idle.append((reader, writer, time.monotonic()))
        return b"".join(chunks)

    async def _send(self, request: bytes) -> tuple[_Streams, bytes]:
        """Return the connection and the head of the response."""
        while self._idle:
            reader, writer, since = self._idle.pop()
            if not reader.at_eof() and time.monotonic() - since < _MAX_IDLE_S:
                # At its limit, the server closes idle connections at any time.
                with suppress(ConnectionError, EOFError):
                    return (reader, writer), await _exchange((reader, writer), request)
            writer.close()
        streams = await connect(self._port, self.address, self._tls)
        return streams, await _exchange(streams, request)

    def close(self) -> None:
        while self._idle:
            self._idle.pop()[1].close()


async def _exchange(streams: _Streams, request: bytes) -> bytes:
    reader, writer = streams
    try:
        writer.write(request)
        return await reader.readuntil(b"\r\n\r\n")
    except BaseException:
        writer.close()
        raise


async def _read_body(
    reader: asyncio.StreamReader, head: bytes, on_chunk: Callable[[bytes], None]
) -> None:
    is_compressed = re.search(rb"(?i)\ncontent-encoding: gzip", head)
    decode = zlib.decompressobj(_GZIP).decompress if is_compressed else bytes
    if length := re.search(rb"(?i)\ncontent-length: (\d+)", head):
        on_chunk(decode(await reader.readexactly(int(length[1]))))
        return
    while chunk := (await reader.readexactly(await _chunk_size(reader) + 2))[:-2]:
        on_chunk(decode(chunk))


async def _chunk_size(reader: asyncio.StreamReader) -> int:
    return int(await reader.readuntil(b"\r\n"), 16)


class SyncClient(HttpClient):
    """Sends the requests of Nextcloud's desktop client, with an app password."""

    def __init__(
        self,
        port: int,
        name: str,
        password: str = history.APP_PASSWORD,
        tls: SSLContext | None = None,
    ) -> None:
        login = base64.b64encode(f"{name}:{password}".encode()).decode()
        agent = "Mozilla/5.0 (Linux) mirall/3.17.0"
        super().__init__(port, {"Authorization": f"Basic {login}", "User-Agent": agent}, tls)
        self._name = name
        self._root = f"/remote.php/dav/files/{name}/"
        self._etag = b""
        # The uploads that have ended since the last poll began, each with an ETag from before it.
        self._uploaded: dict[str, bytes] = {}
        self._latest: tuple[str, bytes] | None = None  # path and digest

    async def connect(self) -> None:
        find(rb'"installed": ?true', await self.request("GET", "/status.php"))
        for path, expected in (("capabilities", "chunking"), ("user", self._name)):
            address, headers = f"/ocs/v1.php/cloud/{path}?format=json", {"OCS-APIREQUEST": "true"}
            find(expected.encode(), await self.request("GET", address, b"", headers))
        await self.poll()

    async def poll(self) -> list[str]:
        """Ask for the ETag of the main folder. Return the paths of the uploads that have changed it."""
        uploaded, self._uploaded = self._uploaded, {}
        etag = find(rb"getetag>([^<]+)<", await self._propfind("", _ETAG, depth=0))
        if etag in uploaded.values():
            raise WrongAnswer("an upload has not changed the ETag")
        self._etag = etag
        return list(uploaded)

    async def discover(self, path: str) -> None:
        """List each folder on the way to a changed file."""
        names = path.split("/")
        for depth, name in enumerate(names):
            listing = await self._propfind("/".join(names[:depth]), _LISTING, depth=1)
            find(re.escape(name).encode() + b"/?</", listing)

    async def upload(self, path: str, content: bytes, status: int = 201) -> None:
        digest = hashlib.sha1(content, usedforsecurity=False)
        headers = {"X-OC-Mtime": str(int(time.time())), "OC-Checksum": f"SHA1:{digest.hexdigest()}"}
        before = self._etag
        await self.request("PUT", self._root + path, content, headers, status=status)
        self._uploaded[path] = before
        self._latest = path, digest.digest()

    async def download(self, number: int) -> None:
        """Download the latest upload that was not yet downloaded, or else this file of the history."""
        old = hashlib.sha1(history.file_content(number), usedforsecurity=False).digest()
        path, digest = self._latest or ("/".join(history.file_path(number)), old)
        self._latest = None
        content = await self.request("GET", self._root + path)
        if hashlib.sha1(content, usedforsecurity=False).digest() != digest:
            raise WrongAnswer(f"{path} has another content")

    async def _propfind(self, path: str, body: bytes, depth: int) -> bytes:
        headers = {"Depth": str(depth), "Content-Type": "application/xml"}
        return await self.request("PROPFIND", self._root + path, body, headers, status=207)


class Browser(HttpClient):
    """Loads pages, whose scripts and style sheets it has in its cache."""

    def __init__(self, port: int, name: str, tls: SSLContext | None = None) -> None:
        super().__init__(port, {"Accept": "text/html", "Accept-Encoding": "identity"}, tls)
        self._name = name
        self._awaited: dict[bytes, asyncio.Event] = {}
        self._is_listening = asyncio.Event()

    async def log_in(self) -> None:
        token = rb'<meta name="csrf" content="([^"]+)">'
        csrf = await self.page("/login", token)
        form = urlencode({"csrf": csrf, "name": self._name, "password": history.PASSWORD})
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        await self.request("POST", "/login", form.encode(), headers, status=303)
        self.headers["X-CSRF-Token"] = (await self.page("/", token)).decode()

    async def page(self, path: str, pattern: bytes) -> bytes:
        """Load a page, and return what `find` finds in it."""
        return find(pattern, await self.request("GET", path))

    async def listen(self) -> None:
        """Receive live updates until the task is cancelled."""

        def received(chunk: bytes) -> None:
            if GENERAL_ID.encode() in chunk:
                self._is_listening.set()
            for text, event in self._awaited.items():
                if text in chunk:
                    event.set()

        path = f"/events?topics=channel:{GENERAL_ID},mail"
        try:
            await self.request("GET", path, on_chunk=received)
        finally:
            self._is_listening.clear()
        raise WrongAnswer("the stream of events has ended")

    async def chat(self, token: str) -> None:
        """Post a message, and wait until it comes back as a live update."""
        await self._is_listening.wait()  # The stream has no messages from before its start.
        arrived = self._awaited[token.encode()] = asyncio.Event()
        body = json.dumps({"id": token, "text": f"Lunch at noon? {token}"}).encode()
        await self.request(
            "POST", "/chat/c/general/messages", body, {"Content-Type": "application/json"}
        )
        await arrived.wait()
        del self._awaited[token.encode()]


# -- mail --------------------------------------------------------------------------------------------


async def deliver(port: int, name: str, message: bytes, tls: SSLContext | None = None) -> None:
    """Deliver a message as another mail server does, in a connection of its own."""
    envelope = [(b"MAIL FROM:<sender@example.org>", b"250")]
    envelope.append((b"RCPT TO:<%s@penncloud>" % name.encode(), b"250"))
    await _send_mail(port, envelope, message, tls)


async def submit(port: int, name: str, message: bytes, tls: SSLContext) -> None:
    """Send a message to somebody at example.org, as a user's mail client does."""
    login = base64.b64encode(f"\0{name}\0{history.APP_PASSWORD}".encode())
    envelope = [(b"AUTH PLAIN " + login, b"235")]
    envelope.append((b"MAIL FROM:<%s@penncloud>" % name.encode(), b"250"))
    envelope.append((b"RCPT TO:<partner@example.org>", b"250"))
    await _send_mail(port, envelope, message, tls)


async def _send_mail(
    port: int, envelope: list[tuple[bytes, bytes]], message: bytes, tls: SSLContext | None
) -> None:
    """Send a message by SMTP. `envelope` has the commands before `DATA`, each with its reply code."""
    reader, writer = await asyncio.open_connection(HOST, port)

    async def expect(code: bytes) -> None:
        while (line := await reader.readuntil(b"\n"))[3:4] == b"-":
            pass
        find(b"^" + code, line)

    async def send(command: bytes, code: bytes) -> None:
        writer.write(command + b"\r\n")
        await expect(code)

    with closing(writer):
        await expect(b"220")
        await send(b"EHLO mail.example.org", b"250")
        if tls:
            await send(b"STARTTLS", b"220")
            await writer.start_tls(tls, server_hostname=HOST)
            await send(b"EHLO mail.example.org", b"250")
        for command, code in envelope:
            await send(command, code)
        await send(b"DATA", b"354")
        await send(message + b".", b"250")
        await send(b"QUIT", b"221")


class MailProgram:
    """An IMAP connection to an inbox from which nothing is deleted, so that numbers and UIDs are equal."""

    def __init__(self, streams: _Streams) -> None:
        self._reader, self._writer = streams
        self.messages = 0

    @classmethod
    async def open(
        cls,
        port: int,
        name: str,
        password: str,
        at_least: int,
        tls: SSLContext | None = None,
        *,
        address: str = HOST,
    ) -> MailProgram:
        """Log in, open the inbox, and ask for changed flags. Raises ConnectionError after `BYE`."""
        program = cls(await connect(port, address))
        try:
            find(rb"^\* OK", await program._line())
            if tls:
                await program.command("STARTTLS")
                await program._writer.start_tls(tls, server_hostname=HOST)
            await program.command(f'LOGIN {name} "{password}"')
            selected = await program.command("SELECT INBOX (CONDSTORE)")
            if program.messages < at_least:
                raise WrongAnswer(f"{name} has only {program.messages} of {at_least} messages")
            modseq = int(find(rb"HIGHESTMODSEQ (\d+)", selected))
            await program.command(f"UID FETCH 1:* (FLAGS) (CHANGEDSINCE {modseq})")
        except BaseException:
            program.close()
            raise
        return program

    async def command(self, text: str) -> bytes:
        """Return the untagged responses of a command."""
        self._writer.write(f"a {text}\r\n".encode())
        return await self._responses()

    async def idle(self, seconds: float) -> None:
        """Wait in IDLE until there is a new message, or the time has passed."""
        before = self.messages
        self._writer.write(b"a IDLE\r\n")
        find(rb"^\+", await self._line())
        try:
            async with asyncio.timeout(seconds):
                while self.messages == before:
                    await self._line()
        except TimeoutError:
            pass
        self._writer.write(b"DONE\r\n")
        await self._responses()

    async def _responses(self) -> bytes:
        parts = []
        while not (line := await self._line()).startswith(b"a "):
            parts.append(line)
            if literal := re.search(rb"\{(\d+)\}\r\n$", line):
                parts.append(await self._reader.readexactly(int(literal[1])))
        find(b"^a OK", line)
        return b"".join(parts)

    async def _line(self) -> bytes:
        line = await self._reader.readline()
        if not line or line.startswith(b"* BYE"):
            raise ConnectionError(f"the IMAP server has closed the connection: {line!r}")
        if exists := re.match(rb"\* (\d+) EXISTS", line):
            self.messages = int(exists[1])
        return line

    def close(self) -> None:
        self._writer.close()
