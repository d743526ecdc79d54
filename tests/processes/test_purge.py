"""`penncloud purge` in a real cloud."""

import contextlib
import json
import random
import smtplib

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.exchange import aside_directory
from tests.harness.memory_disk import has_marker
from tests.processes.cluster import RunningCluster
from tests.processes.user import User
from tests.waiting import PATIENCE_S

_PASSWORD = "correct horse battery"
_TIMEOUT = f"--timeout={PATIENCE_S // 3}"
_MARKERS = {
    name: random.Random(name).randbytes(12).hex()
    for name in ("small", "large", "name", "mail", "chat")
}


class PurgeTests(SynchronousTestCase):
    def found(self, cluster):
        found = set()
        for path in cluster.layout.root.rglob("*"):
            with contextlib.suppress(FileNotFoundError):  # A server has just deleted it.
                content = path.read_bytes() if path.is_file() else b""
                found |= {
                    name for name, each in _MARKERS.items() if has_marker(content, each.encode())
                }
        return found

    def test_a_deleted_account_is_in_no_file(self):
        cluster = RunningCluster(self.mktemp(), ["--http=1"])
        self.addCleanup(cluster.kill_all)
        cluster.start()
        url = f"http://localhost:{cluster.document.http[0].port}"
        ann, bob = (User(url, name, timeout_s=PATIENCE_S) for name in ("ann", "bob"))
        for user in (ann, bob):
            user.sign_up(_PASSWORD)
        noise = random.Random(0).randbytes(1_200_000)
        bob.upload("kept", noise)
        ann.upload(f"{_MARKERS['name']}.txt", _MARKERS["small"].encode())
        ann.upload("large", noise + _MARKERS["large"].encode())
        with smtplib.SMTP(
            "127.0.0.1", cluster.document.smtp[0].port, "user.test", PATIENCE_S
        ) as client:
            client.sendmail("", ["ann@penncloud"], f"Subject: Hello\r\n\r\n{_MARKERS['mail']}\r\n")
        ann.post_form("/chat/new", {"name": "plans"})
        message = json.dumps({"id": "message-1", "text": _MARKERS["chat"]}).encode()
        ann.request(
            "POST", "/chat/c/plans/messages", [message], {"content-type": "application/json"}
        )
        self.assertEqual(self.found(cluster), set(_MARKERS))

        cluster.penncloud("channel", "delete", "plans", "--yes", _TIMEOUT)
        cluster.penncloud("user", "delete", "ann", "--yes", "--erase-now")
        purged = cluster.penncloud("purge", "--empty-trash", "--yes", _TIMEOUT)
        self.assertIn(b"is gone", purged.stdout)
        self.assertEqual(self.found(cluster), set())
        self.assertTrue(bob.download("kept") == noise)

        (aside := aside_directory(cluster.layout, 0)).mkdir()
        purged = cluster.penncloud("purge", _TIMEOUT)
        self.assertIn(f"{aside} on machine-1".encode(), purged.stdout)
        self.assertNotIn(b"is gone", purged.stdout)
        findings = json.loads(cluster.penncloud("doctor", "--json", _TIMEOUT).stdout)["findings"]
        self.assertEqual([x["level"] for x in findings if str(aside) in x["text"]], ["warn"])

        cluster.penncloud("node", "stop", "storage-3")
        self.assertIn(
            b"Not purged: storage-3: ", cluster.penncloud("purge", _TIMEOUT, expect=1).stderr
        )
