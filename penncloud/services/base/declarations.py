"""`Feature`, the base class with which a feature declares its rows and how it handles an owner's data.

An owner is a user or a group. Quotas, exports, the deletion of accounts, restores and the documentation of
the data model go through the list of features in `services.cloud`, and name none of them.

Deleting an owner
    Each step is done for all features before the next begins, and is repeated after a crash.

    1. `check_transfer`, if the data goes to a new owner (the new owner). Nothing has changed so far.
    2. The name is reserved and the account is locked: it is disabled, and its mail goes to the new owner.
    3. `check_transfer` again. Until it succeeds, an administrator can cancel the deletion.
    4. `hand_over`. Nothing is copied earlier, so cancelling has nothing to undo.
    5. After 14 days, or at once on request: `delete`, in the reverse order of the features, so that the
       account goes last. Until then, nobody must have access: an account is disabled, and a group has no
       members and everything turned off. Exports and backups still read the data.

    Requests that were in flight can write to the rows of the owner afterwards. So steps 4 and 5 are repeated
    an hour later, and before the name is released. They then find no account, and no data or a part of a row.
"""

from __future__ import annotations

import base64
import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import aclosing
from typing import ClassVar, Final, Self, final

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.stored import without_unknown
from penncloud.platform.text.msgspec_texts import plain_text
from penncloud.services.base.access_rules import AccessRule
from penncloud.services.base.blobs import CHUNK_BYTES, is_lost
from penncloud.services.base.concurrency import gather
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.migrations import Conversion, Migration
from penncloud.services.base.notifications import Source
from penncloud.services.base.parts import Part
from penncloud.services.base.records import USED, WHOLE_ROW, AccountKey, Row, RowKind, Span
from penncloud.services.base.references import ReferenceFinder
from penncloud.services.base.restoration import Restoration, lacks_cells
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.search_results import Found, ResultKind
from penncloud.services.base.secrets import Secret
from penncloud.services.base.text_index.query import SearchQuery
from penncloud.services.base.trash import TrashBin
from penncloud.store.table import Table

_OWNER: Final = "{owner}"


@frozen
class LostContent:
    """Placeholder for lost data in the content of an exported file. `text` tells the owner what is lost."""

    text: str


@frozen
class Bookmark:
    """A place in the content of an exported file, at which an interrupted export can continue."""

    position: int


@frozen
class ExportedFile:
    """A file in the export of an owner. A folder has no `content`.

    path: relative to the feature's folder, with slashes. modified: Unix seconds; None for the present.
    size: in bytes, if it is known exactly.
    read_from: for a large file, yields the content from the position of a bookmark (0: all), with bookmarks.
    """

    path: str
    content: AsyncIterator[bytes | LostContent] | None
    modified: float | None = None
    size: int | None = None
    read_from: Callable[[int], AsyncIterator[bytes | LostContent | Bookmark]] | None = None


def large_file(
    path: str, read: Callable[[int], AsyncGenerator[bytes]], modified: float | None, size: int
) -> ExportedFile:
    """Return a file whose content `read` yields from an offset. Zeros replace its lost parts.

    If nothing is left of it, its content raises the error of `read`.
    """

    async def read_from(written: int) -> AsyncIterator[bytes | LostContent | Bookmark]:
        async with aclosing(_readable_pieces(read, written, size)) as pieces:
            async for offset, piece in pieces:
                if offset > written:
                    lost = f"{offset - written:,} bytes from offset {written:,}"
                    yield LostContent(f"{lost} are replaced with zeros")
                for start in range(written, offset, CHUNK_BYTES):
                    yield bytes(min(CHUNK_BYTES, offset - start))
                yield piece
                written = offset + len(piece)
                yield Bookmark(written)

    content = (each async for each in read_from(0) if not isinstance(each, Bookmark))
    return ExportedFile(path, content, modified, size, read_from)


