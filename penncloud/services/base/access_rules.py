"""Rules with which a restore keeps the access closed that was revoked after the backup.

A feature declares an `AccessRule` for each of its columns that gives access. Before a restore, the rule gets
each cell that differs between the backup and the running cloud, and returns the value to restore. That value
gives no access that one of the two denies, because the later changes may be an intruder's.
See docs/decisions/restores.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any, TypeVar

import msgspec
from attrs import define, field, frozen

from penncloud.services.base.consequences import Consequence
from penncloud.services.base.records import RowKind
from penncloud.services.base.strictness import stricter, strictness_of
from penncloud.store.table import PutCell, Table

S = TypeVar("S", bound=msgspec.Struct)
# Returns the name that an owner's item with this id has in the backup, or "".
ItemNamer = Callable[["Comparison", str, str], Awaitable[str]]


@frozen
class Choices:
    """The administrator's exceptions.

    reopened: what returns as it is in the backup, each as `KIND` or `KIND:NAME`. The kind can be `all`.
        The name `OWNER` also selects each `OWNER/ITEM`.
    trusts_new_secrets: passwords and second factors that were set after the backup stay valid.
    is_private: the original and the restored cloud are private, so only known revocations count.
    configures_no_sign_up: `sign_up` in the running cloud's [http] section is "closed".
    """

    reopened: Collection[str] = ()
    trusts_new_secrets: bool = False
    is_private: bool = False
    configures_no_sign_up: bool = False

    def reopening(self, kind: str, name: str) -> set[str]:
        """Return the items of `reopened` that select a revocation."""
        names = name, name.partition("/")[0]
        named = (f"{first}:{second}" for first in ("all", kind) for second in names)
        return {"all", kind, *named}.intersection(self.reopened)


class Reopenable(Consequence, frozen=True):
    """Access that stays closed, and that `--reopen KIND:SUBJECT` gives back."""

    @classmethod
    def of(cls, kind: str, name: str, text: str) -> Reopenable:
        """Return the loss, with the argument for `--reopen` after `text`."""
        return cls("loss", kind, name, f"{text} [{kind}:{name}]")


@define
class Comparison:
    """The backup (`saved`) and the running cloud (`present`), and what the rules have found.

    Both tables have only the columns for which a feature declares an `AccessRule`.

    read_saved: returns any cell of the backup by row and column, or None if it is not found.
    namers: by feature, what finds the names of its shared items.
    mentioned: the keys of the accounts that the consequences name. The methods take them as `users`, which
        can also have groups and addresses. The owner of the cell's row is added without that.
    """

    saved: Table
    present: Table
    now: float
    choices: Choices
    read_saved: Callable[[bytes, bytes], bytes | None]
    namers: Mapping[str, ItemNamer]
    consequences: list[Consequence] = field(factory=list)
    used_choices: set[str] = field(factory=set)
    mentioned: set[str] = field(factory=set)

    def report(self, consequence: Consequence, *users: str) -> None:
        self.consequences.append(consequence)
        self.mentioned.update(users)

    def keeps_closed(self, kind: str, name: str, text: str, *users: str) -> bool:
        """Report a revocation, and return False if the administrator undoes it with `--reopen KIND:NAME`.

        `text` is an English sentence for the command's output and the audit log.
        """
        if chosen := self.choices.reopening(kind, name):
            self.used_choices |= chosen
            text = f"Access returns as in the backup: {kind}:{name}"
            named = (each for each in users if each == name.partition("/")[0])
            self.report(Consequence("change", "reopened", name, text), *named)
            return False
        self.report(Reopenable.of(kind, name, text), *users)
        return True

    def restrict(
        self,
        saved: S,
        present: S,
        kind: str,
        name: str,
        texts: Mapping[str, str],
        *users: str,
        **kinds: str,
    ) -> S:
        """Return the `stricter` record, and report each of its changed fields with its entry in `texts`.

        `kinds` has the fields that `--reopen` selects by another kind.
        """
        for each in strictness_of(type(saved)):
            limited = stricter(saved, present, each)
            text = texts.get(each, f"{name} keeps its present value of `{each}`.")
            if limited != saved and self.keeps_closed(kinds.get(each, kind), name, text, *users):
                saved = limited
        return saved

    def cannot_tell(self, kind: str, name: str, text: str) -> None:
        """Report a difference that the administrator has to check, because it may reopen access."""
        self.report(Consequence("unknown", kind, name, text))


@define
class Difference[V]:
    """A cell that differs between the backup (`saved`) and the running cloud (`present`).

    `present` is None if the cell is gone. `saved` is None only for a rule that `sees_new`.

    owner: the variable part of the row's name. key: that of the column's name.
    counts: what the rule adds to counters in the same row, by their columns.
    new_cells: what the rule writes to other columns of the same row, which the backup lacks.
    """

    comparison: Comparison
    owner: str
    key: str
    saved: V
    present: V | None
    counts: Counter[str] = field(factory=Counter)
    new_cells: list[PutCell] = field(factory=list)

    def choose(self, closed: V | None, kind: str, name: str, text: str, *users: str) -> V | None:
        """Return the `closed` value and record why, unless it is the saved one or is to be reopened."""
        if closed == self.saved or not self.comparison.keeps_closed(kind, name, text, *users):
            return self.saved
        return closed


@frozen
class AccessRule:
    """The rule for restoring the columns that are declared with `pattern` in `rows`.

    carry: returns the value to restore, or None for no cell. Without it, other rules only read the column.
    sees_new: `carry` also gets the cells that the backup lacks.
    is_log: the cells are a log, which is also kept if the backup has none of the cloud's accounts.
    name_item: finds the names of the feature's shared items, for the list of revocations.
    """

    rows: RowKind
    pattern: str
    carry: Callable[[Difference[Any]], Awaitable[Any]] | None = None
    sees_new: bool = False
    is_log: bool = False
    name_item: ItemNamer | None = None


async def keep_present[V](cell: Difference[V]) -> V | None:
    """Keep the running cloud's value of a cell that cannot give access."""
    return cell.saved if cell.present is None else cell.present


def replaced_key(rows: RowKind, pattern: str, label: str) -> AccessRule:
    """Return the rule for a key that the cloud generates. The old one may have been stolen."""

    async def carry(cell: Difference[Any]) -> Any:
        name = cell.owner or rows.pattern
        return cell.choose(cell.present, "key", name, f"The backup's {label} stays replaced.")

    return AccessRule(rows, pattern, carry)
