"""Base of the tests of the files service."""

from __future__ import annotations

from collections.abc import Coroutine, Iterator, Sequence
from typing import Any, TypeVar

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.history.trash import Trash
from penncloud.services.files.home.home import Home, list_all
from penncloud.services.files.tree.entries import ROOT, Entry, Item
from penncloud.services.files.tree.index import index_columns
from penncloud.services.identity.accounts import Account, Accounts
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.migrations.files_counters import sum_used
from tests.harness.clouds import cloud_on
from tests.harness.jobs import count_jumps_as_time
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import environment_for

_T = TypeVar("_T")
ROW = b"files/ann"
INDEX_PREFIXES = (b"order/", b"latest/")


class FilesWorld:
    """A store with the files of the user `ann`. The test sets the time."""

    def __init__(self) -> None:
        self.table = UnreliableTable()
        self.time = 1_000_000.0
        self.environment = environment_for(Clock(), lambda: self.time)
        self.cloud = cloud_on(self.table, self.environment)
        count_jumps_as_time(self.cloud.jobs, self.table, self.environment)
        self.files = self.cloud.files
        self.home = self.files.home("ann")

    async def upload(
        self,
        folder: str,
        name: str,
        data: bytes,
        replace: int | None = None,
        keep_both: bool = False,
    ) -> Entry:
        """Upload a file with one call."""
        upload = await self.home.upload(folder, name, replace=replace, keep_both=keep_both)
        try:
            await upload.write(data)
            return await upload.finish()
        except Exception:
            await upload.abort()
            raise

    async def check_index(self, owner: str = "ann") -> None:
        """Check that the index has the cells of all entries, and no others."""
        tree = self.files.as_owner(owner)
        expected = [
            each.name async for entry in tree.all_entries() for each in index_columns(entry)
        ]
        found = [
            each for each in self.table.columns(tree.row.name) if each.startswith(INDEX_PREFIXES)
        ]
        assert sorted(found) == sorted(expected), set(found) ^ set(expected)

    async def content(self, entry: Entry) -> bytes:
        return b"".join([piece async for piece in self.home.read(entry)])

    async def snapshot(self, folder: str = ROOT) -> dict[str, Any]:
        """Return the tree as nested dicts, with the content of each file as bytes."""
        found: dict[str, Any] = {}
        cursor = None
        while True:
            listing = await self.home.list(folder, cursor, limit=3)
            for entry in listing.entries:
                found[entry.name] = (
                    await self.snapshot(entry.id) if entry.is_folder else await self.content(entry)
                )
            cursor = listing.cursor
            if cursor is None:
                return found


class FilesCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.world = FilesWorld()
        self.home = self.world.home

    def run_now(self, coroutine: Coroutine[Any, Any, _T]) -> _T:
        """Return the result of a coroutine that does not have to wait."""
        return self.successResultOf(Deferred.fromCoroutine(coroutine))

    def columns(self) -> list[bytes]:
        """Return the columns of the user's files, without the index and the records of recent changes."""
        columns = self.world.table.columns(ROW)
        return [
            col for col in columns if not col.startswith((b"recent/", b"changes/", *INDEX_PREFIXES))
        ]

    def fails(self, coroutine: Coroutine[Any, Any, Any], kind: type[BaseException]) -> Any:
        """Return the exception of a coroutine."""
        return self.failureResultOf(Deferred.fromCoroutine(coroutine), kind).value


def result_of(deferred: Deferred[Any]) -> Any:
    """Return the result or the failure of a Deferred that has fired."""
    results: list[Any] = []
    deferred.addBoth(results.append)
    return results[0]


def run_now(coroutine: Coroutine[Any, Any, Any]) -> Any:
    result = result_of(Deferred.fromCoroutine(coroutine))
    if isinstance(result, Failure):
        result.raiseException()
    return result


class SharingCase(FilesCase):
    """`ann` has the folder `photos/summer` with the file `sea.jpg`, and shares things with `bob`."""

    def setUp(self) -> None:
        super().setUp()
        accounts = Accounts(self.world.table, self.world.environment)
        for name in ("ann", "bob", "carl"):
            self.run_now(accounts.create(name, "a good password"))
        self.bob = self.world.files.home("bob")
        self.shares = self.world.files.shares("ann")
        self.photos = self.run_now(self.home.create_folder(ROOT, "photos"))
        self.summer = self.run_now(self.home.create_folder(self.photos.id, "summer"))
        self.file = self.run_now(self.world.upload(self.summer.id, "sea.jpg", b"sea"))

    def share(self, entry: Entry, can_edit: bool = False) -> None:
        self.run_now(self.shares.share(entry, "bob", can_edit=can_edit))

    def upload(self, home: Home, folder_id: str, name: str, data: bytes, **options: bool) -> Entry:
        async def upload() -> Entry:
            upload = await home.upload(folder_id, name, **options)  # type: ignore[arg-type]
            await upload.write(data)
            return await upload.finish()

        return self.run_now(upload())

    def seen_by_bob(self, *names: str) -> Entry:
        return self.run_now(self.bob.lookup(names))


