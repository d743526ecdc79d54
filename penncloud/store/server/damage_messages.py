"""RPC messages about damaged data, see `store.damage`."""

from __future__ import annotations

import msgspec

from penncloud.store.damage import DamagedCell


class ListDamage(msgspec.Struct, tag="list-damage", frozen=True):
    """Call: return the server's `Damage`. It has the cells of the tablets of which the server is primary."""

    after: DamagedCell | None = None
