"""Compares what the cloud declares with the rows."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from bench.features import commands, jobs
from bench.features.cases import Case
from tests.rights.operations import offered_routes, route_of
from tests.rights.servers import Servers, Snapshot
from tests.rights.world import World


def gaps(world: World, cases: Sequence[Case]) -> Iterator[str]:
    """Yield a sentence for each route, command or job without a row, and for each needless exception."""
    requests = [world.fill(x.row.request, x.thing, x.thing.holder, taken="1") for x in cases]
    routes = Servers(Snapshot({})).web.application.url_map
    timed = {route_of(routes, each) for each in requests}
    for route in sorted(offered_routes(routes) - timed):
        yield f"The route {route} has no row in tests/rights/rows."
    yield from _compare("COMMAND", commands.declared(), requests, commands.NOT_TIMED)
    yield from _compare("JOB", (each.name for each in jobs.declared()), requests, jobs.NOT_TIMED)


def _compare(
    verb: str, names: Iterable[str], requests: Sequence[str], exceptions: Collection[str]
) -> Iterator[str]:
    used = set()
    for name in names:
        if not any(_begins(each, f"{verb} {name}") for each in requests):
            reasons = {each for each in exceptions if _begins(name, each)}
            used |= reasons
            if not reasons:
                yield f"The {verb.lower()} {name} has no row in bench/features/{verb.lower()}s.py."
    for name in sorted(set(exceptions) - used):
        yield f"The {verb.lower()} {name} is in NOT_TIMED, but has a row or does not exist."


def _begins(text: str, words: str) -> bool:
    return f"{text} ".startswith(f"{words} ")
