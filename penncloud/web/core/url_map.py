"""Werkzeug's table of routes, without the functions that build URLs."""

from __future__ import annotations

from functools import lru_cache
from typing import Any, NoReturn

from werkzeug.routing import Map, RuleFactory


class MatchingMap(Map):
    """Only finds the routes of URLs.

    Werkzeug compiles two functions for each route that build its URL. We do not use them, and they would
    take most of the time that a frontend needs to start.
    """

    def __init__(self) -> None:
        super().__init__()
        # The route of a request with a body is looked up twice in a row: for its limits, and by Klein.
        self._match = lru_cache(1)(self._matcher.match)
        self._matcher.match = self._match  # type: ignore[method-assign]

    def add(self, rulefactory: RuleFactory) -> None:
        self._match.cache_clear()
        rule: Any
        for rule in rulefactory.get_rules(self):
            rule._compile_builder = _no_builder
            super().add(rule)


def _no_builder(*_: object) -> Any:
    return _refuse_to_build


def _refuse_to_build(*_: object, **__: object) -> NoReturn:
    raise NotImplementedError("write the URL itself")
