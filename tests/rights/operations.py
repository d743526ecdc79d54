"""Names the routes of the web server, and finds the one that a row's request reaches."""

import re
from functools import cache

from werkzeug.exceptions import HTTPException

# The verbs of rows that stand for a request of their own.
_STREAMS = {"LIVE": "GET /events", "PUSH": "GET /push/ws"}


def offered_routes(routes) -> set[str]:
    return {_name(routes, method, rule) for rule in routes.iter_rules() for method in rule.methods}


def route_of(routes, request: str) -> str | None:
    """Return None for another protocol, and the method with the path if no route has them."""
    found = re.match(r"([A-Z]+) (/[^ ?]*)", _STREAMS.get(request.partition(" ")[0], request))
    if not found:
        return None
    method, path = "GET" if found[1] in ("FOLLOW", "TYPE") else found[1], found[2]
    try:
        return _name(routes, method, routes.bind("").match(path, method, return_rule=True)[0])
    except HTTPException:
        return f"{method} {path}"


def _name(routes, method, rule):
    # A DAV tree has three patterns for the same handlers, and HEAD has that of GET.
    root = rule.rule.removesuffix("<path:path>").removesuffix("/")
    is_tree = {root, f"{root}/", f"{root}/<path:path>"} <= _patterns(routes)
    method = "GET" if method == "HEAD" and "GET" in rule.methods else method
    return f"{method} {root if is_tree else rule.rule}"


@cache
def _patterns(routes):
    return {each.rule for each in routes.iter_rules()}
