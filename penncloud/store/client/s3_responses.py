"""Parses the XML responses of S3 servers: errors and object lists.

Elements are found in any namespace, because Google's differs from that of AWS, and some servers have none.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import unquote_plus
from xml.etree import ElementTree

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.store.table import StorageFailed

# 499 is the status of MinIO for a request that was interrupted.
_TRANSIENT_STATUSES: Final = frozenset({408, 429, 499})
_NOT_IMPLEMENTED: Final = 501
_INSUFFICIENT_STORAGE: Final = 507
# These can come with a status below 500. The request was too slow, too early, or changed on the way.
_TRANSIENT_CODES: Final = frozenset(
    {
        "BadDigest",
        "ClientDisconnect",
        "ConditionalRequestConflict",
        "ConnectionClosedByRequester",
        "IncompleteBody",
        "InternalError",
        "OperationAborted",
        "PriorRequestNotComplete",
        "RequestLimitExceeded",
        "RequestTimeout",
        "RequestTimeoutException",
        "ServiceUnavailable",
        "SlowDown",
        "Throttling",
        "ThrottlingException",
        "XAmzContentSHA256Mismatch",
    }
)
# Of Ceph and MinIO. Backblaze says it only in the message.
_FULL_CODES: Final = frozenset({"QuotaExceeded", "XMinioAdminBucketQuotaExceeded"})
_FULL_MESSAGE: Final = "storage cap exceeded"
_REMEDIES: Final = {
    "InvalidObjectState": "restore the archived objects, and keep them in a storage class that can be read"
    " at once",
    "ObjectLockedByBucketPolicy": "remove the bucket lock of R2, because objects have to be replaced and"
    " deleted",
    "RequestTimeTooSkewed": "correct this machine's clock",
}
_MAX_MESSAGE_CHARS: Final = 300
_AWS_ENDPOINT: Final = re.compile(r"\bs3[.-]([a-z0-9-]+)\.amazonaws\.")
NOT_S3: Final = "the response is not that of an S3 server; check the endpoint"


class Transient(PennCloudError):
    """The attempt failed, but a retry may succeed."""


@frozen
class Response:
    """An HTTP response of an S3 server. `region` is the bucket's region, if a header names it."""

    status: int
    body: bytes
    is_html: bool = False
    region: str = ""


@frozen
class S3Error:
    """An error response. `region` is the bucket's region, if the server names it."""

    status: int
    code: str
    message: str
    region: str

    @classmethod
    def find(cls, response: Response) -> S3Error | None:
        """Return the error, if any, in a response that carries no object data. Its status can be 200."""
        root = _parse(response.body)
        if root is None or root.tag.rpartition("}")[2] != "Error":
            if response.status < 300:
                return None
            return cls(response.status, "", "", response.region)
        message = " ".join(_text(root, "Message").split())[:_MAX_MESSAGE_CHARS]
        endpoint = _AWS_ENDPOINT.search(_text(root, "Endpoint"))
        region = response.region or _text(root, "Region") or (endpoint[1] if endpoint else "")
        return cls(response.status, _text(root, "Code"), message, region)

    @property
    def is_full(self) -> bool:
        return (
            self.status == _INSUFFICIENT_STORAGE
            or self.code in _FULL_CODES
            or _FULL_MESSAGE in self.message
        )

    @property
    def is_transient(self) -> bool:
        return (
            (self.status >= 500 and self.status != _NOT_IMPLEMENTED)
            or self.status in _TRANSIENT_STATUSES
            or self.code in _TRANSIENT_CODES
        )

    def __str__(self) -> str:
        text = f"{self.status} {self.code}".strip() + (self.message and f": {self.message}")
        return f"{_REMEDIES[self.code]}: {text}" if self.code in _REMEDIES else text


@frozen
class StoredObject:
    key: str
    size: int


@frozen
class ListPage:
    """One page of an object list, with the parameters for the next page, or None on the last page."""

    objects: list[StoredObject]
    next_query: Mapping[str, str] | None

    @classmethod
    def parse(cls, response: Response, prefix: str) -> ListPage:
        """Read a response to ListObjectsV2. Raises Transient and StorageFailed."""
        root = _parse(response.body)
        if root is None and not response.is_html:
            raise Transient("the list of objects is incomplete")
        names = ("Contents", "IsTruncated", "KeyCount", "Name")
        if root is None or all(root.find("{*}" + name) is None for name in names):
            raise StorageFailed("S3", NOT_S3)
        is_encoded = _text(root, "EncodingType") == "url"
        objects = [_object(each, prefix, is_encoded) for each in root.iterfind("{*}Contents")]
        return cls(objects, _next_query(root, objects))


def _object(element: ElementTree.Element, prefix: str, is_encoded: bool) -> StoredObject:
    key, size = element.findtext("{*}Key", ""), _text(element, "Size")
    # Some servers encode keys without saying so.
    if is_encoded or not key.startswith(prefix):
        key = unquote_plus(key)
    if not key.startswith(prefix) or not size.isdecimal():
        raise StorageFailed("S3", f"the list of {prefix} has the key {key!r} with size {size!r}")
    return StoredObject(key, int(size))


def _next_query(root: ElementTree.Element, objects: list[StoredObject]) -> Mapping[str, str] | None:
    token, truncated = _text(root, "NextContinuationToken"), _text(root, "IsTruncated").lower()
    if truncated in ("false", "0") or not (truncated or token):
        return None
    if token:
        return {"list-type": "2", "continuation-token": token}
    marker = objects[-1].key if objects else _text(root, "NextMarker")
    if not marker:
        raise StorageFailed("S3", "the list of objects is truncated and cannot be continued")
    # Servers that know only the first version of ListObjects answer with that.
    if root.find("{*}Marker") is not None or root.find("{*}NextMarker") is not None:
        return {"marker": marker}
    return {"list-type": "2", "start-after": marker}


def _parse(body: bytes) -> ElementTree.Element | None:
    try:
        # Servers send spaces first to keep the connection open during a slow request.
        return ElementTree.fromstring(body.lstrip())
    except ElementTree.ParseError, LookupError, ValueError:  # also for unknown encodings
        return None


def _text(element: ElementTree.Element, name: str) -> str:
    return element.findtext("{*}" + name, "").strip()
