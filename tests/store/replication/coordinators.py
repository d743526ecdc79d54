"""A model of the coordinators that stores a tablet's configuration and changes it by compare-and-set.

It can be unreachable, its answers can be lost, and it can have old information about the replicas.
"""

from __future__ import annotations

from collections.abc import Collection

from attrs import define, evolve, field

from penncloud.store.coordinator.failover import choose_primary
from penncloud.store.replication.messages import Configuration, Tip

DEAD_AFTER_S = 0.5


@define(eq=False)
class Coordinators:
    """Configuration of the tablet, and what is known about its replicas."""

    config: Configuration
    takeovers: int = 0
    tips: dict[str, Tip] = field(factory=dict)
    heard_at: dict[str, float] = field(factory=dict)
    # Dead members when the primary was last replaced.
    dead: list[str] = field(factory=list)

    def pong(self, host: str, tip: Tip, now: float) -> None:
        self.tips[host] = tip
        self.heard_at[host] = now

    def propose(self, new: Configuration) -> None:
        """Accept a configuration if its epoch follows the current one."""
        if not self.is_next(new):
            return
        if new.primary != self.config.primary:
            tip = self.tips.get(new.primary)
            if tip is None or not tip.eligible:
                return
            new = evolve(new, incarnation=tip.incarnation)
            self.takeovers += 1
        self.config = new

    def is_next(self, new: Configuration) -> bool:
        return new.epoch == self.config.epoch + 1

    def candidates(self, live: Collection[str]) -> tuple[str, ...]:
        """Return the replicas that may become primary."""
        return self.config.members

    def check_primary(self, now: float) -> None:
        """Replace a primary that is dead, has restarted, or cannot continue."""
        live = {
            host: self.tips[host] for host, at in self.heard_at.items() if now - at <= DEAD_AFTER_S
        }
        config = self.config
        tip = live.get(config.primary)
        if (
            tip is not None
            and tip.incarnation == config.incarnation
            and tip.declined < config.epoch
            and tip.eligible
        ):
            return
        self.dead = [member for member in config.members if member not in live]
        usable = {
            host: (tip.entry_epoch, tip.version) for host, tip in live.items() if tip.eligible
        }
        primary = choose_primary(self.candidates(live), usable)
        if primary is not None:
            self.takeovers += 1
            self.config = Configuration(
                config.tablet,
                config.epoch + 1,
                primary,
                config.members,
                live[primary].incarnation,
            )
