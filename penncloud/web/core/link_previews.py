"""Describes the cloud's own addresses, so that one feature can show a preview of a link to another."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from urllib.parse import SplitResult

from attrs import define, field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.web.core.request import WebRequest


@frozen
class LinkPreview:
    icon: str  # name of a symbol in templates/icons.html
    title: str
    detail: str = ""  # one line, with times in the reader's zone
    image_url: str = ""


Describer = Callable[[WebRequest, SplitResult], Awaitable[LinkPreview | None]]


@define(eq=False)
class LinkPreviews:
    """The features' describers, by the beginning of their paths."""

    _describers: dict[str, Describer] = field(factory=dict)

    def add(self, prefix: str, describe: Describer) -> None:
        """`describe` checks the rights of the request's user, and returns None or raises without them."""
        self._describers[prefix] = describe

    async def describe(self, request: WebRequest, url: SplitResult) -> LinkPreview | None:
        """Return None for an unknown address, and equally for one that the user may not see."""
        for prefix, describe in self._describers.items():
            if url.path.startswith(prefix):
                try:
                    return await describe(request, url)
                except PennCloudError:
                    return None
        return None
