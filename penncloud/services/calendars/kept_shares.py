"""The copies of a deleted calendar's shares, which are stored in its trash entry."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from penncloud.platform.stored import Stored, decode_json
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.records import Identity
from penncloud.services.collections.trash import READS_AT_ONCE, Trashed
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.restored_access import credentials_stamp

MAX_KEPT_SHARES: Final = 200
_NOTE: Final = "shares"  # a key of `Label.notes`: `KeptShares` as JSON


class KeptShare(Stored, frozen=True):
    grantee: Identity
    grant: Grant

    @property
    def key(self) -> str:
        """Its `FormerAccess.key`."""
        return f"share:{self.grant.grantee}"


class KeptShares(Stored, frozen=True, omit_defaults=True):
    stamp: str  # see `credentials_stamp`
    shares: tuple[KeptShare, ...] = ()
    is_complete: bool = True


async def share_notes(common: Common, user: str, grants: Sequence[Grant]) -> dict[str, str]:
    """Return the `Label.notes` that keep the grants of a calendar that `user` is deleting."""
    # An interrupted change can leave two grants for one name. The later one is the one that was meant.
    latest = {each.grantee: each for each in sorted(grants, key=lambda each: each.created)}
    names = sorted(latest)[:MAX_KEPT_SHARES]
    reads = (find_identity(common.table, each) for each in names)
    identities = await gather_limited(READS_AT_ONCE, reads)
    kept = KeptShares(
        await credentials_stamp(common.table, user),
        tuple(KeptShare(x, latest[name]) for name, x in zip(names, identities, strict=True)),
        is_complete=len(names) == len(latest),
    )
    return notes_of(kept)


def notes_of(kept: KeptShares) -> dict[str, str]:
    return {_NOTE: msgspec.json.encode(kept).decode()}


def kept_shares(trashed: Trashed) -> KeptShares | None:
    """Return the shares of a deleted calendar, or None if it had neither shares nor a link to keep."""
    text = trashed.label.notes.get(_NOTE)
    return decode_json(text, KeptShares) if text else None
