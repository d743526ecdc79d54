"""Measures the delivery and the reading of mail, beside Postfix and Dovecot in the same run.

`python -m bench.mail [--messages N]` starts a local cluster and, as references, Postfix and Dovecot (run it
as root, after `apt install postfix dovecot-imapd`). `smtp-source`, which is part of Postfix, sends messages
of 4 kB to one user of each. Then a client reads the header fields of 1,000 messages, as mail programs do
for their list, and searches.

Postfix has delivered a message when it is in the Maildir. PennCloud has delivered it when it answers the
sender.
"""

from __future__ import annotations

import argparse
import imaplib
import os
import pwd
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from bench.files import usage
from bench.kv.systems import free_ports
from penncloud.deploy.cluster_file import ClusterFile
from tests.processes.cluster import RunningCluster
from tests.processes.user import User
from tests.waiting import wait_until

SESSIONS = 16
MESSAGE_BYTES = 4096
BROWSERS = 8
PASSWORD = "correct-horse-battery"
TIMEOUT_S = 600.0
# A user that exists on all systems and may not write elsewhere.
MAIL_USER = "nobody"

_POSTFIX_MAIN = """
compatibility_level = 3.6
queue_directory = {path}/queue
data_directory = {path}/data
mail_owner = postfix
setgid_group = postdrop
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
myhostname = mail.example.org
mydestination =
virtual_mailbox_domains = penncloud
virtual_mailbox_base = {path}/mail
virtual_mailbox_maps = static:ada/Maildir/
virtual_uid_maps = static:{uid}
virtual_gid_maps = static:{gid}
maillog_file = {path}/postfix.log
maillog_file_prefixes = {path}
alias_maps =
smtpd_client_connection_count_limit = 0
"""
_POSTFIX_MASTER = """
127.0.0.1:{port} inet n - n - - smtpd
postlog   unix-dgram n - n - 1 postlogd
pickup    unix  n       -       n       60      1       pickup
cleanup   unix  n       -       n       -       0       cleanup
qmgr      unix  n       -       n       300     1       qmgr
rewrite   unix  -       -       n       -       -       trivial-rewrite
bounce    unix  -       -       n       -       0       bounce
defer     unix  -       -       n       -       0       bounce
trace     unix  -       -       n       -       0       bounce
error     unix  -       -       n       -       -       error
retry     unix  -       -       n       -       -       error
virtual   unix  -       n       n       -       -       virtual
proxymap  unix  -       -       n       -       -       proxymap
anvil     unix  -       -       n       -       1       anvil
"""
_DOVECOT = """
base_dir = {path}/run
state_dir = {path}/run
log_path = {path}/dovecot.log
protocols = imap
listen = 127.0.0.1
ssl = no
disable_plaintext_auth = no
mail_location = maildir:{path}/mail/ada/Maildir
first_valid_uid = 1
default_login_user = nobody
default_internal_user = nobody
default_internal_group = nogroup
passdb {{
  driver = static
  args = password={password}
}}
userdb {{
  driver = static
  args = uid={uid} gid={gid} home={path}/mail/ada
}}
service imap-login {{
  chroot =
  inet_listener imap {{
    port = {port}
  }}
}}
"""


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.mail",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--messages", type=int, default=3000, help="default: 3000")
    parser.add_argument("--pages", type=int, default=1000, help="inbox pages (default: 1000)")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory(prefix="penncloud-bench-") as name:
        path = Path(name)
        path.chmod(0o755)
        rows = [("", "PennCloud", "Postfix, Dovecot")]
        ours = _measure_penncloud(path / "cluster", arguments.messages, arguments.pages)
        theirs = _measure_references(path, arguments.messages)
        for label, one, other in zip(_LABELS, ours[:-1], theirs, strict=True):
            rows.append((label, f"{one:,.0f}", f"{other:,.0f}"))
        rows.append(("inbox pages per second of processor time", f"{ours[-1]:,.0f}", ""))
    for row in rows:
        print("| " + " | ".join(row) + " |")


_LABELS = (
    "messages delivered per second",
    "header fields of 1,000 messages, ms",
    "search in subjects, ms",
    "search in texts, ms",
)


def _measure_penncloud(directory: Path, messages: int, pages: int) -> list[float]:
    # One tablet is the default of PennCloud, but not of the tests.
    options = ["--domain=penncloud", "--set=coordinator.initial_tablets=1"]
    cluster = RunningCluster(str(directory), options)
    try:
        cluster.start()
        cluster.penncloud("user", "add", "ada", stdin=f"{PASSWORD}\n".encode())
        delivery = _send(cluster.document.smtp[0].port, messages)
        reading = _read(cluster.document.imap[0].port, messages)
        page_rate = _inbox_pages(cluster.document, pages)
    finally:
        cluster.kill_all()
    return [messages / delivery, *reading, page_rate]


