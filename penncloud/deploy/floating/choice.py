"""Decides which machines are eligible for the floating address. VRRP elects the holder among them."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from penncloud.services.cluster.floating_address import MachineReport

# The reports of the other running machines, by name.
Others = Mapping[str, MachineReport]


def may_hold(own: MachineReport, others: Others) -> bool:
    """Return whether no machine is fitter. If mail fails everywhere, the pages must stay reachable."""
    return not own.is_deaf and not any(
        each.fitness > own.fitness for each in others.values() if not each.defect
    )


def with_rivals(name: str, own: MachineReport, others: Others, *, hears: bool) -> MachineReport:
    """Settle through the records who keeps the address, if VRRP does not pass between two holders.

    The report of a holder that has just died is still there. So a rival counts only when it names this
    machine as its own rival. The one with the later name then stands back until it `hears` VRRP again.
    """
    holders = sorted(other for other, each in others.items() if each.holds)
    has_lost = own.holds and any(each < name and name in others[each].rivals for each in holders)
    is_deaf = has_lost or (own.is_deaf and bool(holders) and not hears)
    return replace(own, rivals=holders if own.holds else [], is_deaf=is_deaf)
