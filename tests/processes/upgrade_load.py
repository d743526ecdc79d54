"""Requests that go on while a cloud is upgraded."""

from __future__ import annotations

import imaplib
import os
import smtplib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from threading import Event

from tests.long import IS_LONG
from tests.processes.user import GENERAL_CHAT, RequestFailed, User
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "alice's password"
STORE = ("coordinator", "storage")

ATTEMPT_S = 5.0

# Between two rounds of requests.
PAUSE_S = 0 if IS_LONG else 0.3


class Load:
    """Posts chat messages, uploads files and sends mail to alice, until it is stopped.

    `confirmed` is the number of completed rounds. Messages contain the number of their round, and `files` has
    the names of the uploaded files. Requests are repeated until they succeed.
    """

    def __init__(
        self, alice: User, mail_server: tuple[str, int], chat_path: str = GENERAL_CHAT
    ) -> None:
        self.chat_path = chat_path
        self.confirmed = 0
        self.files: list[str] = []
        self.last_error = ""
        self._alice = alice
        self._mail_server = mail_server
        self._is_stopped = Event()
        self._thread = ThreadPoolExecutor(1)
        self._running = self._thread.submit(self._run)

    def stop(self) -> None:
        self._is_stopped.set()
        self._thread.shutdown()
        self._running.result()

    def _run(self) -> None:
        while not self._is_stopped.wait(PAUSE_S):
            text = str(self.confirmed)
            steps = (
                partial(self._post_chat, text, os.urandom(16).hex()),
                self._upload,
                partial(self._send_mail, text),
            )
            if all(self._repeat(step) for step in steps):
                self.confirmed += 1

    def _repeat(self, step: Callable[[], object]) -> bool:
        """Repeat a step until it is confirmed. Return False if the load was stopped before."""
        while not self._is_stopped.is_set():
            try:
                step()
            except (RequestFailed, OSError, smtplib.SMTPException) as error:
                self.last_error = str(error)
                self._is_stopped.wait(0.05)
            else:
                return True
        return False

    def _post_chat(self, text: str, message_id: str) -> None:
        self._alice.post_chat(text, message_id, self.chat_path)

    def _upload(self) -> None:
        # Another name for each attempt, because a file may exist although its upload was not confirmed.
        name = os.urandom(8).hex()
        self._alice.upload(name, name.encode())
        self.files.append(name)

    def _send_mail(self, subject: str) -> None:
        with smtplib.SMTP(*self._mail_server, timeout=ATTEMPT_S) as client:
            text = f"Subject: {subject}\r\n\r\nhello\r\n"
            client.sendmail("x@example.com", ["alice@example.org"], text)


def retry(request):
    """Repeat a request until it succeeds, and return its result."""
    results, errors = [], [""]

    def done():
        try:
            results.append(request())
        except (RequestFailed, OSError, imaplib.IMAP4.error) as error:
            errors.append(str(error))
        return bool(results)

    wait_until(done, lambda: errors[-1], PATIENCE_S)
    return results[0]
