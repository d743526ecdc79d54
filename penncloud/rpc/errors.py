"""Errors of calls between servers."""

from __future__ import annotations

from typing import ClassVar

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import prefixed


class RpcError(PennCloudError):
    """A call failed. Unless a subclass says otherwise, it was not executed."""


class Disconnected(RpcError):
    """There is no connection, or it was lost. The call may have been executed."""

    retryable: ClassVar[bool] = True


class CallTimedOut(RpcError):
    """There was no response before the deadline. The call may have been executed, or may still be."""

    retryable: ClassVar[bool] = True


class RpcBusy(RpcError):
    """Too many calls are in progress. This one was not executed."""

    retryable: ClassVar[bool] = True


class MessageTooLarge(RpcError):
    """A message does not fit into a frame. It was not sent."""


class CallFailed(RpcError):
    """The call's handler reported an error. Handlers raise it to do so.

    `code` is an identifier in capital letters for programs, `text` is for people.
    """

    def __init__(self, code: str, text: str) -> None:
        super().__init__(prefixed(code, text))
        self.code = code
        self.text = text
