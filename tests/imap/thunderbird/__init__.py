"""Drives Thunderbird without a screen, through its remote protocol Marionette."""

import re
from contextlib import contextmanager
from pathlib import Path

from tests.marionette import launched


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
        "mailnews.show_send_progress": False,  # An open dialog would block the script.
        "mailnews.start_page.enabled": False,
        "network.manage-offline-status": False,  # The machine has no network.
        "offline.autoDetect": False,
    }


class Thunderbird:
    """`call` runs a function of actions.js."""

    def __init__(self, marionette):
        self._marionette = marionette
        marionette.command("Marionette:SetContext", value="chrome")

    def call(self, function, *arguments):
        actions = Path(__file__).with_name("actions.js").read_text()
        script = f"{actions}\nreturn {function}(...arguments);"
        return self._marionette.run(script, *arguments)


@contextmanager
def thunderbird(home, **account):
    """Start Thunderbird with an account. It contacts its makers, so use a network with only loopback."""
    with launched("thunderbird", home, _preferences(**account), "IMAP:3") as marionette:
        yield Thunderbird(marionette)


def syntax_errors(home):
    """Return the responses that Thunderbird could not parse. It reports them only in its log."""
    log = Path(home, "log").read_text(errors="replace")
    assert "* OK [CAPABILITY" in log, "Thunderbird has not logged the responses"
    return sorted(set(re.findall("Syntax Error.*", log)))
