"""Summaries of an owner's shares and links, with which listings mark shared entries.

Links are stored by their tokens, so a listing needs all of them. A few cost less than asking for a stamp.
Many are kept, so that a client that goes through all folders reads them once.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Sized
from functools import partial
from typing import Any, Final, TypeVar

from penncloud.platform.cache import Cache
from penncloud.services.base.records import RowCache
from penncloud.services.base.rights import Read
from penncloud.services.files.tree.tree import Storage, Tree

MAX_SUMMARY_BYTES: Final = 8 * 1024 * 1024
FEW_SHARED: Final = 20
_OWNERS_BYTES: Final = 1024 * 1024

_S = TypeVar("_S", bound=Sized)


class ShareSummaries:
    """The summaries of a process. `storage` does not read ahead."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        self._kept: RowCache[Hashable, Any] = RowCache(
            "share_summaries", storage.table, MAX_SUMMARY_BYTES, storage.common.environment.now
        )
        self._with_many: Cache[str, bool] = Cache("owners_of_many_shares", _OWNERS_BYTES)

    def is_kept(self, owner: str) -> bool:
        return bool(self._with_many.get(owner))

    async def get(self, tree: Tree[Read], summarize: Callable[[Tree[Read]], Awaitable[_S]]) -> _S:
        """Return `summarize(tree)`, which has an item for each shared entry. Do not change it."""
        if self.is_kept(tree.user):
            direct: Tree[Read] = Tree(self._storage, tree.user)
            summary: _S = await self._kept.get((tree.user, summarize), partial(summarize, direct))
        elif len(summary := await summarize(tree)) > FEW_SHARED:
            self._with_many.put(tree.user, True)
        return summary
