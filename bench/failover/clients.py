"""Real programs that use the cloud by its name, with their own timeouts and caches."""

from __future__ import annotations

import functools
import imaplib
import os
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from playwright.sync_api import Error as PageError
from playwright.sync_api import Page, sync_playwright

from bench.failover.lab import DOMAIN, NAME, Lab, run
from tests.marionette import Marionette, launched
from tests.processes.machines import PASSWORD
from tests.waiting import PATIENCE_S, wait_until
from tests.web.nextcloud.device import Device

_URL = f"https://{NAME}/"
_FRIEND = "friend@other.test"


class Client:
    """A user with a program. One thread calls all methods."""

    title: str
    program: str
    user: str

    def __init__(self, lab: Lab, patience_s: float) -> None:
        self.lab, self.patience_s = lab, patience_s

    def start(self) -> None:
        """Start the program, and log in."""

    def attempt(self, name: str) -> bool:
        """Make something with a new name, and return whether the program has confirmed it."""
        raise NotImplementedError

    def stored(self) -> list[str] | None:
        """Return the names that the cloud has, or None if this client only reads."""
        messages = self.lab.messages(self.user) + self.lab.messages(self.user, "Junk")
        return [str(each["Subject"]) for each in messages]

    def stop(self) -> None:
        """End what would complain about the end of the lab."""

    def _wait(self, result: Callable[[], Any]) -> Any:
        """Return the first true result, or a false one when the user gives up."""
        deadline = time.monotonic() + self.patience_s
        while not (found := result()) and time.monotonic() < deadline:
            time.sleep(0.5)
        return found

    def _message(self, name: str, sender: str = _FRIEND) -> str:
        fields = f"From: {sender}\r\nTo: {self.user}@{DOMAIN}\r\nMessage-ID: <{name}@other.test>"
        return f"{fields}\r\nSubject: {name}\r\n\r\nHello\r\n"


class _Chromium(Client):
    program, user = "chromium-headless-shell", "ann"
    _tabs = 1

    def start(self) -> None:
        self._playwright = sync_playwright().start()
        browser = self._playwright.chromium.launch(
            executable_path=shutil.which(self.program),
            args=["--disable-gpu", "--ignore-certificate-errors"],
        )
        self._context = browser.new_context(reduced_motion="reduce")
        self._context.set_default_timeout(1000 * PATIENCE_S)
        self._page = self._context.new_page()
        wait_until(self._log_in, "Chromium cannot log in", 2 * PATIENCE_S)

    def _log_in(self) -> bool:
        """Return whether the tabs are open. On an overloaded host, the cloud can fail before any fault."""
        page = self._page
        try:
            if page.goto(f"{_URL}chat").ok and "/login" in page.url:
                page.get_by_label("Username").fill(self.user)
                page.get_by_label("Password").fill(PASSWORD)
                with page.expect_navigation():
                    page.get_by_role("button", name="Log in", exact=True).click()
            while len(self._context.pages) < self._tabs:
                self._context.new_page()
            return all(self._open_chat(each) for each in self._context.pages)
        except PageError:
            return False

    def _open_chat(self, page: Page) -> bool:
        page.goto(f"{_URL}chat")
        is_whole = "performance.getEntriesByType('resource').every((x) => x.responseStatus)"
        return bool(page.get_by_label("Message", exact=True).count() and page.evaluate(is_whole))

    def attempt(self, name: str) -> bool:
        try:
            return self._use(name)
        except PageError:
            return False
        finally:
            assert "/login" not in self._page.url, "Chromium has to log in again"

    def _use(self, name: str) -> bool:
        raise NotImplementedError

    def stop(self) -> None:
        self._playwright.stop()


