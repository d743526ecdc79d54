"""Compares the access in a backup with that in the running cloud, with the rules of the features.

The result is a set of `Substitutes`, which the restore writes instead of the backup's cells. So revoked
access is never in the store, whenever the restore is interrupted and whichever servers run.

A restore destroys what it compares with. So it first copies these cells to a journal in `BACKUPS_ROW`, which
it does not delete. While `UNFINISHED` exists, a restore of any backup reads the journal, not the cloud.
A restore by a release that does not know the journal changes the restore id, which makes the journal void.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, suppress
from typing import Any, Final, TypeVar

import msgspec
from attrs import evolve, frozen

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.stored import decode_json
from penncloud.services.backups.plan.state import (
    CLOSED,
    CLUSTER_ID,
    JOURNAL,
    JOURNAL_OF,
    UNFINISHED,
    ClosedAccess,
    unfinished_restore,
)
from penncloud.services.backups.storage.closed_access import (
    NOTHING_KNOWN,
    assumption_for,
    reworded,
    summary,
)
from penncloud.services.backups.storage.kept_mail import keep_mail
from penncloud.services.backups.storage.layers import CellName, SavedCell
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.backups.storage.restore import Substitutes, Target, restore_backup
from penncloud.services.backups.storage.saved_table import SavedTable
from penncloud.services.base.access_rules import AccessRule, Choices, Comparison, Difference
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.declarations import Feature
from penncloud.services.base.migrations import MIGRATIONS_ROW, VERSION, DataTooNew, decode_version
from penncloud.services.base.records import Codec, Declaration
from penncloud.services.base.restoration import BACKUPS_ROW, MOVED
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import ACCOUNT, ADMIN, Account
from penncloud.services.identity.cloud_settings import RENAMED_USERS, SETTINGS_ROW
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.server.backup_messages import SnapshotCell
from penncloud.store.table import DeleteCell, PutCell, StorageFailed, Table

_C = TypeVar("_C", SavedCell, SnapshotCell)
_Address = tuple[bytes, bytes]  # row and column
_Cells = dict[_Address, bytes]
_JOURNAL_CELL_BYTES: Final = 256 * 1024
_DEADLINE_S: Final = 120.0
_DECODER: Final = msgspec.msgpack.Decoder(list[tuple[bytes, bytes, bytes]])

_FINAL: Final = Consequence(
    "change",
    "access",
    "",
    "This is the old cloud's final backup, so all access stays as it was, and queued mail is sent.",
)

_ALL_REOPENED: Final = Consequence(
    "unknown",
    "access",
    "",
    "All access in the backup works again, also what was revoked after it, and the audit log ends at the"
    " backup. Repeat those changes; `penncloud user revoke NAME` ends a person's sessions and tokens.",
)

_PRIVATE: Final = Consequence(
    "unknown",
    "access",
    "",
    "Only this machine can reach the cloud, and the backup shows no sign that others could reach the"
    " original, so all access is as in the backup, also what was revoked after it.",
)

CREDENTIALS_LOST: Final = Consequence(
    "loss",
    "credentials",
    "",
    "Other mail accounts and migrations stop until their passwords are entered again, because backups do"
    " not have these. The tokens of applications are revoked.",
)


@frozen
class AccessPlan:
    """What a restore writes instead of the backup's cells, and why. `present` is for the journal.

    `closed` is set if nothing tells what was revoked, and `is_move` if nothing was, after a final backup.
    """

    substitutes: Substitutes
    consequences: Sequence[Consequence]
    present: _Cells
    kept_rows: frozenset[bytes] = frozenset()
    closed: ClosedAccess | None = None
    is_move: bool = False

    @property
    def shown(self) -> Sequence[Consequence]:
        """The consequences for the output and the audit log of a restore."""
        return list(summary(self.consequences)) if self.closed else self.consequences


@frozen
class Closure:
    """What the rules have found: the cells to write instead of the backup's, and why."""

    substitutes: Substitutes
    consequences: Sequence[Consequence]


