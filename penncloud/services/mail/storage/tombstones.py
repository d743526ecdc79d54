"""Tombstones, which prevent references to messages whose bodies are being deleted.

The body of a message and the references to it are in different rows. Before the garbage collector deletes a
body because its writer seems to have crashed, it puts a tombstone `given-up/MESSAGE` into each row that the
message was written for, and then checks whether the row refers to the message. A mutation that adds a
reference requires that there is no tombstone. So either the collector finds the reference and keeps the body,
or the reference is not added and the sender is asked to send the message again. This does not depend on
clocks.
"""

from __future__ import annotations

from typing import ClassVar, Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.records import MARK, Layout, Row

# Tombstones are kept until this time after the message was created. No writer is slower.
KEEP_S: Final = 30 * 86_400.0

TOMBSTONE_CELLS: Final = Layout()
TOMBSTONES: Final = TOMBSTONE_CELLS.columns(
    "given-up/ID", MARK, "a tombstone: this message can no longer be added"
)


class MessageExpired(PennCloudError):
    """Writing the message took so long that its body was deleted. It has to be sent again."""

    retryable: ClassVar[bool] = True

    def __init__(self) -> None:
        super().__init__(tr("writing the message took too long; please send it again"))


async def delete_old_tombstones(row: Row, now: float) -> None:
    """Delete the tombstones of a row that are older than `KEEP_S`. `now` is in Unix seconds."""
    # The ids of messages begin with the time of their creation, see `Bodies`.
    await row.delete_all(TOMBSTONES.before(f"{max(0, int((now - KEEP_S) * 1000)):011x}"))
