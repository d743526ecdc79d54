"""The clouds in which rows are timed: one of the usual size, and a larger one for each dimension."""

from __future__ import annotations

import multiprocessing
import pickle
import signal
import sys
import time
from collections.abc import Mapping, Sequence
from itertools import count
from pathlib import Path

from attrs import evolve

from bench.directories import temporary_directory
from bench.features.contents import Contents
from bench.features.growers import GROWERS, Grower, Site
from bench.features.metered_table import MeteredTable
from penncloud.services.base.declarations import convert_old_data
from penncloud.services.base.migrations import DataVersion
from penncloud.services.files.tree.rows import CLEANUP
from tests.rights.rows import (
    FEATURES,
    THINGS,
    calendars,
    chat,
    document_history,
    documents,
    files,
    mail,
)
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, MANAGER, OWNER, READER, Thing
from tests.rights.world import World

USUAL = "usual"
FACTOR = 10
_FIRST_FRESH = 100_000  # above the values of `$fresh` that have built the world
_PAGES = "", "files/", "mail", "chat", "calendar", "contacts", "search?q=report"
_DAILY_USE = [
    (files.TEAM, "GET /files/$path/"),
    (files.OWN, "PROPFIND /dav/$path/a.txt"),
    (mail.OWN, "IMAP SELECT INBOX"),
    (mail.SHARED, "GET $mail"),
    (chat.GROUP, f"GET {chat.PAGE}"),
    (calendars.GROUP, f"PROPFIND {calendars.DAV}/$event"),
]


def build(dimensions: Sequence[str], seed: int, keep: Path | None) -> dict[str, World]:
    """Return the usual world and those of the dimensions. Those in the directory `keep` are reused.

    Another process builds them, because the gaps that this leaves in memory would slow down each fork.
    """
    with temporary_directory() as scratch:
        paths = {x: Path(keep or scratch, f"{x}-{seed}.pickle") for x in (USUAL, *dimensions)}
        builder = multiprocessing.get_context("fork").Process(
            target=_add_missing, args=(paths, seed)
        )
        builder.start()
        builder.join()
        if builder.exitcode:
            raise SystemExit("A cloud could not be built.")
        return {size: _load(path) for size, path in paths.items()}


def _add_missing(paths: Mapping[str, Path], seed: int) -> None:
    # Twisted would catch a KeyboardInterrupt, and fail only the request or job that is running.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    for size, path in paths.items():
        if not path.exists():
            start_s = time.process_time()
            _save(_usual(seed) if size == USUAL else _larger(_load(paths[USUAL]), size, seed), path)
            print(f"built {size} in {time.process_time() - start_s:.0f} s", file=sys.stderr)


def _usual(seed: int) -> World:
    world = World(FEATURES, is_settled=True)
    migrations = world.servers.cloud.migrations
    world.servers.wait(migrations.advance(DataVersion(*[migrations.latest] * 3)))
    world.servers.wait(convert_old_data(world.servers.cloud.features))  # as a server does first
    world.take_present()
    return _grow(world, seed, {each: range(_count(each, seed, 1)) for each in GROWERS})


def _larger(world: World, dimension: str, seed: int) -> World:
    growers = [each for each in GROWERS if each.dimension == dimension]
    numbers = {each: range(_count(each, seed, 1), _count(each, seed, FACTOR)) for each in growers}
    return _grow(world, seed, numbers)


def use(world: World) -> None:
    """Open what people open every day."""
    world.use_tokens()
    for user in (OWNER, MANAGER, READER):
        world.send(user, "OPTIONS /dav")
        for page in _PAGES:
            world.send(user, f"GET /{page}")
    world.send(ADMIN, "GET /admin/users")
    for thing, request in _DAILY_USE:
        world.make(thing, request)


def _count(grower: Grower, seed: int, factor: int) -> int:
    deviation = Contents(f"{seed} {grower.add.__name__}").uniform(0.85, 1.15)
    return round(grower.usual * deviation * factor)


def _grow(original: World, seed: int, numbers: dict[Grower, range]) -> World:
    start = original.present
    rows = {name: cells.copy() for name, cells in start.rows.items()}
    servers = Servers(evolve(start, rows=rows, versions=dict(start.versions)), MeteredTable)
    world = original.on(servers)
    world.count_from(_FIRST_FRESH)
    for grower, added in numbers.items():
        contents = Contents(f"{seed} {grower.add.__name__} {added.start}")
        grower.add(Site(world, contents), added)
    world.settle()
    use(world)  # The first use may create an index.
    for thing in (files.OWN, files.SHARED, files.TEAM):
        tip = world.make(thing, documents.WORKBOOK).json["tip"]
        world.define(thing, sheet_key=f"{tip['key']}@{tip['position']}")
        document_history.find_segment(world, thing)
    # A cleanup saves the index of names after its first use. That would count for every change of a file.
    servers.wait(servers.cloud.jobs.schedule(CLEANUP, OWNER))
    world.settle()
    world.take_present()
    world.present = evolve(world.present, time_s=world.present.time_s + servers.clock_error_s)
    world.servers = world.earlier = None
    return world


def _load(path: Path) -> World:
    try:
        with path.open("rb") as file:
            return _Loader(file).load()
    except (pickle.UnpicklingError, EOFError, ImportError, AttributeError) as error:
        raise SystemExit(f"{path} cannot be read ({error}). Empty the directory.") from None


def _save(world: World, path: Path) -> None:
    """Write under another name first, because another run may be reading the directory."""
    path.parent.mkdir(parents=True, exist_ok=True)
    unfinished = path.with_suffix(".new")
    with unfinished.open("wb") as file:
        _Saver(file).dump(world)
    unfinished.replace(path)


class _Saver(pickle.Pickler):
    """Things are compared by identity, and counters cannot be pickled."""

    def persistent_id(self, value: object) -> str | None:
        if isinstance(value, count):
            return "count"
        return value.name if isinstance(value, Thing) else None


class _Loader(pickle.Unpickler):
    def persistent_load(self, name: str) -> object:
        if name == "count":
            return count()
        return next((thing for thing in THINGS if thing.name == name), name)
