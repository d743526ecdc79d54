"""An actor's browser, scripts and apps."""

from __future__ import annotations

import html
import json
import re
from urllib.parse import unquote, urlencode, urlsplit

from attrs import define

from tests.rights.servers import Servers
from tests.rights.ways import Answer, Login, begin
from tests.visibility.model import GUEST, VISITOR

_MAX_REDIRECTS = 3


class Mismatch(AssertionError):
    """The cloud differs from the model."""


@define
class Client:
    actor: str  # who they are in the model
    login: Login
    servers: Servers
    log: list[str]

    @property
    def has_account(self) -> bool:
        return self.actor not in (GUEST, VISITOR)

    def ask(self, request: str, headers=None) -> Answer:
        """Send a request of `tests.rights.ways`, which may be refused."""
        answer = begin(self.servers, self.login, request, headers).finish()
        if answer.status >= 500:
            raise Mismatch(f"{self.actor}: {request}: {answer.summary}")
        return answer

    def do(self, request: str, body=None, headers=None, /, **form) -> Answer:
        """Send a request that has to succeed, with a JSON body or a form, and log it."""
        if body is not None:
            request += f" {json.dumps(body)}"
        elif form:
            request += f" {urlencode(form, doseq=True)}"
        self.log.append(f"    {self.actor}: {request[:200]!r} {headers or ''}")
        answer = self.ask(request, headers)
        if not answer.is_ok:
            raise Mismatch(f"{self.actor} is refused: {answer.summary}")
        return answer

    def get(self, path: str) -> str:
        """Return what a URL shows, after redirects."""
        for _ in range(_MAX_REDIRECTS):
            answer = self.ask(f"GET {path}")
            location = re.search(r"(?im)^location: (\S+)", answer.head)
            if not location or location[1].startswith("/login"):
                break
            path = local(location[1])
        return answer.body

    def items(self, path: str, key: str) -> list:
        """Return a list of the API, which is empty if the request is refused."""
        return self.ask(f"GET /api/v1{path}").json.get(key, [])

    def crawl(self, start: str, pattern: str, method: str = "GET") -> dict[str, str]:
        """Return the bodies by their paths, following the links that the pattern's group matches."""
        bodies, waiting = {}, [start]
        while waiting:
            path = waiting.pop()
            if path not in bodies:
                bodies[path] = self.ask(f"{method} {path}").body
                waiting += map(local, re.findall(pattern, bodies[path]))
        return bodies


def local(url: str) -> str:
    """Return the path and query of a link."""
    return unquote(
        urlsplit(html.unescape(url))._replace(scheme="", netloc="", fragment="").geturl()
    )
