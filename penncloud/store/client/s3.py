"""Objects in an S3 bucket, of AWS or of any server with the same protocol."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import parse_qs, quote, urlencode, urlsplit
from xml.etree import ElementTree

import treq
from attrs import frozen
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.exceptions import BotoCoreError
from botocore.session import Session
from treq.client import HTTPClient
from twisted.internet.defer import Deferred, DeferredLock
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.error import ConnectError, ConnectionClosed, DNSLookupError
from twisted.internet.task import deferLater
from twisted.web.client import (
    Agent,
    HTTPConnectionPool,
    RequestGenerationFailed,
    RequestTransmissionFailed,
    ResponseFailed,
)

from penncloud.platform.cancellation import cancellable
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.backoff import Backoff
from penncloud.store.table import StorageFailed, StorageFull, Unavailable

DEFAULT_DEADLINE_S: Final = 30.0
# An attempt that takes longer is repeated.
_ATTEMPT_S: Final = 15.0
_CONNECT_TIMEOUT_S: Final = 3.0
_MAX_IDLE_CONNECTIONS: Final = 16
_FULL: Final = 507
_CONNECTION_ERRORS: Final = (
    ConnectError,
    ConnectionClosed,
    DNSLookupError,
    RequestGenerationFailed,
    RequestTransmissionFailed,
    ResponseFailed,
)
_NAMESPACE: Final = "{http://s3.amazonaws.com/doc/2006-03-01/}"


@frozen
class BucketUrl:
    """s3://BUCKET/PREFIX?endpoint=URL&region=NAME. The default endpoint is that of AWS."""

    base: str
    prefix: str
    region: str

    @classmethod
    def parse(cls, text: str) -> BucketUrl:
        """Raises ConfigurationError."""
        url = urlsplit(text)
        options = {key: values[-1] for key, values in parse_qs(url.query).items()}
        region, endpoint = options.pop("region", "us-east-1"), options.pop("endpoint", "")
        if url.scheme != "s3" or not url.netloc or options:
            raise ConfigurationError(
                f"{text}: expected s3://BUCKET/PREFIX?region=NAME&endpoint=URL"
            )
        base = f"https://{url.netloc}.s3.{region}.amazonaws.com"
        if endpoint:
            base = f"{endpoint.rstrip('/')}/{url.netloc}"
        prefix = url.path.strip("/")
        return cls(base, prefix and prefix + "/", region)


@frozen
class StoredObject:
    key: str
    size: int


class Bucket:
    """Reads and writes objects. Keys are relative to the prefix in the URL.

    Requests are repeated until their deadline. They raise Unavailable, StorageFull and StorageFailed. The
    credentials are found like those of other AWS clients: in the environment, ~/.aws, or the instance's role.
    """

    def __init__(self, environment: Environment, url: str) -> None:
        """Raises ConfigurationError."""
        self._environment = environment
        self._reactor = environment.reactor
        self._url = BucketUrl.parse(url)
        self._pool = HTTPConnectionPool(environment.reactor)
        self._pool.maxPersistentPerHost = _MAX_IDLE_CONNECTIONS
        agent = Agent(environment.reactor, connectTimeout=_CONNECT_TIMEOUT_S, pool=self._pool)
        self._client = HTTPClient(agent)
        self._session = Session()
        self._credentials_lock = DeferredLock()

    async def stop(self) -> None:
        await self._pool.closeCachedConnections()

    async def get(self, key: str, deadline_s: float | None = None) -> bytes | None:
        """Return the content of an object, or None if it does not exist."""
        status, content = await self._request("GET", key, deadline_s=deadline_s)
        return None if status == 404 else content

    async def put(self, key: str, content: bytes, deadline_s: float | None = None) -> None:
        await self._request("PUT", key, content, deadline_s=deadline_s)

    async def delete(self, key: str, deadline_s: float | None = None) -> None:
        """Delete an object. A missing one is no error."""
        await self._request("DELETE", key, deadline_s=deadline_s)

    async def list_page(self, prefix: str, after: str) -> tuple[list[StoredObject], bool]:
        """Return up to 1,000 objects with a prefix, ordered by key, and whether there are more."""
        query = {"list-type": "2", "prefix": self._url.prefix + prefix}
        if after:
            query["start-after"] = self._url.prefix + after
        _, content = await self._request("GET", None, query=query)
        root = ElementTree.fromstring(content)
        found = [
            StoredObject(
                each.findtext(f"{_NAMESPACE}Key", "").removeprefix(self._url.prefix),
                int(each.findtext(f"{_NAMESPACE}Size", "0")),
            )
            for each in root.iter(f"{_NAMESPACE}Contents")
        ]
        return found, root.findtext(f"{_NAMESPACE}IsTruncated") == "true"

    async def _request(
        self,
        method: str,
        key: str | None,
        content: bytes = b"",
        *,
        query: Mapping[str, str] = {},
        deadline_s: float | None = None,
    ) -> tuple[int, bytes]:
        """Return status and body of a response that is no error, except for a missing object."""
        url = self._url.base + ("/" if key is None else f"/{quote(self._url.prefix + key)}")
        if query:
            url += f"?{urlencode(query, quote_via=quote)}"
        timeout_s = DEFAULT_DEADLINE_S if deadline_s is None else deadline_s
        deadline = self._reactor.seconds() + timeout_s
        backoff = Backoff(self._environment.random)
        reason = ""
        while True:
            remaining_s = deadline - self._reactor.seconds()
            attempt = cancellable(Deferred.fromCoroutine(self._attempt(method, url, content)))
            try:
                status, body = await attempt.addTimeout(
                    max(min(remaining_s, _ATTEMPT_S), 0.0), self._reactor
                )
            except DeferredTimeout:
                reason = reason or "no response"
            except _CONNECTION_ERRORS as error:
                reason = str(error) or type(error).__name__
            else:
                code = _error_code(body) if status >= 300 else ""
                if status < 300 or code == "NoSuchKey":
                    return status, body
                reason = f"{status} {code}"
                if status == _FULL:
                    raise StorageFull(f"S3: {reason}")
                if status < 500 and status != 429:
                    raise StorageFailed("S3", f"{method} {url}: {reason}")
            pause_s = backoff.next_s()
            if self._reactor.seconds() + pause_s >= deadline:
                raise Unavailable(f"S3: {reason} (for {timeout_s:g} s)")
            await deferLater(self._reactor, pause_s)

    async def _attempt(self, method: str, url: str, content: bytes) -> tuple[int, bytes]:
        # Finding or renewing credentials can block. One request at a time does it, because the number of
        # calls that can wait for a thread is limited.
        async with self._credentials_lock:
            credentials = await self._environment.run_in_thread(self._credentials)
        request = AWSRequest(method=method, url=url, data=content)
        S3SigV4Auth(credentials, "s3", self._url.region).add_auth(request)
        headers = dict(request.headers.items())
        response: Any = await self._client.request(method, url, headers=headers, data=content)
        return response.code, await treq.content(response)

    def _credentials(self) -> Any:
        try:
            credentials = self._session.get_credentials()
            if credentials is None:
                raise StorageFailed(
                    "S3", "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                )
            return credentials.get_frozen_credentials()
        except BotoCoreError as error:
            raise Unavailable(f"S3: {error}") from error


def _error_code(body: bytes) -> str:
    """Return the code in the body of an error, such as NoSuchKey."""
    try:
        return ElementTree.fromstring(body).findtext("Code", "")
    except ElementTree.ParseError:
        return ""
