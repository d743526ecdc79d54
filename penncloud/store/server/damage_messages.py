"""RPC messages about damaged data, see `store.damage`."""

from __future__ import annotations

import msgspec

from penncloud.store.damage import DamagedCell


class ListDamage(msgspec.Struct, tag="list-damage", frozen=True):
    """Call: return the server's `Damage`. It has the cells of the tablets of which the server is primary."""

    after: DamagedCell | None = None


class ReadValue(msgspec.Struct, tag="read-value", frozen=True):
    """Call: return the value that `cell` has lost at the caller, as `ValueCopy`."""

    cell: DamagedCell


class ValueCopy(msgspec.Struct, frozen=True):
    """`value` is None if the server has no intact copy."""

    value: bytes | None
