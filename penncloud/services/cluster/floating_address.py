"""The records of the floating address: what the administrator has set, and what each machine reports."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec
from attrs import frozen

from penncloud.store.coordinator.records import PUBLIC, RecordReader

_PREFIX: Final = PUBLIC + "floating/"
ADDRESS_RECORD: Final = _PREFIX + "address"
# The name of the machine follows.
REPORT_RECORD: Final = _PREFIX + "reports/"


class FloatingAddress(msgspec.Struct, frozen=True):
    address: str
    prefix_length: int

    def __str__(self) -> str:
        return f"{self.address}/{self.prefix_length}"


class MachineReport(msgspec.Struct, frozen=True):
    """What an agent has last said about `address`. It counts only while the agent lives.

    own_address: the machine's address in the same network.
    defect: why keepalived does not run there, with the remedy.
    problem: why the machine cannot serve, or is going away.
    is_deaf: it had the address together with another machine, so VRRP does not pass between them.
    """

    address: str
    own_address: str = ""
    holds: bool = False
    defect: str = ""
    problem: str = ""
    is_deaf: bool = False

    @property
    def is_ready(self) -> bool:
        return not self.defect and not self.problem


@frozen
class Floating:
    """The floating address, and the reports about it by machine."""

    setting: FloatingAddress
    reports: Mapping[str, MachineReport]


async def read_floating(records: RecordReader) -> Floating | None:
    """Return None if the cloud has no floating address. Raises CallFailed, Unavailable."""
    found = await records.read_records(_PREFIX)
    if ADDRESS_RECORD not in found:
        return None
    setting = msgspec.json.decode(found[ADDRESS_RECORD].value, type=FloatingAddress)
    reports = {
        name.removeprefix(REPORT_RECORD): msgspec.json.decode(record.value, type=MachineReport)
        for name, record in found.items()
        if name.startswith(REPORT_RECORD)
    }
    current = {name: each for name, each in reports.items() if each.address == str(setting)}
    return Floating(setting, current)
