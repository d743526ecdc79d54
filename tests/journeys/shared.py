"""Cluster and browser that the browser tests of a process share.

Each is started when a test first needs it. The cluster is stopped when no test has used it for a while,
because other tests need the processor, and the browser at the end of the process. Tests do not disturb
each other, because each creates its own accounts.
"""

from __future__ import annotations

import atexit
import email
import email.policy
import json
import os
import re
import shutil
import socketserver
import tempfile
import threading
from pathlib import Path
from typing import Final

import msgspec
from twisted.names import dns

from penncloud.services.mail.queue.items import Item, queue_position, shard_of
from tests.journeys.browser import Chromium
from tests.processes import postgres, s3_server
from tests.processes.cluster import WITHOUT_REPLICAS, RunningCluster

_IDLE_TIMEOUT_S: Final = 20.0
# The servers are forks of the command that starts them, so they inherit this.
_CHEAP_HASHES: Final = """from penncloud.services.identity import passwords
passwords.default_hasher = lambda: passwords.PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)"""


class VisitedCluster(RunningCluster):
    before_start = _CHEAP_HASHES

    def frontend_url(self, number: int) -> str:
        """Return the URL of a frontend, without the load balancer and without a final slash."""
        return f"http://localhost:{self.document.http[number - 1].port}"

    @property
    def smtp_port(self) -> int:
        return self.document.smtp[0].port

    def queue_mail(self, subject: str, item: Item) -> None:
        """Add a message to the queue of outgoing mail. Without a cell `due/`, it is not sent."""
        message = f"Subject: {subject}\r\n\r\n".encode()
        self.penncloud("kv", "put", f"message/{item.message_id}", "raw", stdin=message)
        row = f"queue/{shard_of(item.id):02}"
        self.penncloud("kv", "put", row, f"item/{item.id}", stdin=msgspec.json.encode(item))
        self.penncloud("kv", "put", row, f"waiting/{queue_position(item)}", stdin=b"")

    def queued_link(self, address: str) -> str:
        """Return the first link in a mail that waits in the queue."""
        run = self.penncloud
        queue = json.loads(run("mail", "queue", "--json").stdout)["queue"]
        item_id = next(each["id"] for each in queue if address in str(each))
        item = json.loads(
            run("kv", "get", f"queue/{shard_of(item_id):02}", f"item/{item_id}").stdout
        )
        raw = run("kv", "get", f"message/{item['message_id']}", "raw").stdout
        text = email.message_from_bytes(raw, policy=email.policy.default).get_content()
        return re.findall(r"http\S+", text)[0]


class _NameServer(socketserver.DatagramRequestHandler):
    """Knows no name. It fails for `outside.example`, which keeps the mail to guests in the queue."""

    def handle(self) -> None:
        message = dns.Message()
        message.fromStr(self.rfile.read())
        is_outside = message.queries[0].name.name.lower().endswith(b"outside.example")
        message.answer, message.rCode = 1, dns.ESERVER if is_outside else dns.ENAME
        self.wfile.write(message.toStr())


def _options(store):
    if store == "demo":
        return (*WITHOUT_REPLICAS, "--demo")
    if store != "postgres":
        return () if store == "replicas" else WITHOUT_REPLICAS
    bucket = s3_server.shared_server().create_bucket(f"journeys-{os.urandom(4).hex()}")
    names = socketserver.UDPServer(("127.0.0.1", 0), _NameServer)
    threading.Thread(target=names.serve_forever, daemon=True).start()
    return (
        f"--set=smtp.resolver=127.0.0.1:{names.server_address[1]}",
        f"--set=store.url={postgres.shared_server().create_database()}",
        f"--set=store.blobs={bucket}",
    )


class SharedServers:
    """`cluster` and `browser` are available between `acquire` and `release`."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._users = 0  # A journey can run another one.
        self._root: Path | None = None
        self._idle_timer: threading.Timer | None = None
        self._cluster: VisitedCluster | None = None
        self._browser: Chromium | None = None
        self._store = ""
        self._log_sizes: dict[Path, int] = {}
        atexit.register(self.stop)

    @property
    def cluster(self) -> VisitedCluster:
        with self._lock:
            if self._cluster is None:
                self._root = Path(tempfile.mkdtemp(prefix="penncloud-journeys-"))
                self._cluster = VisitedCluster(str(self._root / "data"), _options(self._store))
                self._cluster.start()
            return self._cluster

    @property
    def browser(self) -> Chromium:
        assert self._browser is not None
        return self._browser

    def acquire(self, chromium: str, store: str) -> None:
        """Begin a test. `chromium` is an executable. See `Journey.store`."""
        with self._lock:
            self._users += 1
        if store != self._store:
            self.stop()
            self._store = store
        self._log_sizes = {path: path.stat().st_size for path in self._logs()}
        if self._browser is None:
            self._browser = Chromium(chromium)

    def new_logs(self) -> dict[str, bytes]:
        """Return what the servers have logged since `acquire`, by the name of the file."""
        return {x.name: x.read_bytes()[self._log_sizes.get(x, 0) :] for x in self._logs()}

    def _logs(self) -> list[Path]:
        return list(self._root.glob("data/logs/*.log")) if self._root else []

    def release(self) -> None:
        self._users -= 1
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        # Not a timer of the reactor, because trial reports its pending calls as errors.
        self._idle_timer = threading.Timer(_IDLE_TIMEOUT_S, self._stop_if_unused)
        self._idle_timer.daemon = True
        self._idle_timer.start()

    def _stop_if_unused(self) -> None:
        with self._lock:
            if not self._users:
                self.stop()

    def stop(self) -> None:
        """Stop the cluster. The browser belongs to the main thread and ends with the process."""
        with self._lock:
            if self._cluster is not None:
                self._cluster.kill_all()
                self._cluster = None
            if self._root is not None:
                shutil.rmtree(self._root, ignore_errors=True)
                self._root = None


SHARED: Final = SharedServers()