class Chat(_Chromium):
    """Writes in one tab, and waits for the live update in another. Never reloads."""

    title = "Chromium: chat"
    _tabs = 2

    def _use(self, name: str) -> bool:
        field = self._page.get_by_label("Message", exact=True)
        field.fill(name)
        field.press("Enter")
        for page in self._context.pages:
            message = page.locator(".message[data-id]", has_text=name).first
            message.wait_for(state="attached", timeout=1000 * self.patience_s)
        return True

    def stored(self) -> list[str]:
        texts, query = [], ""
        while True:
            fetch = "async (url) => (await fetch(url)).json()"
            found = self._page.evaluate(fetch, f"/chat/c/general/messages{query}")
            paths = [f"/chat/c/general/messages/{each['id']}" for each in found["messages"]]
            texts += [self._page.evaluate(fetch, path)["text"] for path in paths]
            if not found["older"]:
                return texts
            query = f"?before={found['older']}"


class Pages(_Chromium):
    """Opens a page, and tries again if it has not come after ten seconds."""

    title = "Chromium: open a page"

    def _use(self, name: str) -> bool:
        response = self._page.goto(f"{_URL}account", timeout=10_000)
        return response is not None and response.ok and self.user in self._page.content()

    def stored(self) -> None:
        return None


class _Thunderbird(Client):
    """An account in the one Thunderbird of the lab."""

    program = "thunderbird"
    _lock = threading.Lock()

    @staticmethod
    @functools.cache
    def _launch(lab: Lab) -> Marionette:
        preferences = {
            "mail.provider.suppress_dialog_on_startup": True,
            "mail.shell.checkDefaultClient": False,
            "mail.biff.show_alert": False,
            "mail.biff.play_sound": False,
            "mailnews.start_page.enabled": False,
            "network.manage-offline-status": False,  # The lab has no default route.
            "offline.autoDetect": False,
            "devtools.console.stdout.chrome": True,
        }
        program = lab.enter_context(launched("thunderbird", lab.directory / "mail", preferences))
        program.command("Marionette:SetContext", value="chrome")
        return program

    def _call(self, function: str, *arguments: str) -> Any:
        actions = Path(__file__).with_name("thunderbird.js").read_text()
        script = f"{actions}\nreturn Promise.all([answerDialogs(), {function}(...arguments)]);"
        with self._lock:
            try:
                answer = self._launch(self.lab).run(script, self.user, *arguments)
            except AssertionError as error:
                # Marionette itself closes a dialog of the main window, and does not run the script.
                if not (dialog := re.search("Unexpected (.*Dialog text.*?)., 'stack", str(error))):
                    raise
                answer = [dialog[1]], None
        dialogs, result = answer or ([], None)
        for text in dialogs:
            assert not text.startswith("prompt"), f"Thunderbird has to log in again: {text}"
            print("  Thunderbird shows", *text.split())
        return result

    def start(self) -> None:
        authority = "".join(self.lab.authority.splitlines()[1:-1])
        self._call("addAccount", PASSWORD, DOMAIN, NAME, authority)


class Sending(_Thunderbird):
    title, user = "Thunderbird: send", "sam"

    def attempt(self, name: str) -> bool:
        file = self.lab.directory / f"mail/{name}.eml"
        file.write_text(self._message(name, f"{self.user}@{DOMAIN}"))
        self._call("send", name, str(file))
        if not (outcome := self._wait(lambda: self._call("outcome", name))):
            self._call("cancel")
        return outcome == "sent"


class Fetching(_Thunderbird):
    """A message arrives through a survivor. The user asks for new mail every two seconds."""

    title, user = "Thunderbird: get messages", "fay"
    _ask_s = 2.0

    def attempt(self, name: str) -> bool:
        try:
            with self.lab.mailbox(self.user) as imap:
                if imap.append("INBOX", "", "", self._message(name).encode())[0] != "OK":
                    return False
        except OSError, imaplib.IMAP4.error:
            return False
        asked_at = time.monotonic()

        def is_shown() -> bool:
            nonlocal asked_at
            if time.monotonic() - asked_at > self._ask_s:
                asked_at = time.monotonic()
                self._call("getMessages")
            return self._call("isShown", name)

        if not (has_come := self._wait(is_shown)):
            # Asked for mail while its IDLE has no answer, Thunderbird 140 stops fetching until a message
            # is changed. It does the same with Dovecot.
            self._call("toggleStar")
            self._call("getMessages")
        return has_come


