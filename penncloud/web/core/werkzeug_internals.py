"""Speed-ups that use Werkzeug's private API. Without that API, frontends are just slower."""

from __future__ import annotations

from functools import lru_cache
from typing import Any, NoReturn

from klein import Klein


def omit_url_builders(app: Klein) -> None:
    """Keep Werkzeug from compiling two functions for each route that build its URL. We do not use them.

    Creating a `SiteServer` then takes 0.09 s of CPU time instead of 0.7 s, and a tenth of the function
    calls. Each frontend and worker does that at its start.
    """
    add = app.url_map.add

    def add_without_builders(rulefactory: Any) -> None:
        rulefactory._compile_builder = lambda *_args, **_kwargs: _refuse_to_build
        add(rulefactory)

    app.url_map.add = add_without_builders  # type: ignore[method-assign]


def remember_last_match(app: Klein) -> None:
    """Keep Werkzeug from searching twice for the route of a request with a body.

    The first search is for the limit of the body, and the second one is Klein's.
    """
    matcher: Any = getattr(app.url_map, "_matcher", None)
    if matcher is not None:
        matcher.match = lru_cache(1)(matcher.match)


def _refuse_to_build(*_: object, **__: object) -> NoReturn:
    raise NotImplementedError("write the URL itself")