async def _readable_pieces(
    read: Callable[[int], AsyncGenerator[bytes]], offset: int, size: int
) -> AsyncGenerator[tuple[int, bytes]]:
    """Yield the pieces that are not lost, with their offsets. An empty one follows a lost end."""
    has_content = offset > 0
    while offset < size:
        try:
            async with aclosing(read(offset)) as pieces:
                async for piece in pieces:
                    yield offset, piece
                    offset += len(piece)
                    has_content = True
            return
        except PennCloudError as error:
            offset += CHUNK_BYTES
            if not is_lost(error) or (offset >= size and not has_content):
                raise
    yield size, b""


def json_file(path: str, value: object) -> ExportedFile:
    """Return a file with a value as indented JSON. Translatable messages are in English, as in the API."""
    encoded = msgspec.json.encode(without_unknown(value), enc_hook=plain_text)
    return small_file(path, msgspec.json.format(encoded) + b"\n")


def small_file(path: str, data: bytes) -> ExportedFile:
    async def content() -> AsyncIterator[bytes]:
        yield data

    return ExportedFile(path, content(), None, len(data))


@frozen
class Inheritance:
    """Tells administrators which data of a deleted owner is transferred, and which is always deleted."""

    given: tuple[str, ...] = ()
    deleted: tuple[str, ...] = ()


class GuestItem(msgspec.Struct, frozen=True):
    """An item that a guest can open at `path`. `icon` is an icon name, and `owner` a user or group."""

    title: str
    path: str
    icon: str
    owner: AccountKey = ""


