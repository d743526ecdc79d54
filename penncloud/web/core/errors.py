"""Errors that end the processing of a request."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import ClassVar

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import as_sentence, message_of, tr, trn
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.throttle import TooManyAttempts


class WebError(PennCloudError):
    """An error that becomes an HTTP response with this status.

    `message` is shown to the user, and `headers` are added.
    """

    def __init__(self, status: int, message: str, headers: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.message = message
        self.headers = dict(headers or {})


class AccessEnded(WebError):
    """The client lost access while a request or response was being transferred."""


class ItemDamaged(WebError):
    """The store cannot read an item. With `delete_url`, the error page has a button that deletes it."""

    def __init__(self, delete_url: str = "") -> None:
        # Sync clients skip an item after status 500. After 503, they would stop.
        super().__init__(500, tr("This item is damaged on the server, and cannot be read."))
        self.delete_url = delete_url


@contextmanager
def offering_deletion(url: str) -> Iterator[None]:
    """Turn the failed read of a damaged item into an error page whose button posts to `url`."""
    with skipping_lost():
        yield
        return
    raise ItemDamaged(url)


class ClientGone(PennCloudError):
    """The client closed the connection before the request or the response was complete."""


class BodyTooLarge(PennCloudError):
    """The body is larger than the route accepts."""


class TooSlow(PennCloudError):
    """The client sends less than the minimum rate."""


class TooManyBodies(PennCloudError):
    """An upload was refused or interrupted, because too many large uploads are in progress."""

    retryable: ClassVar[bool] = True


def sentence(error: Exception) -> str:
    """Format an error's message as a sentence.

    An existing sentence is unchanged, because it may begin with a name.
    """
    return as_sentence(message_of(error))


def wait_text(error: TooManyAttempts) -> str:
    minutes = math.ceil(error.wait_s / 60)
    if minutes > 120:
        hours = math.ceil(minutes / 60)
        return trn(
            "Too many attempts. Please try again in {count} hour.",
            "Too many attempts. Please try again in {count} hours.",
            hours,
        )
    return trn(
        "Too many attempts. Please try again in {count} minute.",
        "Too many attempts. Please try again in {count} minutes.",
        minutes,
    )
