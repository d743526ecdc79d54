"""The mail servers beside which PennCloud is measured: Postfix, bogofilter, and Dovecot with Xapian.

Run them as root, after
`apt install postfix bogofilter dovecot-imapd dovecot-lmtpd dovecot-sieve dovecot-fts-xapian`.

Postfix passes each message to Dovecot by LMTP. There a Sieve script asks bogofilter, which saves the second
pass through the queue that a content filter needs. Dovecot stores the message in a Maildir and indexes it in
the background, with the settings that the Xapian plugin recommends.

`python -m bench.mail_peer DIRECTORY --corpus DIR --messages N` fills and indexes a mailbox for
`bench.mail_search`, and prints its size. Run it again to continue, or to add messages. All users must be
allowed to enter the parents of DIRECTORY.

Indexing 200,000 messages takes hours. With `--copies`, Dovecot indexes the corpus once, and its messages and
their index are copied. That needs `python3-xapian`. It favours Dovecot, because the vocabulary does not grow.
"""

from __future__ import annotations

import argparse
import os
import pwd
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from bench.corpus import Corpus
from bench.spam import PASSWORD
from tests.processes.ports import free_ports
from tests.waiting import wait_until

USER: Final = "ada"
# A user that exists on all systems and may not write elsewhere.
_OWNER: Final = pwd.getpwnam("nobody")
_START_S: Final = 60.0
_MESSAGES_PER_STEP: Final = 5000

_POSTFIX_MAIN: Final = """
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
virtual_transport = {transport}
default_transport = error
"""
_POSTFIX_MASTER: Final = """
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
lmtp      unix  -       -       n       -       -       lmtp
scache    unix  -       -       n       -       1       scache
proxymap  unix  -       -       n       -       -       proxymap
anvil     unix  -       -       n       -       1       anvil
"""
_DOVECOT: Final = """
base_dir = {path}/run
state_dir = {path}/run
log_path = {path}/dovecot.log
protocols = imap
listen = 127.0.0.1
ssl = no
disable_plaintext_auth = no
mail_location = maildir:{path}/mail/%n/Maildir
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
  args = uid={uid} gid={gid} home={path}/mail/%n
}}
service imap-login {{
  chroot =
  inet_listener imap {{
    port = {port}
  }}
}}
"""
_DOVECOT_WITH_INDEX: Final = """
protocols = imap lmtp
postmaster_address = postmaster@example.org
auth_username_format = %n
default_vsz_limit = 0
mail_plugins = fts fts_xapian
namespace inbox {{
  inbox = yes
  mailbox Junk {{
    auto = create
  }}
}}
protocol lmtp {{
  mail_plugins = $mail_plugins sieve
}}
plugin {{
  fts = xapian
  fts_xapian = partial=3 full=20
  fts_autoindex = yes
  fts_enforced = yes
  sieve_before = {path}/filter/junk.sieve
  sieve_plugins = sieve_extprograms
  sieve_global_extensions = +vnd.dovecot.execute
  sieve_execute_bin_dir = {path}/filter
}}
"""
_SIEVE: Final = """
require ["vnd.dovecot.execute", "fileinto"];
if execute :pipe "bogofilter" ["-d", "{path}/filter"] {{
  fileinto "Junk";
}}
"""