class _Rules:
    """Finds the rule of a cell. It is fastest if the cells of a row follow each other."""

    def __init__(self, features: Iterable[Feature | type[Feature]]) -> None:
        self._all = [
            (rule, next(x for x in rule.rows.declarations() if x.pattern == rule.pattern))
            for feature in features
            for rule in feature.access_rules
        ]
        self._prefixes = tuple({x.rows.pattern.partition("{")[0].encode() for x, _ in self._all})
        self._row = b""
        self._of_row: list[tuple[AccessRule, Declaration]] = []
        self._column_prefixes: tuple[bytes, ...] = ()

    def select(self, cells: Iterable[_C]) -> list[_C]:
        """Return the cells that have a rule."""
        prefixes = self._prefixes
        return [c for c in cells if c.row.startswith(prefixes) and self.find(c.row, c.col)]

    def find(self, row: bytes, column: bytes) -> tuple[AccessRule, Declaration] | None:
        if not row.startswith(self._prefixes):
            return None
        if row != self._row:
            self._row = row
            self._of_row = [each for each in self._all if each[0].rows.matches(row)]
            self._column_prefixes = tuple(_prefix_of(rule).encode() for rule, _ in self._of_row)
        if not column.startswith(self._column_prefixes):
            return None
        return next((each for each in self._of_row if each[1].matches(column)), None)


def _prefix_of(rule: AccessRule) -> str:
    """Return the start of a rule's columns, up to the first placeholder."""
    return re.split("[A-Z]", rule.pattern)[0]


class AccessCells:
    """Collects the cells of a backup that have access rules, in `found`."""

    def __init__(self, features: Iterable[Feature | type[Feature]]) -> None:
        self.found: list[SavedCell] = []
        self._rules = _Rules(features)

    def add(self, cells: Sequence[SavedCell]) -> None:
        self.found += self._rules.select(cells)


class AccessState:
    """Cells of an earlier time that have access rules. `read` returns any cell of that time."""

    def __init__(
        self,
        features: Sequence[Feature | type[Feature]],
        cells: _Cells,
        read: Callable[[bytes, bytes], bytes | None],
    ) -> None:
        self._features = features
        self._read = read
        self.rules = _Rules(features)
        self.cells = cells

    def table(self) -> AbstractContextManager[SavedTable]:
        return closing(_table_of(self.cells))

    def people(self) -> set[str]:
        return {name for row, _ in self.cells for name in USER_ROWS.values_of(row) or ()}

    def codec(self, row: bytes, column: bytes) -> Codec[Any]:
        found = self.rules.find(row, column)
        assert found is not None
        return found[1].codec

    async def compare(
        self, present: _Cells, choices: Choices, now: float, *, only_logs: bool = False
    ) -> Closure:
        """Apply the rules. Raises ConfigurationError if a choice selects nothing."""
        with self.table() as old, closing(_table_of(present)) as new:
            comparison = Comparison(
                saved=old,
                present=new,
                now=now,
                choices=choices,
                read_saved=self._read,
                namers={
                    feature.name: rule.name_item
                    for feature in self._features
                    for rule in feature.access_rules
                    if rule.name_item
                },
            )
            substitutes = await _compare(
                self.rules, comparison, self.cells, present, only_logs=only_logs
            )
            with suppress(msgspec.MsgspecError):  # `_compare` reports it.
                comparison.consequences += await _current_names(comparison)
        if unused := set(choices.reopened) - comparison.used_choices - {"all"}:
            raise ConfigurationError(
                f"--reopen {min(unused)} matches nothing that was revoked; --dry-run shows the names in"
                " brackets. Nothing was changed"
            )
        return Closure(substitutes, comparison.consequences)

    async def close(
        self, choices: Choices, now: float, is_doubtful: Callable[[_Address], bool] = lambda _: True
    ) -> Closure:
        """Like `compare`, with a cloud in which all doubtful access was revoked. See `closed_access`."""
        closure = await self.compare(
            self._assumed(now, is_doubtful), Choices(choices.reopened), now
        )
        kept, notes = keep_mail(closure.substitutes, self.codec, _mail_keeper(self.cells))
        return Closure(
            {**closure.substitutes, **kept}, [*map(reworded, closure.consequences), *notes]
        )

    def _assumed(self, now: float, is_doubtful: Callable[[_Address], bool]) -> _Cells:
        assumptions = {
            rule: assumption_for(feature.name, rule)
            for feature in self._features
            for rule in feature.access_rules
        }
        assumed = {}
        for address, value in self.cells.items():
            found = self.rules.find(*address)
            assume = found and assumptions[found[0]]
            if not (found and assume and is_doubtful(address)):
                assumed[address] = value
                continue
            codec = found[1].codec
            with suppress(ValueError, msgspec.MsgspecError):  # `_compare` reports it.
                if (closed := assume(codec.decode(value), now)) is not None:
                    assumed[address] = codec.encode(closed)
        return assumed


