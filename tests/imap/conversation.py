"""A blocking IMAP client that parses responses into values, and a Dovecot that it can talk to."""

import os
import re
import shutil
import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.imap.world import PASSWORD
from tests.waiting import PATIENCE_S

_CONFIGURATION = """
base_dir = {home}/run
log_path = {home}/log
ssl = no
stats_writer_socket_path =
mail_location = sdbox:{home}/mail
mail_fsync = never
namespace inbox {{
  inbox = yes
  separator = /
{folders}
}}
"""
_SHARED = """
mail_plugins = acl imap_acl
plugin {{
  acl = vfile:{home}/rights
}}
namespace groups {{
  type = public
  prefix = Shared/
  separator = /
  location = sdbox:{home}/groups
{folders}
}}
"""
_FOLDER = "  mailbox {0} {{\n    special_use = \\{0}\n    auto = subscribe\n  }}"
_TOKEN = re.compile(
    rb' *(?:([()])|"((?:[^"\\]|\\.)*)"|~?\{(\d+)\}\r\n|((?:\[[^\]]*\]|[^ ()"\r\n])+))'
)
_STATUS = re.compile(rb"(\S+) (OK|NO|BAD|BYE)(?: \[([^\]]*)\])?")


class Answer(NamedTuple):
    """The response to a command without the texts for people. `data` has the untagged responses."""

    status: str
    code: str
    data: list


def parse(response):
    """Return nested lists of strings (decoded as latin-1) and None. Atoms and strings are not told apart."""
    stack, at = [[]], 0
    while at < len(response) - 2:
        match = _TOKEN.match(response, at)
        if match is None:
            assert not response[at:].strip(), response
            break
        at = match.end()
        bracket, quoted, size, atom = match.groups()
        if bracket == b"(":
            stack.append([])
        elif bracket:
            stack[-2].append(stack.pop())
        elif quoted is not None:
            stack[-1].append(re.sub(rb"\\(.)", rb"\1", quoted).decode("latin-1"))
        elif size:
            at += int(size)
            stack[-1].append(response[match.end() : at].decode("latin-1"))
        else:
            stack[-1].append(None if atom == b"NIL" else atom.decode("latin-1"))
    (values,) = stack
    return values


def literal(content, prefix=b""):
    return b"%b{%d+}\r\n%b" % (prefix, len(content), content)


class Conversation:
    """Sends commands and reads their responses. The greeting is skipped."""

    def __init__(self, reader, writer):
        self._reader, self._writer = reader, writer
        self._read_response()

    def _read_response(self):
        response = line = self._reader.readline()
        while size := re.search(rb"\{(\d+)\}\r\n$", line):
            response += self._reader.read(int(size[1]))
            line = self._reader.readline()
            response += line
        assert response, "the server has closed the connection"
        return response

    def send(self, command):
        self._writer.write(
            b"a %b\r\n" % (command if isinstance(command, bytes) else command.encode())
        )
        self._writer.flush()
        data = []
        while True:
            response = self._read_response()
            status = _STATUS.match(response)
            if status is None:
                data.append(parse(response[2:]))
                continue
            tag, name, code = (each.decode() for each in status.groups(b""))
            if tag == "a":
                return Answer(name, code, data)
            data.append([name, *parse(code.encode() + b"\r\n")])


@contextmanager
def penncloud(port):
    """Talk to our server as bob."""
    with (
        socket.create_connection(("127.0.0.1", port), PATIENCE_S) as connection,
        connection.makefile("rwb") as file,
    ):
        conversation = Conversation(file, file)
        assert conversation.send(f'LOGIN bob "{PASSWORD}"').status == "OK"
        yield conversation


@contextmanager
def dovecot(shared=None):
    """Talk to a Dovecot with the folders of a new mailbox of ours. It needs no login and no port.

    `shared` has the names of folders below Shared/, with the user's rights.
    """
    # Not below the test's directory, which Dovecot's user may not be able to read.
    with tempfile.TemporaryDirectory(prefix="penncloud-dovecot-") as home:
        folders = map(_FOLDER.format, ("Archive", "Drafts", "Junk", "Sent", "Trash"))
        configuration = Path(home, "dovecot.conf")
        text = _CONFIGURATION.format(home=home, folders="\n".join(folders))
        if shared:
            folders = (f"  mailbox {name} {{\n    auto = create\n  }}" for name in shared)
            text += _SHARED.format(home=home, folders="\n".join(folders))
            rights = (f"Shared/{name}* user=bob {letters}\n" for name, letters in shared.items())
            Path(home, "rights").write_text("".join(rights))
        configuration.write_text(text)
        user = "dovecot" if os.geteuid() == 0 else None  # It refuses to read mail as root.
        if user:
            shutil.chown(home, user, user)
        with subprocess.Popen(
            ["/usr/lib/dovecot/imap", "-c", configuration],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={"USER": "bob", "HOME": home, "TZ": "UTC", "PATH": os.defpath},
            user=user,
            group=user,
        ) as process:
            conversation = Conversation(process.stdout, process.stdin)
            for command in ("SELECT INBOX", "UNSELECT", "SUBSCRIBE INBOX"):  # SELECT creates it.
                conversation.send(command)
            yield conversation