class Feature:
    """Base class of a feature, such as mail or files: its rows, and the hooks that the cloud calls.

    The default methods are complete for a feature whose data is in one row per owner and kind. Every method
    raises Unavailable, and has to give the same result if it is interrupted and called again.
    """

    name: ClassVar[str]  # of its packages in `services` and `web`, and of its folder in exports
    rows: ClassVar[Sequence[RowKind]] = ()
    usage_label: ClassVar[str] = ""  # what users call its data in counted rows; by default, `name`
    references: ClassVar[type[ReferenceFinder] | None] = None  # if its cells refer to blobs
    # The rows whose cells `grant/ITEM/GRANTEE` are its grants, if they are not where `Grants` puts them.
    grant_rows: ClassVar[RowKind | None] = None
    # A boolean field of `Group`. While it is false, `Grants` denies all access to the group's data here.
    group_switch: ClassVar[str] = ""
    result_kinds: ClassVar[Sequence[ResultKind]] = ()  # what `search` finds
    is_purged_by_owner: ClassVar[bool] = False  # `purge` takes the name of each owner
    # What `restore` leaves out: patterns of columns in owned rows, each with a name for administrators.
    left_in_backup: ClassVar[Sequence[tuple[str, str]] | None] = None
    # What keeps the access that was revoked after a backup closed when the whole backup is restored.
    access_rules: ClassVar[Sequence[AccessRule]] = ()
    # Single rows with large logs, which the restore of the cloud's own backup leaves as they are.
    kept_in_restore: ClassVar[Sequence[RowKind]] = ()
    has_pages: ClassVar[bool] = False  # its package in `web` has a function `mount(app, context)`
    needs: ClassVar[Sequence[str]] = ()  # the earlier features without which it is not built
    parts: ClassVar[Sequence[Part]] = ()  # what an organisation can switch off

    def __init__(self, table: Table) -> None:
        self._table = table

    def offers(self) -> Sequence[object]:
        """Return the objects that this feature provides to other features, see `services.cooperation`."""
        return ()

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        """Return the feature's job kinds with their handlers. Other servers run a kind without one."""
        return {}

    def migrations(self) -> Mapping[Migration, Conversion]:
        """Return the feature's migrations, each with the function that converts one owner's data."""
        return {}

    async def convert_old_data(self, only_owner: str = "") -> None:
        """Convert what releases before the previous one wrote. Only `services.migrations` implements it.

        `only_owner` limits that to one owner's data, in a temporary copy of a backup.
        """

    def notification_source(self) -> Source | None:
        """Return the object that checks whether this feature's notifications still apply. Called once."""
        return None

    def trash(self) -> TrashBin | None:
        """Return the `TrashBin` that lists and restores this feature's deleted items."""
        return None

    async def stop(self) -> None:
        """Store what is buffered in memory, within a time limit, before the process ends."""

    async def findings(self) -> Sequence[Finding]:
        """Check the feature for `doctor` and the overview. This runs every few minutes, so read little."""
        return ()

    def secrets(self) -> Sequence[Secret]:
        """Return the kinds of secrets that this feature stores and that a stolen disk would expose."""
        return ()

    @final
    async def usage(self, owner: str) -> int:
        """Return the bytes that count towards an owner's quota in this feature."""
        rows = [x.open(self._table, owner) for x in self.rows if x.is_counted]
        # A counter is negative if data was deleted before a migration has counted it.
        return sum(max(0, used) for used in await gather(row.get(USED, 0) for row in rows))

    async def has_data(self, owner: str) -> bool:
        """Return True if deleting an owner would lose something even if it uses no space."""
        return False

    async def search(
        self, user: str, query: SearchQuery, limit: int, kind: ResultKind, after: str
    ) -> Found:
        """Return a user's search results of one of the `result_kinds`. Cancellable; may raise BadQuery.

        `after` is empty, or what the user has sent as the `Found.next` of the previous page.
        """
        return Found()

    async def membership_changed(self, group: str, user: str, *, is_member: bool) -> None:
        """Update what a user sees after joining or leaving a group. Access checks don't rely on this."""

    async def group_changed(self, group: str) -> None:
        """Apply a group's settings. Called after each change of the group, including its deletion."""

    async def members_changed(self, group: str, users: Sequence[str]) -> None:
        """Called instead of `group_changed` if only the memberships or roles of `users` have changed.

        Override it if `group_changed` goes through all members.
        """
        await self.group_changed(group)

    async def account_disabled(self, user: str) -> None:
        """Reassign the duties of a disabled user.

        The periodic sweep calls this again. Access checks do not rely on it.
        """

    async def reached(self, guest: str) -> Sequence[GuestItem]:
        """Return the items shared with a guest, for the guest's home page and for administrators."""
        return ()

    async def promote_guest(self, guest: str, user: str) -> None:
        """Transfer what was shared with a guest to a user, and delete the guest's other data.

        It is called instead of `delete`.
        """
        await self.delete(guest)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        """Return what `revoke` would end, and what the user may keep at a change of the password."""
        return ()

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        """Delete this feature's means of access to an account. Return their counts by plural noun.

        That includes settings such as forwarding. Leave those of `revocable` whose key is in `kept`.
        """
        return {}

    async def tokens_revoked(self, user: str, token_ids: Collection[str]) -> None:
        """Delete this feature's means of access that these API tokens of a user have created."""

    async def end_administration(self, user: str) -> Mapping[str, int]:
        """Revoke the invitations made by an administrator who is demoted, disabled or revoked.

        The result is as for `revoke`.
        """
        return {}

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        """Yield all data of an owner. By default, each row becomes a JSON object of its cells.

        Each content is read to its end, or not at all, before the next file is asked for. One that raises an
        error for which `blobs.is_lost` holds is named in the archive; any other error ends the export.
        """
        for kind in self.rows:
            if kind.is_owned:
                name = kind.pattern.replace(_OWNER, "").strip("/").replace("/", "-")
                yield ExportedFile(f"{name}.json", _cells_as_json(kind.open(self._table, owner)))

    def inheritance(self) -> Inheritance:
        """Describe which data goes to a new owner when an account is deleted, and which is deleted.

        That is what `hand_over` and `delete` do. By default, the data is called by the feature's name.
        """
        if self._hands_over:
            return Inheritance(given=(self.name,))
        has_data = type(self).delete is not Feature.delete or any(x.is_owned for x in self.rows)
        return Inheritance(deleted=(self.name,) if has_data else ())

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        """Describe what deleting, disabling or removing will do to this feature's data. Write nothing.

        Yield what is cheap to find first, because an urgent action does not wait for the rest. It is not
        called for a rename. Raises a PennCloudError if this feature would refuse the action.
        """
        return
        yield  # type: ignore[unreachable]

    async def check_transfer(self, owner: str, new_owner: str) -> int:
        """Return the bytes that `hand_over` would add to the new owner's usage. This changes no data.

        Raises a PennCloudError that tells an administrator why the new owner cannot take the data.
        """
        return await self.usage(owner) if self._hands_over else 0

    async def hand_over(self, owner: str, new_owner: str) -> None:
        """Transfer a deleted owner's data and its shares to the new owner. By default, do nothing.

        It ignores limits that the new owner has reached since the check. It refuses only to put data under a
        share or link of the new owner, and is then repeated. Without data, it creates nothing.
        """

    @property
    def _hands_over(self) -> bool:
        return type(self).hand_over is not Feature.hand_over

    async def delete(self, owner: str) -> None:
        """Delete everything that only this owner holds, also in other rows. By default, the owner's rows."""
        for kind in self.rows:
            if kind.is_owned:
                await kind.open(self._table, owner).delete_all()

    async def empty_trash(self, key: str) -> None:
        """Delete forever what the feature's `trash` has for a key of `purge`, which is called next."""

    async def purge(self, key: str, *, is_urgent: bool) -> None:
        """Remove the remaining traces of deleted data, see `base.purging`.

        key: an owner, or one of `further_purge_keys`.
        is_urgent: an administrator waits. Then also do what other jobs would do later.
        """

    async def further_purge_keys(self) -> Sequence[str]:
        """Return the extra units of data, besides owners, for which `purge` must erase deleted content.

        Each is a key to pass to `purge`.
        """
        return ()

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        """Restore an owner's missing data from the backup table `saved`. By default, do nothing."""

    async def not_restored(self, saved: Self, owner: str) -> Sequence[str]:
        """Name the kinds of an owner's data that the backup `saved` has, but `restore` did not bring back.

        Without `left_in_backup`, any missing cell counts, and goes by the name of the feature.
        """
        declared = (("", self.name),) if self.left_in_backup is None else self.left_in_backup
        names = []
        for kind in (each for each in self.rows if each.is_owned):
            patterns = {"", *(each.pattern for each in kind.declarations())}
            old, row = kind.open(saved._table, owner), kind.open(self._table, owner)
            for pattern, name in declared:
                if pattern in patterns and await lacks_cells(row, old, _span_of(pattern)):
                    names.append(name)
        if (
            self.left_in_backup is None
            and await saved.has_data(owner)
            and not await self.has_data(owner)
        ):
            names.append(self.name)
        return names

    def has_owned_row(self, row: bytes) -> bool:
        return any(kind.matches(row) and kind.is_owned for kind in self.rows)

    async def repair_restored(self, row: bytes) -> None:
        """Fix data that a restore has made stale. Called for each owned row of the feature in the backup."""

    async def repair_after_loss(self, owner: str) -> None:
        """Write again what an owner has in rows of no owner. A recovery that lost cells calls it for all."""


