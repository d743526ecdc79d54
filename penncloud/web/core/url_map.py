"""Werkzeug's table of routes, without the functions that build URLs."""

from __future__ import annotations

from typing import Any, Final, NoReturn

from werkzeug.routing import Map, RuleFactory

from penncloud.platform.cache import Cache

_MATCHES_BYTES: Final = 4 * 1024 * 1024
# The path, and the arguments in it, with up to four bytes for a character.
_BYTES_PER_CHARACTER: Final = 8


class MatchingMap(Map):
    """Only finds the routes of URLs.

    Werkzeug compiles two functions for each route that build its URL. We do not use them, and they would
    take most of the time that a frontend needs to start.
    """

    def __init__(self) -> None:
        super().__init__()
        # Each sync client polls its own path. And a request with a body is matched twice: for its limits,
        # and by Klein.
        self._matches: Cache[tuple[str, str, str, bool], Any] = Cache("routes", _MATCHES_BYTES)
        self._find = self._matcher.match
        self._matcher.match = self._match  # type: ignore[method-assign]

    def _match(self, domain: str, path: str, method: str, websocket: bool) -> Any:
        key = domain, path, method, websocket
        if (match := self._matches.get(key)) is None:
            match = self._find(*key)
            self._matches.put(key, match, size_bytes=_BYTES_PER_CHARACTER * len(path + method))
        return match

    def add(self, rulefactory: RuleFactory) -> None:
        self._matches.clear()
        rule: Any
        for rule in rulefactory.get_rules(self):
            rule._compile_builder = _no_builder
            super().add(rule)


def _no_builder(*_: object) -> Any:
    return _refuse_to_build


def _refuse_to_build(*_: object, **__: object) -> NoReturn:
    raise NotImplementedError("write the URL itself")
