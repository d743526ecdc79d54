"""What the everyday requests cost: round trips to the store, and calls of our own functions and templates.

    python -m tests.cells.costs              rewrites `expected/costs.txt`
    python -m tests.cells.costs --show TEXT  prints the reads and the most frequent calls of some requests

Each request is measured on a server that has not seen it, when it is repeated, and after a change.
A read with an empty row asks for the stamps of the rows that follow it.
"""

import argparse
import sys
from collections import Counter
from functools import cache, partial
from pathlib import Path

from attrs import frozen

import penncloud
from tests.cells.scenario import EXPECTED, receive, world
from tests.rights.servers import Servers
from tests.rights.table import OWNER

RECORD = EXPECTED / "costs.txt"
# Libraries do not count, because their versions differ. Neither do comprehensions, which Python 3.12 inlines.
_OURS = (str(Path(penncloud.__file__).parent), "<template>")
_ITEMS = 30
_FILES = "/remote.php/dav/files/owner"
_DELIVER = "SMTP"
_POST = 'POST /chat/c/general/messages {"id": "0a000000-0000-4000-8000-00000000$fresh", "text": "Hello"}'
_UPLOAD = f"PUT {_FILES}/Own/$fresh.txt Hello"
# With the change that each has to show.
_REQUESTS = {
    "GET /": _DELIVER,
    "GET /mail": _DELIVER,
    "GET /mail/inbox/1": None,
    "GET /chat": _POST,
    "GET /files/Own/": _UPLOAD,
    "GET /calendar": None,
    "GET /contacts": None,
    f"PROPFIND {_FILES}/ <propfind><prop><getetag/></prop></propfind>": _UPLOAD,
    f"GET {_FILES}/mine.txt": None,
    "IMAP SELECT INBOX ; FETCH 1:* FLAGS": _DELIVER,
    _POST: None,
    _UPLOAD: None,
    _DELIVER: None,
}


@frozen
class Cost:
    name: str
    requests: list
    calls: Counter

    @property
    def round_trips(self):
        counts = Counter(kind for kind, *_ in self.requests)
        return f"{counts['read']}r {counts['write']}w"

    @property
    def line(self):
        return f"{self.name} | {self.round_trips} | {self.calls.total()}"


def _send(servers, request):
    if request == _DELIVER:
        receive(servers, OWNER, f"Number {servers.table.version}")
    else:
        world().send(OWNER, request, headers={"depth": "0"}, servers=servers)


@cache
def _snapshot():
    servers = Servers(world().present)
    world().count_from(2000)
    _send(servers, "POST /account/checklists/hide checklist=user")  # It is for the first days.
    for request in (_DELIVER, _POST, _UPLOAD) * _ITEMS:
        _send(servers, request)
        servers.clock.advance(1)
    servers.run_jobs()
    return servers.snapshot()


def _measure(servers, request, state):
    calls = Counter()

    def count(frame, event, _):
        code = frame.f_code
        if event == "call" and code.co_filename.startswith(_OURS) and code.co_name[-5:] != "comp>":
            calls[code.co_qualname] += 1

    servers.table.calls = []
    sys.setprofile(count)
    try:
        _send(servers, request)
    finally:
        sys.setprofile(None)
    return Cost(f"{' '.join(request.split()[:2])}, {state}", list(servers.table.calls), calls)


def _costs_of(request):
    servers = Servers(_snapshot())
    world().count_from(1000)
    measure = partial(_measure, servers, request)
    yield measure("first")
    for _ in range(3):
        _send(servers, request)
    yield measure("repeated")
    if change := _REQUESTS[request]:
        _send(servers, change)
        yield measure("changed")


def costs(text=""):
    for request in _REQUESTS:
        if text in request:
            list(_costs_of(request))  # This fills the caches that all servers of a process share.
            yield from _costs_of(request)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--show", metavar="TEXT")
    text = parser.parse_args().show
    if text is None:
        RECORD.write_text("".join(f"{each.line}\n" for each in costs()))
        return
    for each in costs(text):
        print(each.line, *each.requests, *each.calls.most_common(20), sep="\n  ")


if __name__ == "__main__":
    main()
