"""Metrics, readiness, logs and `penncloud doctor` of a real cluster."""

from __future__ import annotations

import http.cookiejar
import json
import re
import shutil
import ssl
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import RunningCluster
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

SMALL = ["--coordinators=1", "--storage=1", "--http=1", "--smtp=1"]
LOGGING = [
    "--set=cluster.log_format=json",
    "--set=storage.log_slower_ms=0",
    "--set=http.log_slower_ms=0",
]


def get(url: str, context: ssl.SSLContext | None = None) -> tuple[int, bytes]:
    """Return status and body."""
    try:
        with urllib.request.urlopen(url, timeout=PATIENCE_S, context=context) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


@second_tier
class MonitoringTests(SynchronousTestCase):
    def test_monitoring(self) -> None:
        cluster = RunningCluster(self.mktemp(), [*SMALL, *LOGGING])
        self.addCleanup(cluster.kill_all)
        cluster.start()
        tls = cluster.tls_context()
        for server in cluster.document.servers:
            url = f"https://127.0.0.1:{server.metrics_port}"
            self.assertEqual(get(f"{url}/healthz", tls), (200, b"ok\n"), server.id)
            self.wait_for_ready(f"{url}/readyz", tls, server.id)
            self.check_metrics(server.id, get(f"{url}/metrics", tls)[1])
        self.check_request_id(cluster)
        self.check_doctor(cluster)
        cluster.penncloud("node", "stop", "http-1")
        (balancer,) = cluster.document.lb
        readyz = f"https://127.0.0.1:{balancer.metrics_port}/readyz"
        why = "the load balancer is ready without frontends"
        wait_until(lambda: get(readyz, tls)[0] == 503, why, PATIENCE_S)

    def wait_for_ready(self, readyz: str, tls: ssl.SSLContext, node_id: str) -> None:
        """A new frontend is not ready until it has created the first account."""
        ready = (200, b"ready\n")
        wait_until(lambda: get(readyz, tls) == ready, f"{node_id} is not ready", PATIENCE_S)

    def check_doctor(self, cluster: RunningCluster) -> None:
        """`penncloud doctor` checks clocks, versions and the disk, and fails if a tablet is unavailable."""
        findings = json.loads(cluster.penncloud("doctor", "--json", expect=None).stdout)["findings"]
        found = {finding["subject"]: finding for finding in findings}
        self.assertEqual(found["clocks"]["level"], "ok", findings)
        self.assertEqual(found["versions"]["level"], "ok", findings)
        self.assertIn(str(cluster.layout.root), found)
        self.assertEqual(found["coordinators"]["level"], "warn")
        cluster.penncloud("node", "stop", "storage-1")
        deadline = time.monotonic() + PATIENCE_S
        while (result := cluster.penncloud("doctor", expect=None)).returncode != 1:
            self.assertLess(time.monotonic(), deadline, result.stdout)
        self.assertIn(b"unavailable", result.stdout)
        cluster.penncloud("node", "start", "storage-1")

    def check_metrics(self, node_id: str, text: bytes) -> None:
        self.assertIn(b"penncloud_", text, node_id)
        if shutil.which("promtool") is None:
            return
        done = subprocess.run(
            ["promtool", "check", "metrics"], input=text, capture_output=True, check=False
        )
        output = done.stdout.decode() + done.stderr.decode()
        # Ignore warnings about the names of Python's metrics.
        warnings = [line for line in output.splitlines() if "penncloud_" in line]
        self.assertEqual(warnings, [], node_id)
        self.assertIn(done.returncode, (0, 3), output)

    def check_request_id(self, cluster: RunningCluster) -> None:
        """The id of a request is in the response, and in the logs of the frontend and the storage server."""
        jar = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
        browser = urllib.request.build_opener(jar)
        (frontend,) = cluster.document.http
        login = f"http://localhost:{frontend.port}/login"
        page = browser.open(login, timeout=PATIENCE_S).read().decode()
        token = re.search(r'name="csrf" value="([^"]+)"', page)
        assert token is not None, page
        form = {"csrf": token[1], "name": "nobody", "password": "wrong"}
        request = urllib.request.Request(
            login,
            urllib.parse.urlencode(form).encode(),
            {"x-request-id": "from-the-test.1", "origin": f"http://localhost:{frontend.port}"},
        )
        try:
            answer = browser.open(request, timeout=PATIENCE_S)
        except urllib.error.HTTPError as error:
            answer = error
        with answer:
            self.assertEqual(answer.headers["x-request-id"], "from-the-test.1")
        for node_id in ("http-1", "storage-1"):
            lines = cluster.layout.log(node_id).read_text().splitlines()
            events = [json.loads(line) for line in lines]
            self.assertIn("from-the-test.1", [event.get("request") for event in events], node_id)
