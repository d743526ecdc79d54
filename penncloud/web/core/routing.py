"""Finds the route of a request with Klein, and compiles routes only when a request could match them.

Werkzeug compiles two functions for each rule. With all routes, creating a `SiteServer` would take 0.21 s of
CPU time instead of 0.009 s. Each frontend and worker does that at its start.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from klein import Klein
from klein.resource import KleinResource
from werkzeug.routing import Map

# Routes are grouped by at most so many fixed segments at the beginning of their URL.
_PREFIX_SEGMENTS: Final = 4


class Router(KleinResource):
    """The resource of all routes.

    `on_request(endpoint, request, variables)` responds to a request for a route, and
    `on_error(request, failure)` responds if a route or its search fails.
    """

    def __init__(self, on_request: Callable[..., Any], on_error: Callable[..., Any]) -> None:
        self._on_request = on_request
        self._klein = Klein()
        super().__init__(self._klein)
        self._klein.handle_errors(Exception)(on_error)
        # Werkzeug would use the Host header in redirects to corrected URLs.
        self._klein.url_map.strict_slashes = False
        self._klein.url_map.merge_slashes = False
        self._matcher = self._klein.url_map.bind("")
        # Routes of equal rank have the same prefix, so Werkzeug gets them in the order of `add`.
        self._uncompiled: dict[tuple[str, ...], list[tuple[str, str, dict[str, Any]]]] = {}

    def add(self, url: str, endpoint: str, **rule: Any) -> None:
        """Add a route with the name `endpoint`. `rule` has the options of Werkzeug's `Rule`."""
        fixed, variable, _ = url.partition("<")
        prefix = fixed.rpartition("/")[0] if variable else fixed.rstrip("/")
        key = tuple(prefix.split("/")[1 : _PREFIX_SEGMENTS + 1])
        self._uncompiled.setdefault(key, []).append((url, endpoint, rule))

    def find_endpoint(self, method: str, path: str) -> str:
        """Return the endpoint of a request's route. Raises Werkzeug's HTTPException."""
        self._compile_candidates(path)
        endpoint: str = self._matcher.match(path, method)[0]
        return endpoint

    def render(self, request: Any) -> Any:
        self._compile_candidates(b"/".join(request.postpath).decode(errors="replace"))
        return super().render(request)

    def complete_map(self) -> Map:
        """Compile all routes, and return their rules."""
        self._compile_groups(list(self._uncompiled))
        return self._klein.url_map

    def _compile_candidates(self, path: str) -> None:
        # Werkzeug ignores repeated slashes at the beginning.
        segments = tuple(path.lstrip("/").split("/", _PREFIX_SEGMENTS))
        self._compile_groups([segments[:count] for count in range(_PREFIX_SEGMENTS + 1)])

    def _compile_groups(self, keys: Sequence[tuple[str, ...]]) -> None:
        for key in keys:
            for url, endpoint, rule in self._uncompiled.pop(key, ()):
                self._compile(url, endpoint, rule)

    def _compile(self, url: str, endpoint: str, rule: dict[str, Any]) -> None:
        def handle(request: Any, /, **variables: Any) -> Any:
            return self._on_request(endpoint, request, variables)

        self._klein.route(url, endpoint=endpoint, **rule)(handle)
