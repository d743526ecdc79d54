"""A frontend on a real socket with an in-memory store, and a simple HTTP client."""

from __future__ import annotations

import random
import re
from collections.abc import Callable
from functools import cache, partial
from typing import Any

import treq
from attrs import define, field
from jinja2.bccache import Bucket, FileSystemBytecodeCache
from prometheus_client import CollectorRegistry
from treq.client import HTTPClient
from twisted.internet.defer import Deferred, maybeDeferred, succeed
from twisted.internet.interfaces import IListeningPort
from twisted.web.client import Agent, HTTPConnectionPool
from werkzeug.routing import Rule

from penncloud.platform.config import Cluster, Http
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.resources import static_dir
from penncloud.store.placement.tablets import Tablet, TabletMap, even_ranges
from penncloud.web import server as web_server
from penncloud.web.core import rendering
from penncloud.web.core.context import WebContext
from penncloud.web.core.site import WebSite
from penncloud.web.core.statics import Statics
from penncloud.web.server import Backend, SiteServer
from tests.harness.jobs import count_jumps_as_time
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_raw_cells import MemoryRawCells
from tests.harness.memory_table import MemoryTable
from tests.services.fake_server_control import FakeServerControl
from tests.speed import CACHE, QUICK


class _CompiledTemplates(FileSystemBytecodeCache):
    """Cache for Jinja, so that each frontend does not compile the templates again."""

    def __init__(self) -> None:
        super().__init__(CACHE)
        self._buckets: dict[tuple[str, str], Bucket] = {}

    def get_bucket(self, environment: Any, name: str, filename: Any, source: str) -> Bucket:
        name = f"{environment.language}/{name}"
        if (name, source) not in self._buckets:
            self._buckets[name, source] = super().get_bucket(environment, name, filename, source)
        return self._buckets[name, source]


rendering._read_template = cache(rendering._read_template)
rendering._Templates = partial(rendering._Templates, bytecode_cache=_CompiledTemplates())
# The static files have some megabytes, which each frontend would read and hash again.
web_server.Statics = cache(web_server.Statics)


# The tests start thousands of frontends. Most of the time for a route would go into functions that build its
# URL, which we do not use.
Rule._compile_builder = lambda *_: lambda *_: None


def run_here(f: Callable[..., Any], *args: Any, **kwargs: Any) -> Deferred[Any]:
    """`Environment.run_in_thread` without threads."""
    return succeed(f(*args, **kwargs))


def environment_for(
    reactor: Any, now: Callable[[], float] = lambda: 1_700_000_000.0
) -> Environment:
    chance = random.Random(1)
    return Environment(
        reactor=reactor,
        now=now,
        random=random.Random(2),
        entropy=chance.randbytes,
        run_in_thread=run_here,
    )


@define
class Frontend:
    """A running frontend. Several can share a `table`."""

    site: WebSite
    context: WebContext
    table: MemoryTable
    directory: MemoryDirectory
    control: FakeServerControl
    listening: IListeningPort
    reactor: Any
    registry: CollectorRegistry
    browsers: list[Browser] = field(factory=list)

    @property
    def port(self) -> int:
        return int(self.listening.getHost().port)  # type: ignore[attr-defined]

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def browser(self) -> Browser:
        browser = Browser(self)
        self.browsers.append(browser)
        return browser

    async def stop(self) -> None:
        for browser in self.browsers:
            await browser.close()
        await maybeDeferred(self.listening.stopListening)
        self.context.cloud.presence.stop()
        self.context.events.end()
        await self.site.end()
        await self.context.cloud.stop()


def start_frontend(
    reactor: Any,
    *,
    table: MemoryTable | None = None,
    now: Callable[[], float] = lambda: 1_700_000_000.0,
    config: Http | None = None,
    cluster: Cluster | None = None,
    port: int = 0,
    environment: Environment | None = None,
    proxy_token: str = "",
    outside: Any = None,
    renderer: Any = None,
    dns: DnsClient | None = None,
    directory: MemoryDirectory | None = None,
    statics: Statics | None = None,
) -> Frontend:
    table = MemoryTable() if table is None else table
    directory = directory or MemoryDirectory()
    control = FakeServerControl()
    tablets = (
        Tablet(number, lo, hi, 1, f"127.0.0.1:{8700 + number % 2}", ())
        for number, (lo, hi) in enumerate(even_ranges(4))
    )
    registry = CollectorRegistry()
    server = SiteServer(
        environment or environment_for(reactor, now),
        cluster or Cluster(),
        config or Http(id="http-1", port=0),
        Backend(table, MemoryRawCells(table, TabletMap(1, tablets)), directory, control),
        registry,
        hasher=QUICK,
        proxy_token=proxy_token,
        outside=outside,
        renderer=renderer,
        dns=dns,
        statics=statics or web_server.Statics(static_dir(), may_join=False),
    )
    if environment is None:
        count_jumps_as_time(server.context.cloud.jobs, table, server.context.environment)
    listening = reactor.listenTCP(port, server.site, interface="127.0.0.1")
    return Frontend(
        server.site, server.context, table, directory, control, listening, reactor, registry
    )


@define
class Answer:
    status: int
    headers: Any
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()

    def header(self, name: str) -> str:
        return str((self.headers.getRawHeaders(name) or [""])[0])


class Browser:
    """HTTP client with cookies and the CSRF token of the last page. It does not follow redirects."""

    def __init__(self, frontend: Frontend) -> None:
        self.base = frontend.url
        self.cookies: dict[str, str] = {}
        self.csrf = ""
        # Sent with every request.
        self.headers: dict[str, str] = {}
        self._pool = HTTPConnectionPool(frontend.reactor, persistent=True)
        self._http = HTTPClient(Agent(frontend.reactor, pool=self._pool))

    async def close(self) -> None:
        await self._pool.closeCachedConnections()

    async def send(
        self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None
    ) -> Answer:
        sent: dict[bytes | str, bytes | str] = dict((self.headers | (headers or {})).items())
        if self.cookies:
            sent["Cookie"] = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        response = await self._http.request(
            method, self.base + path, headers=sent, data=body, allow_redirects=False
        )
        for line in response.headers.getRawHeaders("set-cookie") or []:
            name, _, value = line.partition(";")[0].partition("=")
            if value:
                self.cookies[name] = value
            else:
                self.cookies.pop(name, None)
        content = await treq.content(response)
        token = re.search(rb'<meta name="csrf" content="([^"]*)"', content)
        if token:
            self.csrf = token[1].decode()
        return Answer(response.code, response.headers, content)

    async def get(self, path: str, **headers: str) -> Answer:
        return await self.send(
            "GET", path, headers={k.replace("_", "-"): v for k, v in headers.items()}
        )

    async def post(self, path: str, fields: dict[str, str] | None = None, **headers: str) -> Answer:
        """Post a form with the CSRF token of the last page, unless `fields` has one."""
        data = {"csrf": self.csrf, **(fields or {})}
        return await self.send(
            "POST", path, data, {k.replace("_", "-"): v for k, v in headers.items()}
        )

    async def sign_up(self, name: str, password: str = "correct horse") -> Answer:
        await self.get("/signup")
        answer = await self.post("/signup", {"name": name, "password": password, "again": password})
        if answer.status == 303:
            await self.get("/")
        return answer

    async def log_in(self, name: str, password: str = "correct horse") -> Answer:
        await self.get("/login")
        answer = await self.post("/login", {"name": name, "password": password})
        if answer.status == 303:
            await self.get("/")
        return answer
