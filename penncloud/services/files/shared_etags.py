"""The ETags of shared files and folders, which sync clients ask for with each poll of their root.

Finding one takes several reads. But none of them changes unless the counter of its owner's root does, see
`folder_sizes`. So one read tells whether all that are remembered of an owner are still right.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final

from penncloud.services.base.concurrency import gather
from penncloud.services.files.tree import Tree

MAX_REMEMBERED: Final = 20_000


class SharedEtags:
    """The ETags that this process has read. It knows nothing about rights."""

    def __init__(self) -> None:
        # By owner and id: the version of the root's counter, and the ETag. The least recently used first.
        self._known: OrderedDict[tuple[str, str], tuple[int, str]] = OrderedDict()

    async def read(
        self, tree: Tree, entry_ids: Sequence[str], find: Callable[[str], Coroutine[Any, Any, str]]
    ) -> dict[str, str]:
        """Return the ETags of entries by their ids. `find` reads one that is not known."""
        # Before the entries, so that a change in between makes them outdated.
        version = (await tree.root()).tree_version
        etags: dict[str, str] = {}
        for entry_id in entry_ids:
            known = self._known.get((tree.user, entry_id))
            if known is not None and known[0] == version:
                etags[entry_id] = known[1]
        unknown = [each for each in entry_ids if each not in etags]
        etags.update(zip(unknown, await gather(map(find, unknown)), strict=True))
        # A tree without a counter has no version to compare.
        if version:
            for entry_id, etag in etags.items():
                self._known[tree.user, entry_id] = version, etag
                self._known.move_to_end((tree.user, entry_id))
            while len(self._known) > MAX_REMEMBERED:
                self._known.popitem(last=False)
        return etags
