"""A Dovecot IMAP server for tests, from Debian's package."""

from __future__ import annotations

import getpass
import grp
import imaplib
import os
import pwd
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.processes.ports import free_ports
from tests.waiting import PATIENCE_S, wait_until

PROGRAM = shutil.which("dovecot", path=f"{os.environ.get('PATH', '')}:/usr/sbin")
MISSING = "" if PROGRAM and Path("/usr/lib/dovecot/imap").exists() else "Dovecot is not installed"
PASSWORD = "secret"
MASTER = ("boss", "übersecret")

_CONFIGURATION = """
base_dir = {directory}/run
state_dir = {directory}/state
log_path = {directory}/log
protocols = imap
login_greeting = {greeting}
listen = 127.0.0.1
ssl = yes
ssl_cert = <{certificate}
ssl_key = <{key}
disable_plaintext_auth = no
default_internal_user = {internal_user}
default_internal_group = {internal_group}
default_login_user = {login_user}
first_valid_uid = 1
mail_location = maildir:{directory}/mail/%u
service imap-login {{
  chroot =
  inet_listener imap {{
    port = {port}
  }}
  inet_listener imaps {{
    port = {tls_port}
  }}
}}
auth_failure_delay = 0
service anvil {{
  chroot =
  unix_listener anvil-auth-penalty {{
    mode = 0
  }}
}}
service stats {{
  chroot =
}}
passdb {{
  driver = passwd-file
  master = yes
  args = {directory}/masters
}}
passdb {{
  driver = static
  mechanisms = plain
  args = password={password}
}}
userdb {{
  driver = static
  args = uid={uid} gid={gid} home={directory}/mail/%u
}}
namespace inbox {{
  inbox = yes
  separator = /
  mailbox "Sent Items" {{
    special_use = \\Sent
  }}
  mailbox "Alles" {{
    special_use = \\All
  }}
}}
"""
_OAUTH = """
auth_mechanisms = plain xoauth2
passdb {{
  driver = oauth2
  mechanisms = xoauth2
  args = {directory}/oauth
}}
"""


class Dovecot:
    """Runs until `stop`. Every name is a user with the password `PASSWORD`.

    `certificate` is a PEM file, with the key beside it. `token_url` and a token lead to the token's owner.
    """

    def __init__(self, certificate: Path, greeting: str = "Ready.", token_url: str = "") -> None:
        self.port = free_ports(2)
        self.tls_port = self.port + 1
        # Not below the test's directory, which the server's users may not be able to read.
        self._directory = Path(tempfile.mkdtemp(prefix="penncloud-dovecot-"))
        # As root, Dovecot requires other users for mail and logins.
        is_root = os.geteuid() == 0
        user = pwd.getpwnam("dovecot" if is_root else getpass.getuser())
        mail = self._directory / "mail"
        mail.mkdir()
        if is_root:
            self._directory.chmod(0o755)
            shutil.chown(mail, user.pw_uid, user.pw_gid)
        (self._directory / "masters").write_text(":{PLAIN}".join(MASTER) + "\n", "utf-8")
        (self._directory / "oauth").write_text(f"tokeninfo_url = {token_url}\n")
        configuration = self._directory / "dovecot.conf"
        configuration.write_text(
            (_CONFIGURATION + (_OAUTH if token_url else "")).format(
                directory=self._directory,
                certificate=certificate,
                key=certificate.with_suffix(".key"),
                internal_user=user.pw_name,
                internal_group=grp.getgrgid(user.pw_gid).gr_name,
                login_user="dovenull" if is_root else user.pw_name,
                greeting=greeting,
                port=self.port,
                tls_port=self.tls_port,
                password=PASSWORD,
                uid=user.pw_uid,
                gid=user.pw_gid,
            )
        )
        self._process = subprocess.Popen([str(PROGRAM), "-F", "-c", str(configuration)])
        wait_until(self._accepts_logins, self._log, PATIENCE_S)

    def _accepts_logins(self) -> bool:
        try:
            self.client("nobody").logout()
        except OSError, imaplib.IMAP4.error:
            return False
        return True

    def _log(self) -> str:
        log = self._directory / "log"
        return log.read_text() if log.exists() else "Dovecot did not start"

    def client(self, user: str) -> imaplib.IMAP4:
        """Return a connection of this user."""
        client = imaplib.IMAP4("127.0.0.1", self.port, timeout=PATIENCE_S)
        client.login(user, PASSWORD)
        return client

    def maildir(self, user: str) -> Path:
        return self._directory / "mail" / user

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait(PATIENCE_S)
        shutil.rmtree(self._directory)
