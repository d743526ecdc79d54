"""A client for objects in an S3 bucket, on AWS or any compatible server."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import AsyncGenerator, Callable, Mapping
from functools import partial
from typing import Any, Final, TypeVar
from urllib.parse import quote, urlencode

import treq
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

from penncloud.platform.environment import Environment
from penncloud.platform.http.request_url import request_url
from penncloud.platform.scheduling.awaiting import cancellable
from penncloud.rpc.backoff import Backoff
from penncloud.store.client import bucket_url, s3_responses
from penncloud.store.client.s3_responses import (
    NOT_S3,
    ListPage,
    Response,
    S3Error,
    Transient,
)
from penncloud.store.client.turns import Turns
from penncloud.store.table import StorageFailed, StorageFull, Unavailable

BucketUrl = bucket_url.BucketUrl  # offered under this name
StoredObject = s3_responses.StoredObject  # offered under this name

DEFAULT_DEADLINE_S: Final = 30.0
# An attempt that takes longer is repeated.
_ATTEMPT_S: Final = 15.0
_CONNECT_TIMEOUT_S: Final = 3.0
# Requests of one process at a time. Additional ones wait.
CONNECTIONS: Final = 64
# Credentials are used for so long. botocore renews them at least ten minutes before they expire.
_CREDENTIALS_S: Final = 10.0
# Pages of a list can be empty, for example where a bucket with versions has many deleted objects.
_MAX_EMPTY_PAGES: Final = 10_000
_CONNECTION_ERRORS: Final = (
    ConnectError,
    ConnectionClosed,
    DNSLookupError,
    RequestGenerationFailed,
    RequestTransmissionFailed,
    ResponseFailed,
)

_T = TypeVar("_T")


class Bucket:
    """Reads and writes objects. Keys are relative to the prefix in the URL.

    Requests are repeated until their deadline. They raise Unavailable, StorageFull and StorageFailed. The
    credentials are found like those of other AWS clients: in the environment, ~/.aws, or the instance's role.
    """

    def __init__(self, environment: Environment, url: str) -> None:
        """Set up the client for a bucket. Raises ConfigurationError."""
        self._environment = environment
        self._reactor = environment.reactor
        self._url = BucketUrl.parse(url)
        self._pool = HTTPConnectionPool(environment.reactor)
        self._pool.maxPersistentPerHost = CONNECTIONS
        agent = Agent(environment.reactor, connectTimeout=_CONNECT_TIMEOUT_S, pool=self._pool)
        self._client = HTTPClient(agent)
        self._session = Session()
        self._credentials_lock = DeferredLock()
        self._signer: Any = None
        self._signer_until = float("-inf")
        self._turns = Turns(self._reactor, CONNECTIONS, "S3")

    async def stop(self) -> None:
        await self._pool.closeCachedConnections()

    async def get(self, key: str, deadline_s: float | None = None) -> bytes | None:
        """Return the content of an object, or None if it does not exist."""

        def read(response: Response) -> bytes | None:
            # The content is not examined, because it may look like an error.
            if response.status == 200:
                return response.body
            if self._check(response, allow_missing=True):
                raise StorageFailed("S3", f"unexpected status {response.status} for {key}")
            return None

        return await self._request("GET", key, read, deadline_s=deadline_s)

    async def put(self, key: str, content: bytes, deadline_s: float | None = None) -> None:
        def read(response: Response) -> None:
            self._check(response)
            if response.is_html and response.body.strip():
                raise StorageFailed("S3", NOT_S3)

        await self._request("PUT", key, read, content, deadline_s=deadline_s)

    async def delete(self, key: str, deadline_s: float | None = None) -> None:
        """Delete an object. A missing object is not an error."""
        read = partial(self._check, allow_missing=True)
        await self._request("DELETE", key, read, deadline_s=deadline_s)

    async def list_objects(
        self, prefix: str, after: str = ""
    ) -> AsyncGenerator[list[StoredObject]]:
        """Yield the objects with a prefix whose keys are greater than `after`, in pages."""
        prefix = self._url.prefix + prefix

        def read(response: Response) -> ListPage:
            self._check(response)
            return ListPage.parse(response, prefix)

        query: Mapping[str, str] | None = {"list-type": "2"}
        if after:
            query = {"list-type": "2", "start-after": self._url.prefix + after}
        # Queries and last keys of the earlier pages, to notice a server that repeats itself.
        seen: set[str] = set()
        previous: set[StoredObject] = set()
        empty_pages = 0
        while query is not None:
            page = await self._request("GET", None, read, query={**query, "prefix": prefix})
            # Some servers begin a page with the last object of the previous one.
            new = [each for each in page.objects if each not in previous]
            marks = {str(page.next_query), *(each.key for each in new[-1:])}
            empty_pages = 0 if new else empty_pages + 1
            if marks & seen or empty_pages > _MAX_EMPTY_PAGES:
                raise StorageFailed("S3", "the list of objects does not advance")
            seen |= marks
            if new:
                previous = set(page.objects)
                yield [StoredObject(o.key.removeprefix(self._url.prefix), o.size) for o in new]
            query = page.next_query

    def _check(self, response: Response, *, allow_missing: bool = False) -> bool:
        """Raise the error that a response reports.

        With `allow_missing`, return False for a missing object.
        """
        error = S3Error.find(response)
        if error is None:
            return True
        if allow_missing and error.code == "NoSuchKey":
            return False
        if error.is_full:
            raise StorageFull(f"S3: {error}")
        if error.is_transient:
            raise Transient(str(error))
        reason = str(error)
        if error.region and error.region != self._url.region:
            reason = (
                f"the bucket is in the region {error.region}, not {self._url.region}:"
                f" set region={error.region} in its URL ({error})"
            )
        elif 300 <= error.status < 400:
            reason = f"the bucket has another address: check region and endpoint ({error})"
        raise StorageFailed("S3", f"{self._url.base}: {reason}")

    async def _request(
        self,
        method: str,
        key: str | None,
        read: Callable[[Response], _T],
        content: bytes = b"",
        *,
        query: Mapping[str, str] = {},
        deadline_s: float | None = None,
    ) -> _T:
        """Send a request and return `read(response)`. If `read` raises Transient, retry the request."""
        url = self._url.base + ("/" if key is None else f"/{quote(self._url.prefix + key)}")
        if query:
            url += f"?{urlencode(query, quote_via=quote)}"
        timeout_s = DEFAULT_DEADLINE_S if deadline_s is None else deadline_s
        deadline = self._reactor.seconds() + timeout_s
        backoff = Backoff(self._environment.random)
        reason = ""
        while True:
            await self._turns.acquire(max(round(deadline - self._reactor.seconds(), 1), 0.0))
            remaining_s = deadline - self._reactor.seconds()
            attempt = cancellable(Deferred.fromCoroutine(self._attempt(method, url, content)))
            try:
                attempt.addTimeout(max(min(remaining_s, _ATTEMPT_S), 0.0), self._reactor)
                return read(await attempt)
            except DeferredTimeout:
                reason = reason or "no response"
            except (Transient, *_CONNECTION_ERRORS) as error:
                reason = str(error) or type(error).__name__
            finally:
                self._turns.release()
            pause_s = backoff.next_s()
            if self._reactor.seconds() + pause_s >= deadline:
                raise Unavailable(f"S3: {reason} (for {timeout_s:g} s)")
            await deferLater(self._reactor, pause_s)

    async def _attempt(self, method: str, url: str, content: bytes) -> Response:
        if self._reactor.seconds() >= self._signer_until:
            # Finding or renewing credentials can block. One request at a time does it, because the number of
            # calls that can wait for a thread is limited.
            async with self._credentials_lock:
                credentials = await self._environment.run_in_thread(self._credentials)
            self._signer = S3SigV4Auth(credentials, "s3", self._url.region)
            self._signer_until = self._reactor.seconds() + _CREDENTIALS_S
        request = AWSRequest(method=method, url=url, data=content)
        if method == "PUT":  # Buckets with Object Lock require it.
            digest = hashlib.md5(content, usedforsecurity=False).digest()
            request.headers["Content-MD5"] = base64.b64encode(digest).decode()
        self._signer.add_auth(request)
        headers = dict(request.headers.items())
        # The signature is not valid at another address, and treq would repeat a redirected PUT as a GET.
        response: Any = await self._client.request(
            method, request_url(url), headers=headers, data=content, allow_redirects=False
        )

        def field(name: str) -> str:
            return str(response.headers.getRawHeaders(name, [""])[0])

        is_html = field("content-type").startswith("text/html")
        body = await treq.content(response)
        self._turns.answered()
        return Response(response.code, body, is_html, field("x-amz-bucket-region"))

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