class Peer:
    """The servers and their files in one directory. A plain one neither filters nor indexes."""

    def __init__(self, path: Path, *, is_plain: bool = False) -> None:
        self._path = path.absolute()
        self._is_plain = is_plain
        _make_directory(self._path / "mail")

    def train(self, good: Iterable[bytes], junk: Iterable[bytes]) -> None:
        """Set up bogofilter, with one list of words for all users."""
        directory = _make_directory(self._path / "filter")
        program = shutil.copy(_program("bogofilter"), directory)
        (directory / "junk.sieve").write_text(_SIEVE.format(path=self._path))
        for option, messages in (("-n", good), ("-s", junk)):
            mbox = b"".join(
                b"From - \n%s\n" % each.replace(b"\r\n", b"\n").replace(b"\nFrom ", b"\n>From ")
                for each in messages
            )
            command = [program, "-d", directory, "-M", option]
            subprocess.run(command, input=mbox, check=True, user=_OWNER.pw_uid)

    @contextmanager
    def postfix(self, users: Sequence[str]) -> Iterator[int]:
        """Run Postfix, and yield its port. Unless it is plain, it needs `dovecot`."""
        path, port = self._path, free_ports(1)
        command = [_program("postfix"), "-c", str(path / "postfix")]
        for name in ("postfix", "queue", "data"):
            (path / name).mkdir()
        shutil.chown(path / "data", "postfix")
        settings = _POSTFIX_MAIN.format(
            path=path,
            uid=_OWNER.pw_uid,
            gid=_OWNER.pw_gid,
            mailboxes=", ".join(f"{name}@penncloud={name}/Maildir/" for name in users),
            transport="virtual" if self._is_plain else f"lmtp:unix:{path}/run/lmtp",
        )
        (path / "postfix" / "main.cf").write_text(settings)
        (path / "postfix" / "master.cf").write_text(_POSTFIX_MASTER.format(port=port))
        subprocess.run([*command, "start"], check=True, stderr=subprocess.DEVNULL)
        try:
            yield port
        finally:
            subprocess.run([*command, "stop"], check=True, stderr=subprocess.DEVNULL)

    @contextmanager
    def dovecot(self) -> Iterator[int]:
        """Run Dovecot, and yield its port for IMAP. Each user has `PASSWORD`."""
        port, file = free_ports(1), self._path / "dovecot.conf"
        template = _DOVECOT if self._is_plain else _DOVECOT + _DOVECOT_WITH_INDEX
        file.write_text(
            template.format(
                path=self._path, port=port, password=PASSWORD, uid=_OWNER.pw_uid, gid=_OWNER.pw_gid
            )
        )
        dovecot = subprocess.Popen([_program("dovecot"), "-F", "-c", str(file)])
        try:
            wait_until(lambda: _is_listening(port), "Dovecot does not start", _START_S)
            yield port
        finally:
            dovecot.terminate()
            dovecot.wait()

    def count(self, user: str) -> int:
        """Return the number of messages in a user's inbox and Junk."""
        maildir = self._path / "mail" / user / "Maildir"
        directories = (maildir / each for each in ("new", "cur", ".Junk/new", ".Junk/cur"))
        return sum(len(os.listdir(each)) for each in directories if each.exists())

    def add(self, user: str, corpus: Corpus, numbers: Iterable[int]) -> None:
        """Write messages into the inbox of a user."""
        home = _make_directory(self._path / "mail" / user)
        for name in ("", "cur", "new", "tmp"):
            _make_directory(home / "Maildir" / name)
        for number in numbers:
            message = corpus.message(number)
            text = message.replace(b"\r\n", b"\n")
            name = f"{10**9 + number}.bench,S={len(text)},W={len(message)}:2,S"
            (home / "Maildir" / "cur" / name).write_bytes(text)

    def fill(self, corpus: Corpus, messages: int) -> None:
        """Add to the inbox of `USER` until it has so many messages, and index them."""
        with self.dovecot():
            for first in range(self.count(USER), messages, _MESSAGES_PER_STEP):
                end = min(first + _MESSAGES_PER_STEP, messages)
                self.add(USER, corpus, range(first, end))
                self._doveadm("index", "-u", USER, "INBOX")
                print(f"Dovecot has indexed {end:,} messages", file=sys.stderr)
            self._doveadm("index", "-u", USER, "INBOX")
            self._doveadm("fts", "optimize", "-u", USER)

    def copy_messages(self, messages: int) -> None:
        """Repeat the indexed inbox of `USER` until it has so many messages."""
        maildir = self._path / "mail" / USER / "Maildir"
        originals = sorted((maildir / "cur").iterdir())
        for number in range(len(originals), messages):
            original = originals[number % len(originals)]
            os.link(original, original.with_stem(str(10**9 + number)))
        (index,) = filter(Path.is_dir, maildir.glob("xapian-indexes/db_*"))
        script = Path(__file__).with_name("xapian_copies.py")
        subprocess.run(["/usr/bin/python3", "-I", script, index, str(messages)], check=True)
        for path in (index, *index.iterdir()):
            os.chown(path, _OWNER.pw_uid, _OWNER.pw_gid)
        with self.dovecot():
            self._doveadm("mailbox", "status", "-u", USER, "messages", "INBOX")

    def disk_bytes(self) -> tuple[int, int]:
        """Return the space that the mailboxes take, and the part of it for the text index."""
        sizes = {each: each.stat().st_blocks * 512 for each in (self._path / "mail").rglob("*")}
        return sum(sizes.values()), sum(sizes[x] for x in sizes if "xapian-indexes" in x.parts)

    def _doveadm(self, *arguments: str) -> None:
        subprocess.run(["doveadm", "-c", self._path / "dovecot.conf", *arguments], check=True)


def _make_directory(path: Path) -> Path:
    path.mkdir(parents=True, exist_ok=True)
    os.chown(path, _OWNER.pw_uid, _OWNER.pw_gid)
    return path


def _program(name: str) -> str:
    return shutil.which(name) or sys.exit(f"{name} is not installed")


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.mail_peer",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("directory", type=Path)
    parser.add_argument("--corpus", type=Path, required=True, help="see bench/corpus.py")
    parser.add_argument("--messages", type=int, default=200_000, help="default: 200000")
    parser.add_argument("--copies", action="store_true", help="index the corpus only once")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    corpus = Corpus(arguments.corpus)
    peer = Peer(arguments.directory)
    if arguments.copies:
        peer.fill(corpus, min(len(corpus), arguments.messages))
        peer.copy_messages(arguments.messages)
    else:
        peer.fill(corpus, arguments.messages)
    count, (disk, index) = peer.count(USER), peer.disk_bytes()
    mail = sum(len(corpus.message(number)) for number in range(count))
    print(
        f"{count:,} messages with {mail / 1e6:,.1f} MB take {disk / 1e6:,.1f} MB of disk"
        f" ({disk / mail:.2f} times), of which {index / 1e6:,.1f} MB are the text index"
    )


if __name__ == "__main__":
    main()
