from __future__ import annotations

import os
import signal
import socket
from collections.abc import Callable
from itertools import chain
from pathlib import Path
from urllib.request import urlopen

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.agents.processes import FORK_SERVER_MODULE, find_orphans
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_base_port, free_ports
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until


@second_tier
class UpTests(SynchronousTestCase):
    def create_cluster(self, *options: str) -> RunningCluster:
        cluster = RunningCluster(self.mktemp(), options)
        self.addCleanup(cluster.kill_all)
        return cluster

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        wait_until(condition, f"not true: {what}", PATIENCE_S)

    def test_lifecycle(self) -> None:
        """A default cluster is started, used, damaged, restarted and stopped."""
        cluster = self.create_cluster()
        cluster.start()
        self.check_login_page(cluster)
        self.check_status(cluster)
        self.check_exit_codes(cluster)
        self.check_second_start(cluster)
        self.check_killed_server(cluster)
        self.check_stopped_server(cluster)
        self.check_killed_fork_server(cluster)
        self.check_killed_agent(cluster)
        cluster.start()
        value = cluster.penncloud("kv", "get", "row", "col").stdout
        self.assertEqual(value, bytes(range(256)))
        cluster.stop()
        self.assertEqual(find_orphans(cluster.layout), [])
        self.assertIn(b"Not running", cluster.penncloud("down").stdout)

    def check_login_page(self, cluster: RunningCluster) -> None:
        """The load balancer serves the login page, without a redirect to a frontend."""
        with urlopen(cluster.url, timeout=PATIENCE_S) as answer:
            self.assertIn(b"<form", answer.read())
            self.assertEqual(answer.url, f"{cluster.url}login")

    def check_status(self, cluster: RunningCluster) -> None:
        """All servers are live, with the process ids in cluster.json, and all tablets are ok."""
        self.wait_until("the cluster is healthy", lambda: self.is_healthy(cluster))
        status = cluster.status
        entries = {entry.id: entry for entry in cluster.document.servers}
        for node in status["nodes"]:
            if node["role"] != "agent":
                entry = entries.pop(node["id"])
                self.assertEqual((node["port"], node["pid"]), (entry.port, entry.pid))
        self.assertEqual(entries, {})
        self.wait_until(
            "several servers are primaries",
            lambda: len({t["primary"] for t in cluster.status["tablets"]}) > 1,
        )

    def is_healthy(self, cluster: RunningCluster) -> bool:
        status = cluster.status
        states = {node["state"] for node in status["nodes"]}
        return states == {"live"} and {t["state"] for t in status["tablets"]} == {"ok"}

    def check_exit_codes(self, cluster: RunningCluster) -> None:
        """Commands have the documented exit codes."""
        value = bytes(range(256))
        cluster.penncloud("kv", "put", "row", "col", stdin=value)
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, value)
        cluster.penncloud("kv", "get", "row", "none", expect=1)
        cluster.penncloud("kv", "cput", "row", "col", "wrong", "new", expect=1)
        cluster.penncloud("kv", "get", "row", expect=2)
        wrong = f"--coordinators=127.0.0.1:{free_ports(1)}"
        cluster.command(["kv", "get", "r", "c", wrong, "--timeout=1"], expect=3)
        cluster.penncloud("user", "add", "ann", stdin=b"correct horse battery\n")
        cluster.penncloud("user", "add", "ann", stdin=b"correct horse battery\n", expect=1)
        self.assertIn(b"ann\t", cluster.penncloud("user", "list").stdout)
        cluster.penncloud("user", "reset-two-factor", "ann")
        cluster.penncloud("user", "reset-two-factor", "nobody", expect=1)
        cluster.penncloud("lb", "disable", "http-1")
        self.assertIn(b"disabled", cluster.penncloud("lb", "list").stdout)
        cluster.penncloud("lb", "enable", "http-1")

    def check_second_start(self, cluster: RunningCluster) -> None:
        """A second start fails with the process id of the running agent."""
        before = cluster.document
        result = cluster.penncloud("up", "--detach", expect=None)
        self.assertNotEqual(result.returncode, 0)
        text = (result.stdout + result.stderr).decode()
        self.assertIn(f"agent pid {before.agent.pid}", text)
        self.assertEqual(cluster.document, before)

    def check_killed_server(self, cluster: RunningCluster) -> None:
        """The agent restarts a killed server, and updates cluster.json."""
        old = cluster.pid("storage-1")
        cluster.kill("storage-1")
        self.wait_until("storage-1 is restarted", lambda: cluster.pid("storage-1") != old)
        self.wait_until("storage-1 is live", lambda: cluster.state("storage-1") == "live")

    def check_stopped_server(self, cluster: RunningCluster) -> None:
        """The agent does not restart a server that was stopped with `penncloud node stop`."""
        cluster.penncloud("node", "stop", "http-2")
        self.assertRaises(ProcessLookupError, os.kill, cluster.pid("http-2"), 0)
        self.wait_until("http-2 is not live", lambda: cluster.state("http-2") != "live")
        cluster.penncloud("node", "start", "http-2")
        self.wait_until("http-2 is live", lambda: cluster.state("http-2") == "live")
        cluster.penncloud("node", "stop", "nobody-1", expect=1)

    def check_killed_fork_server(self, cluster: RunningCluster) -> None:
        """Servers survive the death of the process from which they were forked, and can be restarted."""
        agent = cluster.document.agent.pid
        [fork_server] = self.fork_servers(agent)
        for server in cluster.document.servers:
            # Memory that it has not changed since the fork.
            self.assertGreater(self.memory_mb(server.pid, "Shared_Dirty"), 10, server.id)
        before = {server.id: server.pid for server in cluster.document.servers}
        os.kill(fork_server, signal.SIGKILL)
        cluster.kill("lb-1")
        self.wait_until("lb-1 is restarted", lambda: cluster.pid("lb-1") != before["lb-1"])
        self.wait_until("lb-1 is live", lambda: cluster.state("lb-1") == "live")
        after = {server.id: server.pid for server in cluster.document.servers}
        self.assertEqual({**after, "lb-1": None}, {**before, "lb-1": None})
        self.wait_until("there is a new one", lambda: len(self.fork_servers(agent)) == 1)

    def fork_servers(self, agent: int | None) -> list[int]:
        """Return the pids of the agent's fork servers."""
        children = Path(f"/proc/{agent}/task/{agent}/children").read_text("ascii").split()
        name = FORK_SERVER_MODULE.encode()
        return [int(pid) for pid in children if name in Path(f"/proc/{pid}/cmdline").read_bytes()]

    def memory_mb(self, pid: int | None, kind: str) -> float:
        """Return a value of proc_pid_smaps(5)."""
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text("ascii").splitlines()
        [line] = [line for line in lines if line.startswith(f"{kind}:")]
        return int(line.split()[1]) / 1024

    def check_killed_agent(self, cluster: RunningCluster) -> None:
        """If the agent is killed, the servers end."""
        agent = cluster.document.agent.pid
        assert agent is not None
        os.kill(agent, signal.SIGKILL)
        self.wait_until("all servers have ended", lambda: not find_orphans(cluster.layout))

    def test_five_servers(self) -> None:
        """All of five storage servers have tablets. Two of five coordinators can fail."""
        cluster = self.create_cluster("--storage=5", "--coordinators=5", "--http=1")
        cluster.start()
        servers = {f"storage-{number}" for number in range(1, 6)}

        def is_balanced() -> bool:
            status = cluster.status
            members = [tablet["members"] for tablet in status["tablets"]]
            live = {node["id"] for node in status["nodes"] if node["state"] == "live"}
            has_three_copies = {len(some) for some in members} == {3}
            return servers <= live and has_three_copies and {*chain(*members)} == servers

        # Tablets may have been created before all servers had registered.
        self.wait_until("the tablets are balanced", is_balanced)
        cluster.penncloud("kv", "put", "row", "col", stdin=b"before")
        for stopped in ("coordinator-1", "coordinator-2"):
            cluster.penncloud("node", "stop", stopped)
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, b"before")
        cluster.penncloud("kv", "put", "row", "col", stdin=b"after")
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, b"after")
        # Requires a majority of the coordinators.
        cluster.penncloud("lb", "disable", "http-1")
        self.assertIn(b"disabled", cluster.penncloud("lb", "list").stdout)

    def test_port_in_use(self) -> None:
        """If a port is in use, no servers are started."""
        cluster = self.create_cluster()
        first = free_base_port()
        with socket.create_server(("127.0.0.1", first)):
            up = ["up", "--detach", f"--data={cluster.layout.root}", f"--base-port={first}"]
            result = cluster.command(up, expect=None)
        text = (result.stdout + result.stderr).decode()
        self.assertNotEqual(result.returncode, 0)
        self.assertIn(str(first), text)
        self.assertIn("--base-port", text)
        self.assertNotIn("Traceback", text)
        self.assertEqual(find_orphans(cluster.layout), [])

    def test_server_does_not_start(self) -> None:
        """`up` fails with the server's error message, and stops all servers."""
        cluster = self.create_cluster()
        cluster.layout.create()
        # A file instead of the data directory.
        (cluster.layout.root / "storage-2").write_bytes(b"")
        first = free_base_port()
        ports = [f"--base-port={first}", f"--smtp-port={first + 9}"]
        up = ["up", "--detach", f"--data={cluster.layout.root}", *ports]
        # With a prefix, the command is a new program instead of a fork.
        result = cluster.command(up, expect=1, timeout_s=PATIENCE_S * 2, prefix=["env"])
        text = (result.stdout + result.stderr).decode()
        self.assertIn("storage-2 does not start", text)
        self.assertIn("not writable", text)
        self.assertNotIn("Traceback", text)
        self.assertEqual(find_orphans(cluster.layout), [])
