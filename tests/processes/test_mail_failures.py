"""Mail is neither lost nor duplicated while servers are killed.

`python -m tests.processes.test_mail_failures 10000` does the same with more messages.
"""

from __future__ import annotations

import argparse
import random
import shutil
import smtplib
import threading
import time
from collections import Counter
from collections.abc import Callable
from typing import Final

from imapclient import IMAPClient
from twisted.trial.unittest import SynchronousTestCase

from tests.long import IS_LONG
from tests.processes.cluster import RunningCluster
from tests.waiting import PATIENCE_S, wait_until

SENDERS: Final = 16
PASSWORD: Final = "correct horse battery"
# Each kill stops one server for a moment, so that a majority of the storage servers is always there.
_VICTIMS: Final = ("smtp-1", "smtp-2", "storage-1", "storage-2", "storage-3")
_PAUSE_S: Final = 3.0


class MailFailureTests(SynchronousTestCase):
    def test_no_message_is_lost(self) -> None:
        cluster = RunningCluster(self.mktemp(), ["--smtp=2", "--coordinators=1"])
        self.addCleanup(cluster.kill_all)
        count = 400 if IS_LONG else 200
        kills, found = deliver_during_failures(cluster, count)
        self.assertGreater(kills, 0)
        self.assertEqual(found, {f"<{number}@example.org>": 1 for number in range(count)})


def deliver_during_failures(cluster: RunningCluster, messages: int) -> tuple[int, Counter[str]]:
    """Deliver messages to a new user while servers are killed. Return the kills, and the messages by id.

    A sender that receives no positive reply sends the message again, as mail servers do.
    """
    cluster.start()
    cluster.penncloud("user", "add", "ada", stdin=f"{PASSWORD}\n".encode())
    ports = [server.port for server in cluster.document.smtp]
    waiting = list(range(messages))
    errors: list[BaseException] = []

    def send() -> None:
        try:
            while waiting:
                _deliver(waiting.pop(), ports)
        except BaseException as error:  # noqa: BLE001 - reported by the main thread
            errors.append(error)

    threads = [threading.Thread(target=send) for _ in range(SENDERS)]
    for thread in threads:
        thread.start()
    kills = 0
    while any(thread.is_alive() for thread in threads):
        victim = random.choice(_VICTIMS)
        wait_until(_is_running(cluster, victim), f"{victim} is not restarted", PATIENCE_S)
        cluster.kill(victim)
        kills += 1
        time.sleep(_PAUSE_S)
    if errors:
        raise errors[0]
    with IMAPClient("127.0.0.1", cluster.document.imap[0].port, ssl=False) as client:
        client.login("ada", PASSWORD)
        client.select_folder("INBOX")
        found = client.fetch(client.search(), ["ENVELOPE"])
    return kills, Counter(each[b"ENVELOPE"].message_id.decode() for each in found.values())


def _is_running(cluster: RunningCluster, node_id: str) -> Callable[[], bool]:
    return lambda: cluster.state(node_id) == "live"


def _deliver(number: int, ports: list[int]) -> None:
    content = f"Message-ID: <{number}@example.org>\r\nSubject: {number}\r\n\r\ntext\r\n"
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            with smtplib.SMTP("127.0.0.1", random.choice(ports), timeout=PATIENCE_S) as client:
                client.sendmail("friend@example.org", ["ada@penncloud"], content)
                return
        except OSError, smtplib.SMTPException:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("count", type=int, help="number of messages")
    count = parser.parse_args().count
    cluster = RunningCluster(f"/tmp/penncloud-mail-{random.randrange(10**9)}", ["--smtp=2"])
    try:
        kills, found = deliver_during_failures(cluster, count)
    finally:
        cluster.kill_all()
    shutil.rmtree(cluster.layout.root)
    repeated = sum(times - 1 for times in found.values())
    print(f"{count} messages, {kills} kills: {count - len(found)} lost, {repeated} duplicates")


if __name__ == "__main__":
    main()
