from __future__ import annotations

import http.client
import socket
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.tree.entries import ROOT
from tests.processes.cluster import RunningCluster
from tests.processes.user import RequestFailed, User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

KILLS = 2


def retry(action: Callable[[], object]) -> None:
    """Repeat an action until it succeeds, as our pages do."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            action()
        except RequestFailed:
            if time.monotonic() >= deadline:
                raise
            time.sleep(0.1)
        else:
            return


@second_tier
class ProxyTests(SynchronousTestCase):
    """Two load balancers that forward requests to two frontends with workers."""

    def test_proxy(self) -> None:
        self.cluster = RunningCluster(
            self.mktemp(),
            [
                *("--coordinators=1", "--storage=1", "--http=2", "--lb=2"),
                *("--set=http.workers=2", "--set=lb.trusted_proxies=127.0.0.1"),
                "--set=http.sign_up=open",
            ],
        )
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()
        self.check_forwarding_headers()
        self.check_killed_frontends()
        self.check_forwarding_headers()
        self.check_killed_load_balancer()

    def check_killed_frontends(self) -> None:
        """When frontends are killed, users stay logged in, and at most the requests in progress fail."""
        alice = User(self.cluster.url, "alice")
        alice.sign_up("correct horse battery")
        reader = User(self.cluster.url, "alice", dict(alice.cookies), alice.csrf)
        results: Counter[str] = Counter()
        stop = threading.Event()
        pause_s = 0.0

        def read() -> None:
            while not stop.wait(pause_s):
                try:
                    reader.get("/account")
                    results["succeeded"] += 1
                except RequestFailed:
                    results["failed"] += 1

        reading = threading.Thread(target=read)
        reading.start()
        self.addCleanup(stop.set)
        data = bytes(range(256)) * 40_000
        for number in range(KILLS):
            frontend = f"http-{1 + number % 2}"
            pid = self.cluster.pid(frontend)
            goal = results["succeeded"] + 5
            pause_s = 0.0
            with alice.open("GET", "/events?topics=mail&since=") as events:
                self.assertEqual((events.status, len(events.read(1))), (200, 1))
                self.cluster.kill(frontend)
                retry(lambda name=f"file-{number}": alice.upload(name, data))  # type: ignore[misc]
            retry(lambda: self.read_event(alice))
            wait_until(
                lambda goal=goal: results["succeeded"] > goal,  # type: ignore[misc]
                "requests fail",
                PATIENCE_S,
            )
            pause_s = 0.05  # The starting workers need the processor.
            wait_until(
                lambda frontend=frontend, pid=pid: self.is_restarted(frontend, pid),  # type: ignore[misc]
                f"{frontend} was not restarted",
                PATIENCE_S,
            )
        stop.set()
        reading.join(PATIENCE_S)
        # The load balancer cannot repeat a request when a part of the response was sent.
        self.assertLessEqual(results["failed"], KILLS, results)
        for number in range(KILLS):
            self.assertEqual(alice.download(f"file-{number}"), data)

    def read_event(self, user: User) -> None:
        with user.open("GET", "/events?topics=mail&since=") as events:
            if events.status != 200 or not events.read(1):
                raise RequestFailed(f"events: {events.status}")

    def is_restarted(self, frontend: str, old_pid: int) -> bool:
        [node] = [one for one in self.cluster.status["nodes"] if one["id"] == frontend]
        return bool(node["state"] == "live" and node["pid"] != old_pid)

    def check_killed_load_balancer(self) -> None:
        """An interrupted upload can be repeated through another load balancer with the same name."""
        ports = [server.port for server in self.cluster.document.lb]
        addresses = [
            (socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports
        ]
        self.patch(socket, "getaddrinfo", lambda *_, **__: addresses)
        user = User(self.cluster.url, "ulla")
        user.sign_up("correct horse battery")
        chunk, count = bytes(range(256)) * 4096, 30
        attempts = 0

        def chunks() -> Iterator[bytes]:
            nonlocal attempts
            attempts += 1
            for number in range(count):
                if number == count // 2 and attempts == 1:
                    self.cluster.kill("lb-1")
                    self.cluster.penncloud("node", "stop", "lb-1")
                yield chunk

        size = len(chunk) * count
        path = f"/file/content?folder={ROOT}&name=large&size={size}&upload={'0' * 32}"
        headers = {"content-length": str(size)}
        with self.assertRaises(RequestFailed):
            user.request("PUT", path, chunks(), headers)
        self.assertEqual(user.request("PUT", path, chunks(), headers).status, 201)
        self.assertEqual(user.download("large"), chunk * count)

    def check_forwarding_headers(self) -> None:
        """Frontends trust forwarding headers from the load balancer, and not from other clients.

        This needs no configuration, and also applies to all workers and after a restart.
        """
        document = self.cluster.document
        balancer = [self.is_secure(document.lb[0].port) for _ in range(8)]
        self.assertEqual(balancer, [True] * 8)
        self.assertEqual([self.is_secure(one.port) for one in document.http], [False, False])

    def is_secure(self, port: int) -> bool:
        """Return whether a client that claims to use HTTPS gets a cookie for HTTPS only."""
        connection = http.client.HTTPConnection("localhost", port, timeout=PATIENCE_S)
        connection.request("GET", "/login", headers={"X-Forwarded-Proto": "https"})
        cookie = connection.getresponse().getheader("set-cookie")
        connection.close()
        self.assertIsNotNone(cookie)
        return "; secure" in str(cookie).lower()
