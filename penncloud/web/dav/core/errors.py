"""Error responses of WebDAV."""

from __future__ import annotations

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.blobs import UploadExpired
from penncloud.services.files import (
    Changed,
    IntoItself,
    NameTaken,
    NoSuchEntry,
    ReadOnly,
    SharedEntry,
    TooManyProperties,
)
from penncloud.services.files.locks import Locked, TooManyLocks
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.xml import CONTENT_TYPE, DECLARATIONS, HEADER, escape


class DavError(WebError):
    """Error with a condition that programs can read (RFC 4918, 16). `condition` is an XML element."""

    def __init__(self, status: int, message: str, condition: str) -> None:
        super().__init__(status, message)
        self.condition = condition


def error_body(request: WebRequest, error: WebError) -> bytes:
    """Return the body of an error response. Clients based on SabreDAV show the message."""
    request.setHeader("content-type", CONTENT_TYPE)
    condition = error.condition if isinstance(error, DavError) else ""
    return (
        f"{HEADER}<d:error{DECLARATIONS}>{condition}"
        f"<s:message>{escape(error.message)}</s:message></d:error>\n"
    ).encode()


def locked_error(error: Locked, root: Root, condition: str) -> DavError:
    """Return the response that names a lock which is in the way."""
    href = escape(root.href(error.lock.path, is_folder=False))
    return DavError(423, sentence(error), f"<d:{condition}><d:href>{href}</d:href></d:{condition}>")


def web_error(error: PennCloudError, root: Root) -> WebError:
    """Return the response for an error of the file service."""
    message = sentence(error)
    match error:
        case Locked():
            return locked_error(error, root, "lock-token-submitted")
        case NoSuchEntry():
            return WebError(404, message)
        case Changed() | NameTaken():
            return WebError(412, message)
        case IntoItself() | UploadExpired():
            return WebError(409, message)
        case ReadOnly() | SharedEntry():
            return WebError(403, message)
        case TooManyLocks() | TooManyProperties():
            return WebError(507, message)
    return WebError(400, message)