class SavedAccess(AccessState):
    """The cells of a backup that have access rules. `cells` are all, or those from `AccessCells`."""

    def __init__(
        self,
        repository: Repository,
        manifest: Manifest,
        features: Sequence[Feature | type[Feature]],
        cells: Iterable[SavedCell],
    ) -> None:
        values = {(x.row, x.col): repository.value(x) for x in _Rules(features).select(cells)}
        super().__init__(features, values, _reader_of(repository, manifest))
        self._repository = repository
        self._manifest = manifest

    async def plan_without_cloud(self, choices: Choices, now: float) -> AccessPlan:
        """Plan a restore for which no cloud tells what was revoked. Raises as `compare`."""
        manifest = self._manifest
        if self._repository.is_final(manifest.name):
            return AccessPlan({}, [_FINAL], {}, is_move=True)
        note = _ALL_REOPENED if "all" in choices.reopened else NOTHING_KNOWN
        if choices.is_private and not choices.reopened:
            choices = Choices({"all"})
            note = _PRIVATE
        closure = await self.close(choices, now)
        closed = ClosedAccess(manifest.name, manifest.digest, now, tuple(sorted(choices.reopened)))
        return AccessPlan(closure.substitutes, [*closure.consequences, note], {}, closed=closed)


async def plan_access(
    repository: Repository,
    manifest: Manifest,
    target: Target,
    choices: Choices,
    cells: Iterable[SavedCell],
) -> AccessPlan:
    """Find what was revoked since a backup. This changes nothing. For `cells`, see `SavedAccess`.

    Raises ConfigurationError if a choice selects nothing, BackupDamaged, Unavailable.
    """
    saved = SavedAccess(repository, manifest, target.features, cells)
    present, notes = await _read_present(target, saved.rules)
    if _have_common_account(saved.cells, present):
        closure = await saved.compare(present, choices, target.now())
        notes += _lockout(saved.cells, closure.substitutes)
        logs = frozenset(x.row() for feature in target.features for x in feature.kept_in_restore)
        return AccessPlan(closure.substitutes, [*closure.consequences, *notes], present, logs)
    plan = await saved.plan_without_cloud(choices, target.now())
    substitutes = dict(plan.substitutes)
    if manifest.cluster == await BACKUPS_ROW.open(target.table).get(CLUSTER_ID):
        kept = await saved.compare(present, Choices(), target.now(), only_logs=True)
        substitutes.update(kept.substitutes)
    consequences = [*plan.consequences, *notes]
    return evolve(plan, substitutes=substitutes, consequences=consequences, present=present)


async def restore_with_plan(
    repository: Repository,
    manifest: Manifest,
    target: Target,
    plan: AccessPlan,
    *,
    audit: AuditLog,
    actor: str,
    lost: Collection[CellName] = (),
) -> None:
    """Replace the cluster's contents with a backup, as `restore_backup` does, and record that."""
    row = BACKUPS_ROW.open(target.table).with_deadline(_DEADLINE_S)
    if not await unfinished_restore(row):
        await row.delete(UNFINISHED)
        await row.delete_all(JOURNAL)
        for number, part in enumerate(_journal_parts(plan.present)):
            await row.put(JOURNAL[str(number)], part)
        await row.put(UNFINISHED, f"{utc_time(target.now()):%Y-%m-%d %H:%M} UTC")
    await restore_backup(
        repository,
        manifest,
        target,
        replace=True,
        substitutes=plan.substitutes,
        kept_rows=plan.kept_rows,
        has_journal=True,
        min_begun=_begun_version(plan.present),
        is_move=plan.is_move,
        lost=lost,
    )
    await audit_restore(audit, actor, manifest, plan.shown)
    closed = CLOSED.put(plan.closed) if plan.closed else CLOSED.delete()
    await row.mutate([closed, UNFINISHED.delete(), JOURNAL_OF.delete()])
    await row.delete_all(JOURNAL)


