"""A client of the web frontends that uses blocking HTTP, like a script. Not thread-safe."""

from __future__ import annotations

import http.client
import re
import ssl
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from html import unescape
from http.cookies import SimpleCookie
from typing import Final
from urllib.parse import quote, urlencode, urlsplit

import msgspec
from attrs import define, field

from penncloud.platform.addresses import is_loopback, parse_ip, url_host
from penncloud.services.files.tree.entries import ROOT

_LINK: Final = re.compile(r'href="(/mail/inbox/[^"]+)"')
_SUBJECT: Final = re.compile(
    r'<span class="subject">(?:<span class="visually-hidden">[^<]*</span>)?([^<]*)<'
)
GENERAL_CHAT: Final = "/chat/c/general/messages"
_OLDER: Final = re.compile(r'<a rel="next" href="([^"]+)">Older</a>')
_TOKEN: Final = re.compile(rb'<meta name="csrf" content="([^"]+)">')


class RequestFailed(Exception):
    """The frontend did not confirm a request. It may have been executed."""


def connect(url: str, timeout_s: float) -> http.client.HTTPConnection:
    parts = urlsplit(url)
    if parts.scheme != "https":
        return http.client.HTTPConnection(parts.netloc, timeout=timeout_s)
    # Under an IP address, a cloud has only a certificate from its own CA.
    context = ssl._create_unverified_context() if parse_ip(parts.hostname or "") else None
    return http.client.HTTPSConnection(parts.netloc, timeout=timeout_s, context=context)


def url_of(host: str, port: int) -> str:
    """Return the URL of a load balancer without a public certificate."""
    return f"{'http' if is_loopback(host) else 'https'}://{url_host(host)}:{port}/"


@define
class Answer:
    status: int
    headers: Mapping[str, str]
    body: bytes


@define
class User:
    """A user of the frontend or load balancer at `url`. Methods raise RequestFailed."""

    url: str
    name: str
    cookies: dict[str, str] = field(factory=dict)
    csrf: str = ""
    timeout_s: float = 20.0

    def sign_up(self, password: str) -> None:
        """Create the account and log in."""
        self._submit_form("/signup", {"name": self.name, "password": password, "again": password})

    def log_in(self, password: str) -> None:
        self._submit_form("/login", {"name": self.name, "password": password})

    def change_password(self, old: str, new: str) -> None:
        self.post_form("/account/password", {"old": old, "new": new, "again": new})
        self._read_csrf_token("/account")

    def _submit_form(self, path: str, fields: Mapping[str, str]) -> None:
        self._read_csrf_token(path)
        self.post_form(path, fields)
        self._read_csrf_token("/account")

    def _read_csrf_token(self, path: str) -> None:
        found = _TOKEN.search(self.get(path))
        if found is None:
            raise RequestFailed(f"{path} has no CSRF token")
        self.csrf = found[1].decode()

    # -- files -----------------------------------------------------------------------------------

    def upload(self, name: str, data: bytes) -> None:
        """Upload a file to the root folder."""
        self.upload_stream(name, len(data), [data])

    def upload_stream(self, name: str, size: int, chunks: Iterable[bytes]) -> None:
        path = f"/file/content?folder={ROOT}&name={quote(name)}&size={size}"
        answer = self.request("PUT", path, chunks, {"content-length": str(size)})
        if answer.status != 201:
            raise RequestFailed(f"PUT {name}: {answer.status}: {answer.body[:200]!r}")

    def download(self, name: str) -> bytes:
        """Return the content of a file in the root folder."""
        return self.get(f"/files/{quote(name)}")

    # -- mail ------------------------------------------------------------------------------------

    def inbox(self) -> dict[str, list[str]]:
        """Return the paths of all messages in the inbox by subject."""
        found: dict[str, list[str]] = {}
        path = "/mail"
        while path:
            page = self.get(path).decode()
            for entry in page.split('<li class="message-row')[1:]:
                link, subject = _LINK.search(entry), _SUBJECT.search(entry)
                if link is None or subject is None:
                    raise RequestFailed(f"{path}: unexpected format")
                found.setdefault(unescape(subject[1]), []).append(link[1])
            older = _OLDER.search(page)
            path = unescape(older[1]) if older else ""
        return found

    def raw_message(self, path: str) -> bytes:
        """Return a message as it was received."""
        return self.get(path + "/raw")

    # -- chat ------------------------------------------------------------------------------------

    def post_chat(self, text: str, message_id: str, path: str = GENERAL_CHAT) -> None:
        """Post a chat message. A repeated request with the same id posts it only once."""
        body = msgspec.json.encode({"id": message_id, "text": text})
        answer = self.request("POST", path, [body], {"content-type": "application/json"})
        if answer.status != 200:
            raise RequestFailed(f"chat: {answer.status}: {answer.body[:200]!r}")

    def chat_messages(self) -> list[str]:
        """Return the texts of all chat messages, oldest first."""
        ids: list[str] = []
        query = ""
        while True:
            page = msgspec.json.decode(self.get(GENERAL_CHAT + query))
            ids[:0] = [message["id"] for message in page["messages"]]
            if not page["older"]:
                return [self.chat_text(each) for each in ids]
            query = f"?before={page['older']}"

    def chat_text(self, message_id: str) -> str:
        """Return the text of a chat message as it was typed."""
        return msgspec.json.decode(self.get(f"{GENERAL_CHAT}/{message_id}"))["text"]

    # -- requests --------------------------------------------------------------------------------

    def get(self, path: str) -> bytes:
        """Return a page or a file."""
        answer = self.request("GET", path)
        if answer.status != 200:
            raise RequestFailed(f"GET {path}: {answer.status}: {answer.body[:200]!r}")
        return answer.body

    def post_form(self, path: str, fields: Mapping[str, str]) -> None:
        """Post a form that redirects to another page if it succeeds."""
        body = urlencode({"csrf": self.csrf, **fields}).encode()
        headers = {"content-type": "application/x-www-form-urlencoded"}
        answer = self.request("POST", path, [body], headers)
        if answer.status != 303:
            raise RequestFailed(f"POST {path}: {answer.status}: {answer.body[:200]!r}")

    def request(
        self,
        method: str,
        path: str,
        body: Iterable[bytes] = (),
        headers: Mapping[str, str] | None = None,
    ) -> Answer:
        """Send a request with the user's cookies, and store new ones."""
        with self.open(method, path, body, headers) as response:
            answer = Answer(response.status, dict(response.getheaders()), response.read())
        for line in response.msg.get_all("set-cookie", []):
            for name, morsel in SimpleCookie(line).items():
                self.cookies[name] = morsel.value
        return answer

    @contextmanager
    def open(
        self,
        method: str,
        path: str,
        body: Iterable[bytes] = (),
        headers: Mapping[str, str] | None = None,
    ) -> Iterator[http.client.HTTPResponse]:
        """Send a request. The caller reads the body of the response."""
        sent = {"accept": "text/html", **(headers or {})}
        sent["cookie"] = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        if method != "GET" and self.csrf:
            sent["x-csrf-token"] = self.csrf
        if isinstance(body, list):
            sent["content-length"] = str(sum(map(len, body)))
        connection = connect(self.url, self.timeout_s)
        try:
            connection.request(method, path, body or None, sent)
            yield connection.getresponse()
        except (OSError, http.client.HTTPException) as error:
            raise RequestFailed(f"{method} {path}: {error!r}") from error
        finally:
            connection.close()
