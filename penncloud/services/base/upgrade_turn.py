"""The cluster-wide upgrade lock. Other upgrades, migrations and alerts wait while a machine holds it."""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.store.coordinator.cluster_records import PUBLIC, RecordReader, read_record
from penncloud.store.table import Unavailable

TURN_RECORD: Final = PUBLIC + "upgrade"


class Turn(msgspec.Struct, frozen=True):
    """The cluster-wide upgrade lock, which names the one machine that is being upgraded.

    If the upgrade command is killed, the lock expires at `until`.
    """

    machine: str = ""
    until: float = 0.0

    def machine_at(self, now: float) -> str:
        return self.machine if now < self.until else ""


def decode_turn(value: bytes) -> Turn:
    return msgspec.json.decode(value or b"{}", type=Turn)


async def read_turn(records: RecordReader) -> Turn:
    """Return the record of which machine is being upgraded. Raises Unavailable.

    It is empty in a cloud without records.
    """
    try:
        return decode_turn((await read_record(records, TURN_RECORD)).value)
    except Unavailable:
        raise
    except PennCloudError, msgspec.MsgspecError:
        return Turn()


async def machine_in_upgrade(records: RecordReader, now: float) -> str:
    """Return the machine that is known to be in an upgrade, or ""."""
    try:
        return (await read_turn(records)).machine_at(now)
    except Unavailable:
        return ""
