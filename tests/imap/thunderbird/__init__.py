"""Drives Thunderbird without a screen, through its remote protocol Marionette."""

import json
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests.waiting import PATIENCE_S, wait_until

_PORT = 2828


def _preferences(user, domain, imap_port, submission_port):
    return {
        "mail.accountmanager.accounts": "account1",
        "mail.accountmanager.defaultaccount": "account1",
        "mail.account.account1.server": "server1",
        "mail.account.account1.identities": "id1",
        "mail.server.server1.type": "imap",
        "mail.server.server1.hostname": "127.0.0.1",
        "mail.server.server1.port": imap_port,
        "mail.server.server1.userName": user,
        "mail.server.server1.login_at_startup": False,
        "mail.identity.id1.useremail": f"{user}@{domain}",
        "mail.identity.id1.fullName": "Ada Löw",
        "mail.identity.id1.valid": True,
        "mail.identity.id1.smtpServer": "smtp1",
        "mail.identity.id1.draft_folder": f"imap://{user}@127.0.0.1/Drafts",
        "mail.identity.id1.fcc_folder": f"imap://{user}@127.0.0.1/Sent",
        "mail.smtpservers": "smtp1",
        "mail.smtpserver.smtp1.hostname": "127.0.0.1",
        "mail.smtpserver.smtp1.port": submission_port,
        "mail.smtpserver.smtp1.username": user,
        "mail.smtpserver.smtp1.authMethod": 3,
        "mail.shell.checkDefaultClient": False,
        "mailnews.start_page.enabled": False,
        "network.manage-offline-status": False,  # The machine has no network.
        "offline.autoDetect": False,
    }


class Thunderbird:
    """`call` runs a function of actions.js."""

    def __init__(self, file):
        self._file = file
        self._receive()
        self._command("WebDriver:NewSession", timeouts={"script": PATIENCE_S * 1000})
        self._command("Marionette:SetContext", value="chrome")

    def _receive(self):
        size = b"".join(iter(lambda: self._file.read(1) or b":", b":"))
        return json.loads(self._file.read(int(size)))

    def _command(self, name, **parameters):
        message = json.dumps([0, 1, name, parameters]).encode()
        self._file.write(b"%d:%b" % (len(message), message))
        self._file.flush()
        _, _, error, result = self._receive()
        assert error is None, error
        return result

    def call(self, function, *arguments):
        actions = Path(__file__).with_name("actions.js").read_text()
        script = f"{actions}\nreturn {function}(...arguments);"
        return self._command("WebDriver:ExecuteScript", script=script, args=arguments)["value"]


@contextmanager
def thunderbird(home, **account):
    """Start Thunderbird with an account. It contacts its makers, so use a network with only loopback."""
    profile = Path(home, "profile")
    profile.mkdir(parents=True)
    lines = (
        f"user_pref({json.dumps(name)}, {json.dumps(value)});\n"
        for name, value in _preferences(**account).items()
    )
    (profile / "user.js").write_text("".join(lines))
    log = Path(home, "log")
    options = ["--headless", "--marionette", "--remote-allow-system-access", "--profile", profile]
    with (
        log.open("wb") as output,
        subprocess.Popen(
            ["thunderbird", *options],
            env={"HOME": str(home), "PATH": "/usr/bin:/bin"},
            stdout=output,
            stderr=output,
        ) as process,
        socket.socket() as connection,
    ):
        try:
            wait_until(
                lambda: connection.connect_ex(("127.0.0.1", _PORT)) == 0, log.read_text, PATIENCE_S
            )
            with connection.makefile("rwb") as file:
                yield Thunderbird(file)
        finally:
            process.kill()