class SavingCase(FilesCase):
    """Ann's `docs/a.doc` has a version and a link. Bob may edit the file, Carl the folder, Dora nothing."""

    def setUp(self) -> None:
        super().setUp()
        files = self.world.files
        self.shares = files.shares("ann")
        self.run_now(self.world.table.mutate(USER_ROWS.row("ann"), [Account("", 0).put]))
        docs = self.run_now(self.home.create_folder(ROOT, "docs"))
        for content in (b"first", b"old"):
            self.file = self.run_now(
                self.home.create_file(docs.id, "a.doc", content, overwrite=True)
            )
        self.world.time += 100
        for user, entry in (("bob", self.file), ("carl", docs), ("dora", self.file)):
            self.run_now(self.world.table.mutate(USER_ROWS.row(user), [Account("", 0).put]))
            self.run_now(self.shares.share(entry, user, can_edit=user != "dora"))
        self.token = self.run_now(self.shares.create_link(self.file)).token

    def run_as(self, user: str, script: str, content: bytes = b"new") -> None:
        """Make requests in the folder in which the user sees the file."""
        base = ["docs"] if user in ("ann", "carl") else []
        for step in filter(None, script.split("; ")):
            run_now(_request(self.world.files.home(user), base, step, content))

    def linked(self) -> bytes:
        entry = self.run_now(self.world.files.open_link(self.token)).entry
        return self.run_now(self.world.content(entry))

    def versions(self, file: Entry) -> list[bytes]:
        versions = self.run_now(self.home.versions(file))
        return [self.run_now(self.world.content(each.of(file))) for each in versions]

    def check_file(self, content: bytes, versions: list[bytes]) -> None:
        file = self.run_now(self.home.lookup(["docs", "a.doc"]))
        self.assertEqual((file.id, file.created), (self.file.id, self.file.created))
        self.assertEqual((self.linked(), self.versions(file)), (content, versions))
        for user in ("bob", "dora"):
            seen = self.run_now(self.world.files.home(user).lookup(["a.doc"]))
            self.assertEqual((seen.id, seen.etag), (file.id, file.etag))

    def check_counters(self, user: str) -> None:
        async def check() -> None:
            tree = self.world.files.as_owner(user)
            await Trash(tree).delete_detached()
            used = (await cloud_on(self.world.table).quotas.usage(user)).parts["files"]
            self.assertEqual(used, await sum_used(tree))
            sizes = [entry.size async for entry in list_all(tree, ROOT)]
            self.assertEqual((await tree.root()).size, sum(sizes))

        self.run_now(check())

    def contents(self, user: str) -> set[bytes]:
        """Return all contents that a user can get from files, versions and the trash."""
        home = self.world.files.home(user)

        def below(entries: Sequence[Entry]) -> Iterator[bytes]:
            for entry in entries:
                if entry.is_folder:
                    yield from below(self.run_now(home.list(entry.id)).entries)
                elif entry.blob.id:
                    yield self.run_now(self.world.content(entry))
                    yield from self.versions(entry)

        trashed = [each.entry for each in self.run_now(home.trashed()).entries]
        return set(below([*self.run_now(home.list(ROOT)).entries, *trashed]))


async def _request(home: Home, base: list[str], step: str, content: bytes) -> None:
    method, *paths = step.split()
    items = []
    for path in paths:
        *folders, name = path.split("/")
        start = [] if path.startswith("/") else base
        items.append(Item((await home.lookup([*start, *filter(None, folders)])).id, name))
    first, last = items[0], items[-1]
    # Clients allow overwriting only if they expect a file there.
    exists = await home.find(last.folder, last.name) is not None
    match method:
        case "PUT":
            await home.create_file(first.folder, first.name, content, overwrite=exists)
        case "STREAM":
            upload = await home.upload(first.folder, first.name, overwrite=exists)
            await upload.write(content)
            await upload.finish()
        case "MKCOL":
            await home.create_folder(first.folder, first.name)
        case "MOVE":
            (await home.move([first], last.folder, last.name, overwrite=exists)).single()
        case "COPY":
            await home.copy(first, last.folder, last.name, overwrite=exists)
        case _:
            await home.delete_replaced(first)
