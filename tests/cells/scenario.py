"""Runs every operation of the table of rights with a fixed clock and randomness, and records its cells.

    python -m tests.cells.scenario [PART...]         rewrites the files in `expected`
    python -m tests.cells.scenario PART --show TEXT  prints the requests and cells of the steps with a text

A line of these files has a step, its reads and writes, and for each kind of row a digest of the written
cells. To learn why one differs, compare the output of `--show` with that in a checkout of the last commit.
"""

from __future__ import annotations

import argparse
import hashlib
import re
from collections import Counter, defaultdict
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from attrs import define, field

from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.leaving.deletions import Deletions
from tests.rights.rows import FEATURES
from tests.rights.servers import Connection, Servers
from tests.rights.table import ADMIN, APP, EDITOR, OWNER
from tests.rights.ways import begin
from tests.rights.world import World

EXPECTED = Path(__file__).with_name("expected")
_JOB_DELAY_S = 310
_DAY_S = 86400
# Libraries choose salts and private keys with their own randomness, and pictures depend on their versions.
_UNSTABLE = re.compile(
    rb'\$argon2id\$[^"]+|-----BEGIN[^"]+PRIVATE KEY-----|\A(\x89PNG|\xff\xd8\xff|RIFF).*'
    # The marks of known clients depend on the password's salt.
    rb'|"[0-9a-f]{16}":(?=\[\d+,(true|false)\])',
    re.DOTALL,
)


@define
class Step:
    """An operation on all its things. `calls` are those of the request; `cells` include those of its jobs."""

    name: str
    calls: list = field(factory=list)
    cells: list = field(factory=list)

    def finish(self, servers):
        self.calls += servers.table.calls
        if servers.table.written:
            servers.clock.advance(_JOB_DELAY_S)
            with suppress(BackupFailed):  # There is no agent.
                servers.run_jobs()
        self.cells += servers.table.written
        servers.table.calls, servers.table.written = [], []
        return self

    def cell_lines(self):
        for row, column, value in self.cells:
            yield row, f"{row} {column} {value and _UNSTABLE.sub(b'?', value)}"

    @property
    def line(self):
        counts, digests = Counter(kind for kind, *_ in self.calls), defaultdict(hashlib.sha256)
        for row, line in self.cell_lines():
            digests[row.partition(b"/")[0].decode()].update(line.encode())
        written = "".join(f" {kind}:{digests[kind].hexdigest()[:6]}" for kind in sorted(digests))
        return f"{self.name} | {counts['read']}r {counts['write']}w{written}"


@cache
def world():
    """Return a world without unfinished work, which does not depend on the tests that have run before."""
    return World(FEATURES, is_settled=True)


def _operations(feature, text=""):
    for section in feature.SECTIONS:
        for row in section.rows:
            step = Step(f"{section.name}: {row.request.splitlines()[0][:70]!a}")
            if text in step.name and not row.then:
                for thing in section.things:
                    _try(step, thing, row)
                yield step


def _try(step, thing, row):
    roles = sorted(thing.roles(row.may) - {APP}, key=lambda x: (x != EDITOR, x != thing.holder, x))
    for role in roles[:1]:
        world().count_from(1000)
        snapshot, taken = world().prepare(thing, row)
        fill = partial(world().fill, thing=thing, user=thing.user(role), taken=taken)
        servers, login = Servers(snapshot), world().login(role, thing, row.scope)
        headers = {name: fill(value) for name, value in row.headers.items()}
        begin(servers, login, fill(row.request), headers).finish()
        step.finish(servers)


def receive(servers, recipient, text="Hello"):
    """Deliver a message as another mail server does."""
    connection = Connection(servers, servers.smtp)
    connection.exchange(b"", bool)
    address = f"<{recipient}@penncloud>"
    message = f"From: zoe@example.org\r\nTo: {address}\r\nSubject: News\r\n\r\n{text}\r\n."
    envelope = "MAIL FROM:<zoe@example.org>", f"RCPT TO:{address}"
    for line in ("EHLO example.org", *envelope, "DATA", message):
        reply = connection.exchange(f"{line}\r\n".encode(), bool)
    assert reply.startswith(b"250"), reply
    connection.close()


def _lifetime():
    """What no single request does: large contents, mail from outside, expiry, and owners who leave."""
    yield Step("build the cloud", cells=world().servers.table.written)
    servers = Servers(world().present)
    send = partial(world().send, servers=servers)
    long_text = "A line of a long text\r\n" * 4000
    send(OWNER, f"PUT /dav/long.txt {long_text}")
    yield Step("upload a large file").finish(servers)
    for recipient, text in ((OWNER, "Hello"), (OWNER, long_text), ("lab", "Hello")):
        receive(servers, recipient, text)
        yield Step(f"receive {len(text)} bytes for {recipient}").finish(servers)
    for days in (1, 8, 40, 400):
        servers.clock.advance(days * _DAY_S)
        servers.run_jobs()
        yield Step(f"wait {days} days").finish(servers)
    for name, start in ((OWNER, Deletions.start), ("lab", Deletions.start_group)):
        servers = Servers(world().present)
        servers.wait(start(servers.cloud.deletions, name, new_owner=EDITOR, actor=ADMIN))
        yield Step(f"delete {name}").finish(servers)


PARTS = {each.__name__.rpartition(".")[2]: partial(_operations, each) for each in FEATURES}
PARTS["lifetime"] = lambda text="": (each for each in _lifetime() if text in each.name)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("parts", nargs="*", default=list(PARTS))
    parser.add_argument("--show", metavar="TEXT")
    arguments = parser.parse_args()
    for part in arguments.parts:
        if arguments.show is None:
            (EXPECTED / f"{part}.txt").write_text("".join(f"{x.line}\n" for x in PARTS[part]()))
            continue
        for step in PARTS[part](arguments.show):
            print(step.line, *step.calls, *(line for _, line in step.cell_lines()), sep="\n")


if __name__ == "__main__":
    main()