def _begun_version(cells: _Cells) -> int:
    """Return the version of the data. Renames are kept, so a finalized upgrade has to stay final."""
    value = cells.get((MIGRATIONS_ROW.row(), VERSION.name))
    try:
        return decode_version(value).begun if value else 0
    except DataTooNew:  # The cell is damaged.
        return 0


async def apply_offline(table: Table, plan: AccessPlan) -> None:
    """Write a plan over the backup's cells, in a store whose servers have never run."""
    for (row, column), value in plan.substitutes.items():
        await table.mutate(row, [DeleteCell(column) if value is None else PutCell(column, value)])
    if plan.closed:
        await BACKUPS_ROW.open(table).put(CLOSED, plan.closed)
    if plan.is_move:
        await BACKUPS_ROW.open(table).mark(MOVED)


async def audit_restore(
    audit: AuditLog, actor: str, manifest: Manifest, consequences: Iterable[Consequence]
) -> None:
    for each in dict.fromkeys(consequences):
        await audit.record(actor, f"restore: {each.kind}", each.text)
    await audit.record(actor, "restore backup", manifest.name)


async def _read_present(target: Target, rules: _Rules) -> tuple[_Cells, list[Consequence]]:
    """Return the cloud's access cells as they were before any unfinished restore, and what is uncertain."""
    row = BACKUPS_ROW.open(target.table).with_deadline(_DEADLINE_S)
    if began := await unfinished_restore(row):
        cells = {
            (name, column): value
            async for part in row.scan(JOURNAL)
            for name, column, value in _DECODER.decode(part.value)
        }
        text = (
            f"The restore of {began} was interrupted. What was revoked before it stays revoked. Repeat"
            " what you have revoked since."
        )
        return cells, [Consequence("unknown", "interruption", "", text)]
    try:
        return {address: value async for address, value in _access_cells(target, rules)}, []
    except StorageFailed as error:
        text = f"The cloud's data cannot be read: {error}"
        return {}, [Consequence("unknown", "damage", "", text)]


async def _access_cells(target: Target, rules: _Rules) -> AsyncIterator[tuple[_Address, bytes]]:
    columns: dict[bytes, list[bytes]] = defaultdict(list)
    snapshot = await target.take_snapshot()
    try:
        for tablet in snapshot.tablets:
            async for page in snapshot.cells(tablet, 0):
                for each in rules.select(page):
                    columns[each.row].append(each.col)
    finally:
        await snapshot.close()
    for row, names in columns.items():
        for cell in filter(None, await target.table.get_many(row, names, deadline_s=_DEADLINE_S)):
            yield (row, cell.col), cell.value


def _journal_parts(cells: _Cells) -> Iterator[bytes]:
    part: list[tuple[bytes, bytes, bytes]] = []
    size_bytes = 0
    for (row, column), value in cells.items():
        cell_bytes = len(row) + len(column) + len(value)
        if part and size_bytes + cell_bytes > _JOURNAL_CELL_BYTES:
            yield msgspec.msgpack.encode(part)
            part, size_bytes = [], 0
        part.append((row, column, value))
        size_bytes += cell_bytes
    yield msgspec.msgpack.encode(part)


def _reader_of(
    repository: Repository, manifest: Manifest
) -> Callable[[bytes, bytes], bytes | None]:
    """Return a function that reads one cell of a backup. It finds nothing in a backup without indexes."""
    has_indexes = all(each.index is not None or each.layer == "" for each in manifest.tablets)
    cells = repository.indexed(manifest.tablets if has_indexes else [])

    def read(row: bytes, column: bytes) -> bytes | None:
        cell = cells.get(row, column)
        return None if cell is None else repository.value(cell)

    return read


