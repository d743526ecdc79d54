"""Rendered parts of pages, such as the rows of a list."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Final

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import reader_locale
from penncloud.web.core.time_zones import reader_zone

MAX_FRAGMENT_BYTES: Final = 16 * 1024 * 1024


class Fragments:
    """Templates have it as `cached`: `{{ cached(rows.message, entry, can_edit) }}`."""

    def __init__(self, max_bytes: int = MAX_FRAGMENT_BYTES) -> None:
        self._rendered: Cache[Hashable, str] = Cache("page_fragments", max_bytes)

    def get(self, render: Callable[..., str], *arguments: Hashable) -> str:
        """Return `render(*arguments)`, which may depend only on them and the reader's zone and locale.

        A macro has to be imported without context. Otherwise each page has a new one. An argument that can
        hold much more than is shown needs `memory_bytes`.
        """
        key = render, reader_zone.get(), reader_locale.get(), arguments
        text = self._rendered.get(key)
        if text is None:
            text = render(*arguments)
            # The key keeps the arguments alive, which are at least about as large as their text.
            key_bytes = max(len(text), sum(map(_known_bytes, arguments)))
            self._rendered.put(key, text, size_bytes=text.__sizeof__() + key_bytes)
        return text


def _known_bytes(argument: object) -> int:
    return len(argument) if isinstance(argument, bytes) else getattr(argument, "memory_bytes", 0)
