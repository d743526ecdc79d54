"""Creates the state diagram in docs/developing/raft.md from the behavior of the code.

Random histories of Raft nodes (`simulation.raft_simulation`) are run, and the causes of all changes of a role
are recorded. `python -m tests.store.raft.diagram` updates docs/developing/raft.md.
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from penncloud.store.raft.log import RaftLog
from penncloud.store.raft.messages import HardState, Membership, Message, Ready, Snapshot, Vote
from penncloud.store.raft.node import RaftNode
from tests.harness.simulation.raft_simulation import Focus, RaftSimulation

DOCUMENT: Final = Path(__file__).parents[3] / "docs" / "developing/raft.md"
BEGIN: Final = "<!-- made by python -m tests.store.raft.diagram -->"
END: Final = "<!-- end -->"
FOCUSES: Final[tuple[Focus, ...]] = ("", "short-terms", "membership")
# Enough histories to see all transitions.
SEEDS: Final = range(40)

# (role before, role after) -> causes.
Transitions = Mapping[tuple[str, str], frozenset[str]]


class _Watched(RaftNode):
    """Records all changes of its role."""

    seen: dict[tuple[str, str], set[str]] = {}
    cause = "it is the only voter"

    def __setattr__(self, name: str, value: Any) -> None:
        if name == "role" and hasattr(self, "role") and value != self.role:
            self.seen.setdefault((self.role, value), set()).add(type(self).cause)
        super().__setattr__(name, value)

    def tick(self) -> None:
        type(self).cause = (
            "no majority answered for an election time-out"
            if self.role == "leader"
            else "no leader heard of for an election time-out"
        )
        super().tick()

    def step(self, message: Message) -> None:
        type(self).cause = _cause(message, self)
        super().step(message)

    def advance(self, ready: Ready) -> None:
        type(self).cause = "its own removal is committed"
        super().advance(ready)

    def campaign(self) -> None:
        type(self).cause = "it is the only voter"
        super().campaign()


def _cause(message: Message, node: RaftNode) -> str:
    kind = type(message).__name__
    if isinstance(message, Vote) and message.granted:
        return "a majority would vote for it" if message.pre else "a majority votes for it"
    if message.term > node.term:
        return "a message of a newer term"
    if isinstance(message, Vote):
        return "refused by so many that no majority is left"
    if kind == "TimeoutNow":
        return "a leader hands over to it"
    if kind == "Appended":
        return "its own removal is committed"
    return "a leader's message"


def transitions() -> Transitions:
    """Return the transitions in all histories."""

    class Watched(_Watched):
        seen: dict[tuple[str, str], set[str]] = {}

    for focus in FOCUSES:
        for seed in SEEDS:
            size = 4 if focus == "membership" else 3 + 2 * (seed % 2)
            world = RaftSimulation(seed, size, focus=focus, node_type=Watched)
            for _ in range(2000):
                world.step()
    alone = Snapshot(0, 0, Membership(frozenset({"a"})), b"")
    Watched("a", RaftLog(alone), HardState(), random.Random(1)).campaign()
    return {edge: frozenset(causes) for edge, causes in Watched.seen.items()}


def diagram(found: Transitions) -> str:
    """Return a Mermaid state diagram."""
    lines = ["```mermaid", "stateDiagram-v2", '    state "pre-candidate" as precandidate']
    lines.append("    [*] --> follower: start")
    for (before, after), causes in sorted(found.items()):
        for cause in sorted(causes):
            lines.append(f"    {before.replace('-', '')} --> {after.replace('-', '')}: {cause}")
    return "\n".join([*lines, "```"])


def document() -> str:
    """Return docs/developing/raft.md with the current diagram."""
    text = DOCUMENT.read_text("utf-8")
    before, _, rest = text.partition(BEGIN)
    _, _, after = rest.partition(END)
    return f"{before}{BEGIN}\n{diagram(transitions())}\n{END}{after}"


if __name__ == "__main__":
    DOCUMENT.write_text(document(), "utf-8")
