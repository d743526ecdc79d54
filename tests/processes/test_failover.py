from __future__ import annotations

import shutil
import tempfile
from pathlib import Path
from typing import Any, Final

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.disks.real_disk import RealDisk
from penncloud.store.lsm import tool
from penncloud.store.placement.tablets import row_hash
from tests.processes.cluster import DEFAULT_HEARTBEATS, RunningCluster
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

OLD_PASSWORD: Final = "correct horse battery"
NEW_PASSWORD: Final = "staple and a new horse"
SERVERS: Final = ("storage-1", "storage-2", "storage-3")


@second_tier
class FailoverTests(SynchronousTestCase):
    def setUp(self) -> None:
        root = Path(tempfile.mkdtemp(prefix="penncloud-failover-"))
        self.addCleanup(shutil.rmtree, root, ignore_errors=True)
        self.cluster = RunningCluster(str(root / "data"), DEFAULT_HEARTBEATS)
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()

    def user(self, frontend: int) -> User:
        return User(f"http://localhost:{self.cluster.document.http[frontend].port}", "anna")

    def tablet(self, row: bytes) -> dict[str, Any]:
        position = row_hash(row)
        tablets = self.cluster.status["tablets"]
        [tablet] = [one for one in tablets if one["range"][0] <= position < one["range"][1]]
        return dict(tablet)

    def tablet_states(self) -> set[tuple[str, int]]:
        """Return the different states and numbers of copies."""
        return {(one["state"], len(one["members"])) for one in self.cluster.status["tablets"]}

    def wait_until_replicated(self) -> None:
        def is_replicated() -> bool:
            lags = [lag for one in self.cluster.status["tablets"] for lag in one["lag"].values()]
            return self.tablet_states() == {("ok", 3)} and not any(lags)

        wait_until(
            is_replicated, lambda: f"not replicated: {self.cluster.status}", PATIENCE_S, look_s=0.2
        )

    def test_storage_servers_stop_and_return(self) -> None:
        """Everything works with three, two and one storage servers. After recovery all have the same data."""
        anna = self.user(0)
        anna.sign_up(OLD_PASSWORD)
        anna.upload("letter", b"three servers" * 5000)
        anna.post_chat("three servers", "message-three")
        self.wait_until_replicated()

        account, chat = b"user/anna", b"chat/main"
        first = self.tablet(account)["primary"]
        self.cluster.penncloud("node", "stop", first)
        anna.change_password(OLD_PASSWORD, NEW_PASSWORD)

        wait_until(
            lambda: self.tablet(chat)["primary"] not in ("", first), "no new primary", PATIENCE_S
        )
        second = self.tablet(chat)["primary"]
        self.cluster.penncloud("node", "stop", second)
        anna.post_chat("one server", "message-one")
        wait_until(
            lambda: self.tablet_states() == {("degraded", 1)},
            lambda: f"not degraded: {self.cluster.status}",
            PATIENCE_S,
        )
        [last] = {*SERVERS} - {first, second}
        self.assertEqual(self.tablet(chat)["primary"], last)

        anna = self.user(1)
        anna.log_in(NEW_PASSWORD)
        self.assertEqual(anna.chat_messages(), ["three servers", "one server"])
        self.assertEqual(anna.download("letter"), b"three servers" * 5000)

        for server in (first, second):
            self.cluster.penncloud("node", "start", server)
        self.wait_until_replicated()
        anna.post_chat("three servers again", "message-again")
        self.wait_until_replicated()
        self.cluster.stop()
        contents = [self.stored_cells(server) for server in SERVERS]
        self.assertTrue(any(b"one server" in value for *_, value in contents[0]))
        self.assertEqual(contents[0], contents[1])
        self.assertEqual(contents[0], contents[2])

    def stored_cells(self, server: str) -> list[tuple[int, bytes, bytes, int, bytes]]:
        """Read all cells from the data directory of a stopped server."""
        disk = RealDisk(str(self.cluster.layout.data(server)), None)
        return sorted(
            (tablet, cell.row, cell.col, cell.version, bytes(cell.value))
            for tablet, cell in tool.dump(disk)
        )
