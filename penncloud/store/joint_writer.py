"""An optional ability of a `Table`: to write two rows atomically. `server.joint_writes` explains how."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence

from penncloud.store.table import MutationResult, SubOperation
from penncloud.store.wire.messages import Put

__all__ = ["JointWriter", "Put"]


class JointWriter(ABC):
    @abstractmethod
    def may_write_jointly(self, row: bytes) -> bool:
        """Return whether `write_jointly` is worth trying for the mutations of a row."""

    @abstractmethod
    async def write_jointly(
        self, new: Put, row: bytes, operations: Sequence[SubOperation]
    ) -> MutationResult | None:
        """Like `Table.mutate`, but also create the cell `new` if the mutation succeeds.

        Return None, and change nothing, if that is not possible now. After Unavailable, both or neither may
        have been written.
        """