async def convert_old_data(features: Sequence[Feature], only_owner: str = "") -> None:
    """Convert the data of earlier releases, which features cannot read. Raises DataTooNew, Unavailable."""
    for feature in features:
        await feature.convert_old_data(only_owner)


def _span_of(pattern: str) -> Span[bytes, bytes]:
    return WHOLE_ROW.starting_with(re.split("[A-Z]", pattern)[0]) if pattern else WHOLE_ROW


async def _cells_as_json(row: Row) -> AsyncIterator[bytes]:
    yield b"{"
    separator = b"\n"
    async for cell in row.scan(WHOLE_ROW):
        if cell.column != USED:
            column = msgspec.json.encode(cell.key.decode("utf-8", "backslashreplace"))
            yield separator + column + b": " + _value_as_json(cell.value)
            separator = b",\n"
    yield b"\n}\n"


def _value_as_json(value: bytes) -> bytes:
    """Return a JSON object or array as it is, other text as a string, and other bytes as {"base64": ...}."""
    try:
        text = value.decode()
    except UnicodeDecodeError:
        return msgspec.json.encode({"base64": base64.b64encode(value).decode()})
    try:
        msgspec.json.decode(value, type=dict | list)
    except msgspec.MsgspecError, RecursionError:
        return msgspec.json.encode(text)
    return value