class Idling(Fetching):
    """The user asks for new mail only when giving up."""

    title, user = "Thunderbird: wait for mail", "ida"
    _ask_s = float("inf")


class Sync(Client):
    title, program, user = "nextcloudcmd", "nextcloudcmd", "ann"

    def start(self) -> None:
        name = run("openssl", "x509", "-noout", "-hash", stdin=self.lab.authority).strip()
        for file in (f"{name}.0", "lab.pem"):
            Path("/etc/ssl/certs", file).write_text(self.lab.authority)
        self._device = Device(self.lab.directory / "laptop", _URL, PASSWORD)

    def attempt(self, name: str) -> bool:
        self._device.write(name, name.encode() * 100)
        with self._device.start() as process:
            try:
                process.wait(self.patience_s)
            except subprocess.TimeoutExpired:
                process.kill()
        log = (self._device.directory / "log").read_bytes()
        assert b"AuthenticationRequiredError" not in log, "nextcloudcmd has to log in again"
        return process.returncode == 0

    def stored(self) -> list[str]:
        other = Device(self.lab.directory / "desktop", _URL, PASSWORD)
        other.sync()
        # The name of a conflict's copy begins with that of the file.
        files = [(name.split()[0], content) for name, content in other.contents().items()]
        return [name for name, content in files if content == name.encode() * 100]


class Postfix(Client):
    """The mail server of another domain. A mail that it defers is a failed attempt."""

    title, program, user = "Postfix", "postfix", "pat"
    _log = Path("/run/postfix/log")

    def start(self) -> None:
        Path("/run/postfix/queue").mkdir(parents=True)
        Path("/etc/postfix/main.cf").write_text("compatibility_level = 3.6\n")
        settings = f"""queue_directory=/run/postfix/queue data_directory=/run/postfix/data
            maillog_file_prefixes=/run maillog_file={self._log} myhostname=ns.other.test
            inet_protocols=ipv4 master_service_disable=inet smtp_tls_security_level=may
            enable_long_queue_ids=yes"""
        run("postconf", "-e", *settings.split())
        run("postconf", "-F", "*/*/chroot=n")
        for name in ("main.cf", "master.cf"):
            os.utime(f"/etc/postfix/{name}", (0, 0))  # Postfix waits while a file is new.
        run("postfix", "start")

    def attempt(self, name: str) -> bool:
        run("sendmail", "-f", _FRIEND, f"{self.user}@{DOMAIN}", stdin=self._message(name))
        status = self._wait(lambda: self._statuses().get(name))
        assert status != "bounced", f"the cloud has refused {name}: {self._log.read_text()[-2000:]}"
        return status == "sent"

    def _lines(self) -> Iterator[tuple[str, str]]:
        """Yield the lines of the log, each with the name of its mail."""
        names = {}
        for queue_id, text in re.findall(r"\]: (\w+): (.*)", self._log.read_text()):
            if found := re.match("message-id=<(.*)@", text):
                names[queue_id] = found[1]
            if queue_id in names:
                yield names[queue_id], text

    def _statuses(self) -> dict[str, str]:
        return {
            name: x[1] for name, text in self._lines() if (x := re.search(r"status=(\w+)", text))
        }

    def stored(self) -> list[str]:
        """Also demand the deferred mail. SMTP doubles a mail whose last reply is lost (RFC 1047)."""

        def is_flushed() -> bool:
            run("postqueue", "-f")
            return "deferred" not in self._statuses().values()

        wait_until(is_flushed, "Postfix keeps deferring mail", PATIENCE_S, look_s=2)
        ended, found = set(self._statuses()), super().stored()
        assert ended <= set(found), f"lost: {ended - set(found)}"
        for name, text in self._lines():
            if "may be sent more than once" in text and found.count(name) > 1:
                print(f"Postfix has repeated {name}, because it got no reply")
                found.remove(name)
        return found

    def stop(self) -> None:
        shutil.copy(self._log, self.lab.directory / "postfix.log")


CLIENTS = {x.__name__.lower(): x for x in (Chat, Pages, Sending, Fetching, Idling, Sync, Postfix)}