def _table_of(cells: _Cells) -> SavedTable:
    table = SavedTable()
    table.add(SavedCell(*address, 1, len(value), value) for address, value in cells.items())
    return table


async def _compare(
    rules: _Rules, comparison: Comparison, saved: _Cells, present: _Cells, *, only_logs: bool
) -> Substitutes:
    substitutes: dict[_Address, bytes | None] = {}
    counts: Counter[_Address] = Counter()
    for address in sorted(saved.keys() | present.keys()):
        old, new = saved.get(address), present.get(address)
        if old == new or (found := rules.find(*address)) is None:
            continue
        rule, declaration = found
        if rule.carry is None or (old is None and not rule.sees_new):
            continue
        if only_logs and not rule.is_log:
            continue
        row, column = address
        prefix, owner = _prefix_of(rule), "/".join(rule.rows.values_of(row) or ())
        reported = len(comparison.consequences)
        try:
            cell: Difference[Any] = Difference(
                comparison,
                owner,
                column.decode().removeprefix(prefix),
                None if old is None else declaration.codec.decode(old),
                None if new is None else declaration.codec.decode(new),
            )
            value = await rule.carry(cell)
        except ValueError, msgspec.MsgspecError:
            name = row.decode(errors="replace")
            text = f"A cell `{rule.pattern}` in {name} is damaged, and returns as in the backup."
            comparison.cannot_tell("damage", name, text)
            continue
        finally:
            if rule.rows.is_owned and len(comparison.consequences) > reported:
                comparison.mentioned.add(owner)
        if value != cell.saved:
            substitutes[address] = None if value is None else declaration.codec.encode(value)
        substitutes.update({(row, each.col): each.value for each in cell.new_cells})
        counts.update({(row, name.encode()): amount for name, amount in cell.counts.items()})
    for address, amount in counts.items():
        substitutes[address] = b"%d" % (int(saved.get(address, b"0")) + amount)
    return substitutes


async def _current_names(comparison: Comparison) -> list[Consequence]:
    """Tell who the renamed users in the list are. The rules name them by their keys."""
    found = []
    for key, names in (await SETTINGS_ROW.open(comparison.present).get(RENAMED_USERS, {})).items():
        if key in comparison.mentioned and names.current != key:
            text = f"The user {key} in this list has been renamed to {names.current}."
            found.append(Consequence("change", "username", key, text))
    return found


def _accounts(cells: Substitutes) -> Iterator[tuple[str, Account]]:
    for (row, column), value in cells.items():
        if column == ACCOUNT.name and value and (names := USER_ROWS.values_of(row)):
            try:
                yield names[0], decode_json(value, Account)
            except msgspec.MsgspecError:
                continue  # `_compare` reports it.


def _mail_keeper(saved: _Cells) -> str:
    """Return an administrator whose account receives mail after a restore has closed it, or ""."""
    enabled = {name: account for name, account in _accounts(saved) if not account.disabled}
    names = [name for name, account in enabled.items() if account.administrator or name == ADMIN]
    return min(names, default="")


def _have_common_account(saved: _Cells, present: _Cells) -> bool:
    """Return whether the cloud descends from the backup. Its id does not tell: a move changes it."""
    created = {(name, account.created) for name, account in _accounts(saved)}
    return any((name, account.created) in created for name, account in _accounts(present))


def _lockout(saved: _Cells, substitutes: Substitutes) -> list[Consequence]:
    """Tell how to get into the console if the revocations leave no administrator who can log in."""

    def administrators(cells: Substitutes) -> list[str]:
        return [
            name
            for name, account in _accounts(cells)
            if (account.administrator or name == ADMIN)
            and not account.disabled
            and (account.has_password or account.is_linked)
        ]

    before = administrators(saved)
    restored = {**saved, **substitutes}
    if not before or administrators(restored):
        return []
    name = ADMIN if ADMIN in before else before[0]
    text = (
        f"No administrator can log in afterwards. Run `penncloud user passwd {name}` on this machine, and if"
        f" needed `penncloud user disable --undo {name}` and `penncloud user admin {name}`."
    )
    return [Consequence("loss", "lockout", name, text)]
