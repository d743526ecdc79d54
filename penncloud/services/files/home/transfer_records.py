"""The stored state of *transfers*: copies of folders, and moves between owners. See `transfer_runs`."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final, Literal, NamedTuple

from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import Identity, json_of, name_of, worded_json_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.home.places import Place
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.entries import FilesError, Item, Use
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.store.table import Conflict

TRANSFERRING: Final = JobKind(
    "files-transfers", "Completes large or interrupted copies of files, and moves between owners."
)


class Side(Stored, frozen=True, omit_defaults=True):
    """The source or the target of a transfer, and the share through which the user has reached it."""

    owner: str
    folder_id: str
    name: str
    shared: str = ""
    denied: tuple[Use, ...] = ()

    @staticmethod
    def of(place: Place[Read], item: Item) -> Side:
        return Side(place.tree.user, item.folder, item.name, place.shared, place.denied)


class Transfer(Stored, frozen=True, omit_defaults=True):
    """A copy or a move that has begun. It is stored in the row of the target's owner."""

    actor: Identity
    source: Side
    target: Side
    entry_id: str  # of the original
    is_move: bool
    stage_id: str  # see `staging`
    started: float  # Unix seconds
    handed_over: float  # when the job takes over from the request
    total_bytes: int
    entry_version: int | None = None  # that the original must have
    replaced_id: str = ""  # of the entry that has the name in the target, and may be replaced
    is_save: bool = False  # The content goes into an existing file.
    state: Literal["copying", "taking", "published", "failed", "ended"] = "copying"
    files: int = 0  # copied so far
    copied_bytes: int = 0
    has_copy: bool = False  # Once it has ended: whether the copy was published.
    problem: str = ""  # why it has failed, or what it has left out

    @property
    def is_running(self) -> bool:
        return self.state != "ended"

    @property
    def percent(self) -> int:
        if not self.is_running:
            return 100
        return min(99, 100 * self.copied_bytes // max(1, self.total_bytes))


class Taken(Stored, frozen=True):
    """Records that a move has deleted its original, so that it has to be completed."""

    trash_id: str
    has_all_versions: bool


TRANSFERS: Final = FILE_ROWS.columns(
    "transfer/ID", worded_json_of(Transfer), "a copy or move into these files, and its progress"
)
TAKEN: Final = FILE_ROWS.columns(
    "taken/STAGE", json_of(Taken), "a move to another owner has put its original into the trash"
)


class TransferKey(NamedTuple):
    """Finds a transfer. `text` is the key of its job."""

    actor: str
    owner: str
    id: str

    @staticmethod
    def parse(text: str) -> TransferKey:
        actor, _, rest = text.partition("/")
        owner, _, transfer_id = rest.partition("/")
        return TransferKey(actor, owner, transfer_id)

    @property
    def text(self) -> str:
        return "/".join(self)


class StillRunning(FilesError):
    """A transfer continues in the background. `is_new` is false if an earlier request started it."""

    def __init__(self, transfer: Transfer, *, is_new: bool = False) -> None:
        self.is_new = is_new
        name = transfer.source.name
        super().__init__(
            tr("“{name}” is being moved in the background", name=name)
            if transfer.is_move
            else tr("“{name}” is being copied in the background", name=name)
        )


async def transfers_of(trees: Trees, actor: str) -> AsyncIterator[tuple[TransferKey, Transfer]]:
    """Yield a user's running transfers, and those that have ended in the background lately."""
    async for text, _ in trees.storage.common.jobs.all(TRANSFERRING, f"{actor}/"):
        key = TransferKey.parse(text)
        tree = trees.tree(key.owner, actor)
        transfer = await tree.row.get(TRANSFERS[key.id])
        if transfer and transfer.actor == await tree.author():
            yield key, transfer


async def transfers_into(tree: Tree[Read]) -> AsyncIterator[TransferKey]:
    async for each in tree.row.scan(TRANSFERS):
        yield TransferKey(name_of(each.value.actor), tree.user, each.key)


async def forget_ended(tree: Tree[Edit], actor: str | None = None) -> None:
    """Delete the outcomes of the transfers into a tree, or only those of one user."""
    async for each in tree.row.scan(TRANSFERS):
        if not each.value.is_running and actor in (None, name_of(each.value.actor)):
            with suppress(Conflict):  # The same transfer has begun again.
                await tree.writable_row().mutate(each.replace(None))
