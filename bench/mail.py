"""Measures the delivery and the reading of mail, beside Postfix and Dovecot in the same run.

`python -m bench.mail [--messages N]` starts a local cluster and, as references, Postfix and Dovecot (run it
as root, after `apt install postfix dovecot-imapd`). `smtp-source`, which is part of Postfix, sends messages
of 4 kB to one user of each. Then a client reads the header fields of 1,000 messages, as mail programs do
for their list, and searches. It begins `--pause` seconds after the last delivery, in which a job of
PennCloud indexes the messages. Dovecot has its default settings, without an index of texts.

Postfix has delivered a message when it is in the Maildir. PennCloud has delivered it when it answers the
sender. `--only-delivery` stops there, and also prints the processor time of our servers. With
`--mailboxes 16`, each connection sends to another user. With `--trained`, the spam filters of the users
learn first, so that they judge every message.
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
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from bench.directories import temporary_directory
from bench.files import usage
from bench.spam import PASSWORD, teach_samples
from penncloud.deploy.data_directory.cluster_file import ClusterFile
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_ports
from tests.processes.user import User
from tests.waiting import wait_until

SESSIONS = 16
MESSAGE_BYTES = 4096
BROWSERS = 8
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
virtual_mailbox_maps = inline:{{ {mailboxes} }}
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
    parser.add_argument(
        "--pause",
        type=float,
        default=5.0,
        help="seconds from the last delivery to the reading, for both (default: 5)",
    )
    parser.add_argument("--only-delivery", action="store_true", help="do not read the mail")
    parser.add_argument(
        "--trained", action="store_true", help="train the spam filters, with --only-delivery"
    )
    parser.add_argument(
        "--mailboxes",
        type=int,
        choices=(1, 2, 4, 8, 16),
        default=1,
        help="recipients, with --only-delivery (default: 1)",
    )
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with temporary_directory() as name:
        path = Path(name)
        path.chmod(0o755)
        if arguments.only_delivery:
            _compare_delivery(
                path, arguments.messages, arguments.mailboxes, trains=arguments.trained
            )
            return
        rows = [("", "PennCloud", "Postfix, Dovecot")]
        ours = _measure_penncloud(
            path / "cluster", arguments.messages, arguments.pages, arguments.pause
        )
        theirs = _measure_references(path, arguments.messages, arguments.pause)
        for label, one, other in zip(_LABELS, ours[:-1], theirs, strict=True):
            rows.append((label, f"{one:,.0f}", f"{other:,.0f}"))
        rows.append(("inbox pages per second of processor time", f"{ours[-1]:,.0f}", ""))
    for row in rows:
        print("| " + " | ".join(row) + " |")
    print(f"The reading began {arguments.pause:g} s after the last delivery.")


_LABELS = (
    "messages delivered per second",
    "header fields of 1,000 messages, ms",
    "search in subjects, ms",
    "search in texts, ms",
    "search in texts that finds all, ms",
)


def _compare_delivery(path: Path, messages: int, mailboxes: int, *, trains: bool) -> None:
    users = ["ada", *(f"user{number}" for number in range(1, mailboxes))]
    messages -= messages % mailboxes
    with _penncloud(path / "cluster", users, trains=trains) as document:
        before = usage(document).cpu_s
        ours = messages / _seconds(lambda: _smtp_source(document.smtp[0].port, messages, users))
        cpu_s = usage(document).cpu_s - before
    theirs = messages / _deliver_with_postfix(path, messages, users)
    print("|  | PennCloud | Postfix |")
    print(f"| {_LABELS[0]} | {ours:,.0f} ({ours / theirs:.2f} times) | {theirs:,.0f} |")
    for role in ("smtp", "storage", "http"):
        print(
            f"| processor time per message, {role}, ms | {1000 * cpu_s[role] / messages:.2f} |  |"
        )


@contextmanager
def _penncloud(
    directory: Path, users: Sequence[str] = ("ada",), *, trains: bool = False
) -> Iterator[ClusterFile]:
    """Run a cluster with these users, who have received their first messages."""
    # One tablet is the default of PennCloud, but not of the tests.
    options = ["--domain=penncloud", "--set=coordinator.initial_tablets=1"]
    cluster = RunningCluster(str(directory), options)
    try:
        cluster.start()
        document = cluster.document
        for name in users:
            User(f"http://localhost:{document.http[0].port}", name).sign_up(PASSWORD)
        if trains:
            teach_samples(document, users)
        _smtp_source(document.smtp[0].port, SESSIONS, users)
        yield document
    finally:
        cluster.kill_all()


def _measure_penncloud(directory: Path, messages: int, pages: int, pause_s: float) -> list[float]:
    with _penncloud(directory) as document:
        delivery = _seconds(lambda: _smtp_source(document.smtp[0].port, messages))
        reading = _read(document.imap[0].port, messages, pause_s)
        page_rate = _inbox_pages(document, pages)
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


def _measure_references(path: Path, messages: int, pause_s: float) -> list[float]:
    for program in ("postfix", "dovecot"):
        if shutil.which(program) is None:
            raise SystemExit(f"{program} is not installed")
    delivery = _deliver_with_postfix(path, messages)
    with _dovecot(path) as port:
        reading = _read(port, messages, pause_s)
    return [messages / delivery, *reading]


def _deliver_with_postfix(path: Path, messages: int, users: Sequence[str] = ("ada",)) -> float:
    """Return the seconds until all messages are in their Maildirs."""
    mailboxes = [path / "mail" / name / "Maildir" / "new" for name in users]
    with _postfix(path, users) as port:

        def deliver() -> None:
            _smtp_source(port, messages, users)
            deadline = time.monotonic() + TIMEOUT_S
            while sum(len(os.listdir(each)) for each in mailboxes if each.exists()) < messages:
                if time.monotonic() > deadline:
                    raise SystemExit("Postfix does not deliver all messages")
                time.sleep(0.01)

        return _seconds(deliver)


def _smtp_source(port: int, messages: int, users: Sequence[str] = ("ada",)) -> None:
    """Send messages. The users get equal shares of them and of the connections."""
    command = ["smtp-source", "-s", str(SESSIONS // len(users)), "-m", str(messages // len(users))]
    command += ["-l", str(MESSAGE_BYTES), "-f", "friend@example.org"]

    def send(user: str) -> None:
        recipient = ["-t", f"{user}@penncloud", f"127.0.0.1:{port}"]
        subprocess.run([*command, *recipient], check=True, timeout=TIMEOUT_S)

    with ThreadPoolExecutor(len(users)) as pool:
        list(pool.map(send, users))


def _seconds(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started


def _read(port: int, messages: int, pause_s: float) -> list[float]:
    """Return the times for reading header fields and for searching, in milliseconds."""
    time.sleep(pause_s)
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
            lambda: client.search(None, "BODY", "xxx"),
        ]
        return [1000 * _seconds(step) for step in steps]


@contextmanager
def _postfix(path: Path, users: Sequence[str]) -> Iterator[int]:
    """Run Postfix, and yield its port."""
    port = free_ports(1)
    user = pwd.getpwnam(MAIL_USER)
    configuration = path / "postfix"
    for directory in (configuration, path / "queue", path / "data", path / "mail"):
        directory.mkdir(parents=True)
    shutil.chown(path / "data", "postfix")
    shutil.chown(path / "mail", user.pw_uid, user.pw_gid)
    mailboxes = ", ".join(f"{name}@penncloud={name}/Maildir/" for name in users)
    main = _POSTFIX_MAIN.format(path=path, uid=user.pw_uid, gid=user.pw_gid, mailboxes=mailboxes)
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
    port = free_ports(1)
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