def _inbox_pages(document: ClusterFile, pages: int) -> float:
    """Return how many pages the http servers send per second of their processor time."""
    user = User(f"http://localhost:{document.http[0].port}", "ada")
    user.log_in(PASSWORD)

    def load(count: int) -> None:
        browser = User(user.url, user.name, dict(user.cookies))
        for _ in range(count):
            browser.get("/mail")

    with ThreadPoolExecutor(BROWSERS) as pool:
        list(pool.map(load, [pages // BROWSERS // 10] * BROWSERS))
        before = usage(document).cpu_s["http"]
        list(pool.map(load, [pages // BROWSERS] * BROWSERS))
    return pages / (usage(document).cpu_s["http"] - before)


def _measure_references(path: Path, messages: int) -> list[float]:
    for program in ("postfix", "dovecot"):
        if shutil.which(program) is None:
            raise SystemExit(f"{program} is not installed")
    mailbox = path / "mail" / "ada" / "Maildir" / "new"
    with _postfix(path) as port:

        def deliver() -> None:
            _smtp_source(port, messages)
            deadline = time.monotonic() + TIMEOUT_S
            while not mailbox.exists() or len(os.listdir(mailbox)) < messages:
                if time.monotonic() > deadline:
                    raise SystemExit("Postfix does not deliver all messages")
                time.sleep(0.01)

        delivery = _seconds(deliver)
    with _dovecot(path) as port:
        reading = _read(port, messages)
    return [messages / delivery, *reading]


def _send(port: int, messages: int) -> float:
    _smtp_source(port, SESSIONS)  # the first connections
    return _seconds(lambda: _smtp_source(port, messages))


def _smtp_source(port: int, messages: int) -> None:
    command = ["smtp-source", "-s", str(SESSIONS), "-m", str(messages), "-l", str(MESSAGE_BYTES)]
    command += ["-f", "friend@example.org", "-t", "ada@penncloud", f"127.0.0.1:{port}"]
    subprocess.run(command, check=True, timeout=TIMEOUT_S)


def _seconds(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started


def _read(port: int, messages: int) -> list[float]:
    """Return the times for reading header fields and for searching, in milliseconds."""
    with imaplib.IMAP4("127.0.0.1", port) as client:
        client.login("ada", PASSWORD)
        client.select("INBOX", readonly=True)
        fields = (
            "(UID FLAGS RFC822.SIZE BODY.PEEK[HEADER.FIELDS (FROM TO SUBJECT DATE MESSAGE-ID)])"
        )
        steps: list[Callable[[], object]] = [
            lambda: client.fetch(f"1:{min(messages, 1000)}", fields),
            lambda: client.search(None, "SUBJECT", "nothing"),
            lambda: client.search(None, "BODY", "nothing"),
        ]
        return [1000 * _seconds(step) for step in steps]


@contextmanager
def _postfix(path: Path) -> Iterator[int]:
    """Run Postfix, and yield its port."""
    (port,) = free_ports(1)
    user = pwd.getpwnam(MAIL_USER)
    configuration = path / "postfix"
    for directory in (configuration, path / "queue", path / "data", path / "mail" / "ada"):
        directory.mkdir(parents=True)
    shutil.chown(path / "data", "postfix")
    shutil.chown(path / "mail" / "ada", user.pw_uid, user.pw_gid)
    main = _POSTFIX_MAIN.format(path=path, uid=user.pw_uid, gid=user.pw_gid)
    (configuration / "main.cf").write_text(main)
    (configuration / "master.cf").write_text(_POSTFIX_MASTER.format(port=port))
    command = ["postfix", "-c", str(configuration)]
    subprocess.run([*command, "start"], check=True, stderr=subprocess.DEVNULL)
    try:
        yield port
    finally:
        subprocess.run([*command, "stop"], check=True, stderr=subprocess.DEVNULL)


@contextmanager
def _dovecot(path: Path) -> Iterator[int]:
    """Run Dovecot for the mail that Postfix has delivered, and yield its port."""
    (port,) = free_ports(1)
    user = pwd.getpwnam(MAIL_USER)
    file = path / "dovecot.conf"
    file.write_text(
        _DOVECOT.format(path=path, port=port, password=PASSWORD, uid=user.pw_uid, gid=user.pw_gid)
    )
    dovecot = subprocess.Popen(["dovecot", "-F", "-c", str(file)])
    try:
        wait_until(lambda: _is_listening(port), "Dovecot does not start", TIMEOUT_S)
        yield port
    finally:
        dovecot.terminate()
        dovecot.wait()


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


if __name__ == "__main__":
    main()
