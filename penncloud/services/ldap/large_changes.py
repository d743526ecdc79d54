"""Decides which removals of an LDAP sync are so large that they wait for confirmation. No I/O."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from penncloud.platform.i18n import tr, trn

# A removal is large if it affects more than `FEW` people and a quarter of all, or more than `MANY`.
FEW: Final = 5
MANY: Final = 50

# A user or group, and what it loses: a member, an address, or "" for the account itself.
Removal = tuple[str, str]


class LargeChanges:
    """Selects the removals that need confirmation. Each method filters the removals of one kind.

    Removals that began to wait in an `earlier` run are judged apart from new ones. So a single departure
    takes effect while a large change waits.
    """

    def __init__(self, earlier: frozenset[str], *, are_confirmed: bool) -> None:
        self.waiting: set[str] = set()  # digests of the removals, for the next run's `earlier`
        self.texts: list[str] = []
        self.is_severe = False
        self._earlier = earlier
        self._are_confirmed = are_confirmed

    def missing_people(self, names: set[str], enabled: int) -> set[str]:
        held = self._select_people("missing", names, enabled / 4)
        if held:
            self.is_severe |= len(held) > enabled / 2
            self.texts.append(
                trn(
                    "{count} person is missing in the directory, and is still enabled here",
                    "{count} people are missing in the directory, and are still enabled here",
                    len(held),
                )
            )
        return held

    def disabled_people(self, names: set[str], enabled: int) -> set[str]:
        """Select among people whom the directory has disabled. That is rarely a fault, so more may pass."""
        held = self._select_people("disabled", names, enabled / 2)
        if held:
            self.texts.append(
                trn(
                    "{count} person is disabled in the directory, and is still enabled here",
                    "{count} people are disabled in the directory, and are still enabled here",
                    len(held),
                )
            )
        return held

    def members(
        self, removals: set[Removal], sizes: Mapping[str, int], *, has_groups: bool
    ) -> set[Removal]:
        """Select among members. `sizes` has the number of the directory's people in each group."""
        if removals and not has_groups and not self._are_confirmed:
            self.is_severe = True
            self.texts.append(tr("the directory answers with no group, so all members stay"))
            return removals

        def large_part(some: set[Removal]) -> set[Removal]:
            counts = Counter(group for group, _ in some)
            shrunk = {x for x, count in counts.items() if count > min(sizes[x] / 2, MANY)}
            part = {(group, user) for group, user in some if group in shrunk}
            people = len({user for _, user in part})
            empties_one = any(counts[each] == sizes[each] for each in shrunk)
            return part if people > FEW or (people > 1 and empties_one) else set()

        held = self._select("member", removals, large_part)
        if held:
            self.texts.append(
                trn(
                    "{count} group has lost many members in the directory, and still has them here",
                    "{count} groups have lost many members in the directory, and still have them here",
                    len({group for group, _ in held}),
                )
            )
        return held

    def addresses(self, removals: set[Removal], total: int) -> set[Removal]:
        def large_part(some: set[Removal]) -> set[Removal]:
            owners = len({owner for owner, _ in some})
            is_many = owners > FEW and len(some) > min(total / 4, MANY)
            is_all = owners > 1 and len(some) == total
            return some if is_many or is_all else set()

        held = self._select("address", removals, large_part)
        if held:
            self.texts.append(
                trn(
                    "{count} address is missing in the directory, and still works here",
                    "{count} addresses are missing in the directory, and still work here",
                    len(held),
                )
            )
        return held

    def _select_people(self, kind: str, names: set[str], allowed: float) -> set[str]:
        limit = max(FEW, min(allowed, MANY))
        removals = {(name, "") for name in names}
        held = self._select(kind, removals, lambda some: some if len(some) > limit else set())
        return {name for name, _ in held}

    def _select(
        self, kind: str, removals: set[Removal], large_part: Callable[[set[Removal]], set[Removal]]
    ) -> set[Removal]:
        if self._are_confirmed:
            return set()
        earlier = large_part({each for each in removals if _digest(kind, each) in self._earlier})
        held = earlier | large_part(removals - earlier)
        self.waiting.update(_digest(kind, each) for each in held)
        return held


def _digest(kind: str, removal: Removal) -> str:
    return hashlib.sha256(repr((kind, removal)).encode()).hexdigest()[:12]
