"""Tests that docs/developing/raft.md agrees with the code."""

from __future__ import annotations

from pathlib import Path
from typing import get_args

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Coordinator
from penncloud.store.coordinator.messages import CoordinatorRole, Phase
from penncloud.store.raft.messages import Message
from penncloud.store.raft.node import Options, Role
from tests.store.raft.diagram import document
from tests.tiers import second_tier

TEXT = (Path(__file__).parents[3] / "docs" / "developing/raft.md").read_text("utf-8")


class DocumentationTests(SynchronousTestCase):
    def test_states(self) -> None:
        """All roles of a node and all phases of the bootstrap are described."""
        for name in (*get_args(Role), *(phase.name.lower() for phase in Phase)):
            self.assertIn(name, TEXT)
        self.assertIn("learner", {*get_args(CoordinatorRole)})

    @second_tier
    def test_diagram(self) -> None:
        """The state diagram is current. `python -m tests.store.raft.diagram` updates it."""
        self.assertEqual(document(), TEXT)

    def test_messages(self) -> None:
        for kind in get_args(Message):
            self.assertIn(f"`{kind.__name__}`", TEXT)

    def test_times(self) -> None:
        """Times are the defaults of the configuration."""
        role = Coordinator()
        self.assertIn(f"`raft_heartbeat_ms` ({role.raft_heartbeat_ms})", TEXT)
        self.assertIn(f"`election_timeout_ms` ({role.election_timeout_ms},", TEXT)

    def test_sizes(self) -> None:
        """Sizes are the defaults of the configuration."""
        self.assertIn(f"`raft_log_bytes` ({Coordinator().raft_log_bytes >> 20} MiB)", TEXT)
        self.assertIn(f"pieces of {Options().max_message_bytes >> 10} KiB", TEXT)
