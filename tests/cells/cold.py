"""What everyday requests and their jobs cost on a server that has just started, in accounts of two sizes.

    python -m tests.cells.cold [SMALL LARGE]    prints a table for so many mails, files and chat messages

From 400 items on, all pages are full, so the answers have the same length.
"""

import cProfile
import sys
from collections import Counter
from functools import partial
from pathlib import Path

from attrs import evolve
from msgspec.structs import replace

import penncloud
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.migrations import DataVersion
from penncloud.services.chat import model
from penncloud.services.files.tree.cells import new_id, put_entry
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.tree.folder_sizes import add_to_sizes
from penncloud.services.mail.mailbox.additions import MAX_IMPORTED, NewEntry
from penncloud.services.mail.message.summary import summarize
from tests.cells.scenario import receive, world
from tests.harness.memory_table import READS
from tests.rights.servers import Servers
from tests.rights.table import OWNER

UNITS = ("round trips", "cells", "bytes read", "bytes written", "calls")
_OURS = (str(Path(penncloud.__file__).parent), "<template>")
_FILES_PER_FOLDER = 20
_FOLDERS_PER_FOLDER = 10
_MAIL = b"From: z@example.org\r\nSubject: report\r\n\r\nHi"
REQUESTS = {
    "home": "GET /",
    "inbox": "GET /mail",
    "read a mail": "GET /mail/inbox/100",
    "star": "POST /mail/inbox/star star=100",
    "mark as read": "POST /mail/inbox/mark uid=100&uid=101&as=read",
    "archive": "POST /mail/inbox/move uid=100&to=archive",
    "delete": r"IMAP SELECT INBOX ; UID STORE 100 +FLAGS (\Deleted) ; EXPUNGE",
    "delivery": "",
    "send": 'POST /api/v1/mail/send {"to": ["newcomer"]}',
    "unread view": "GET /mail/unread",
    "label view": "GET /mail/label-work",
    "phone": 'IMAP LIST "" * ; STATUS INBOX (UNSEEN) ; SELECT INBOX ; FETCH 1:99 FLAGS ; IDLE',
    "sync poll": "PROPFIND /remote.php/dav/files/owner/",
    "upload": "PUT /dav/0/new.txt minutes",
    "download": "GET /dav/0/report-0.txt",
    "rename": "MOVE /dav/0/report-0.txt",
    "folder": "GET /files/0/",
    "recent files": "GET /file/recent",
    "file by name": "GET /file/search?q=report-77.",
    "file by word": "GET /file/search?q=minutes",
    "chat": "GET /chat",
    "post": 'POST /api/v1/chat/channels/general/messages {"text": "Hello"}',
    "chat search": "GET /search?q=report&kind=message",
    "everything, common word": "GET /search?q=report",
    "everything, missing word": "GET /search?q=zebra",
}


async def _add_mails(cloud, count):
    """Threads have three messages. Half of the messages are unread, and a fifth has a label."""
    summary = summarize(_MAIL, len(_MAIL))
    for numbers in chunks(range(count), MAX_IMPORTED):
        entries = []
        for number in numbers:
            writer = await cloud.mail.bodies.open()
            await writer.write(_MAIL)
            await writer.finish([f"inbox/{OWNER}"])
            await writer.settle()
            own = evolve(summary, message_id=f"<{number}@x>", references=(f"<t{number // 3}@x>",))
            flags = frozenset(["\\Seen"][: number % 2] + ["work"][number % 5 :])
            key, date = writer.message_id, 1.6e9 + 100 * number
            entries.append(NewEntry(key, key, own, flags=flags, date=date))
        await cloud.mail.mailbox(OWNER).additions.add_imported("inbox", entries)


async def _add_files(cloud, count):
    """The files share a content, so that only one has to be uploaded and read."""
    home, tree, folders = cloud.files.home(OWNER), cloud.files.as_owner(OWNER), [ROOT]
    original = await home.resolve(["original.txt"])
    for place, numbers in enumerate(chunks(range(count), _FILES_PER_FOLDER)):
        folder = await home.create_folder(folders[place // _FOLDERS_PER_FOLDER], str(place))
        folders.append(folder.id)
        operations = add_to_sizes((await tree.folder(folder.id), original.size * len(numbers)))
        for number in numbers:
            file = replace(original, id=new_id(cloud.environment), name=f"report-{number}.txt")
            operations += put_entry(replace(file, folder=folder.id, modified=1.6e9 + number))
        await tree.mutate(operations)
    await cloud.files.words(OWNER).scan_again()


async def _add_posts(cloud, count):
    row = model.channel_row(cloud.table, model.GENERAL_ID)
    for number in range(count):
        message = model.Message("reader", f"report {number}", 1.6e9 + number)
        await row.mutate([model.MESSAGES.append(message), model.COUNT.add(1)])


def send(servers, name):
    if name == "delivery":
        receive(servers, OWNER)
    else:
        headers = {"depth": "0", "destination": "/dav/0/renamed.txt"}
        world().send(OWNER, REQUESTS[name], headers=headers, servers=servers)


def run_jobs(servers):
    for _ in range(2):
        servers.clock.advance(400)
        servers.run_jobs()


def account(size):
    """Return a snapshot in which all jobs have ended. Nobody has searched yet."""
    servers = Servers(world().present)
    cloud = servers.cloud
    servers.wait(cloud.migrations.advance(DataVersion(*[cloud.migrations.latest] * 3)))
    world().send(OWNER, "PUT /dav/original.txt minutes", servers=servers)
    run_jobs(servers)
    for add in (_add_mails, _add_files, _add_posts):
        servers.wait(add(cloud, size))
    for name in ("inbox", "post", "phone"):
        send(servers, name)
        run_jobs(servers)
    return servers.snapshot()


def _count(servers, work):
    counts = Counter()

    def note(request, answer):
        cells = [answer] if request.kind == "get" and answer else getattr(answer, "cells", ())
        counts["cells"] += len(cells)
        counts["bytes read"] += sum(len(each.col) + len(each.value) for each in cells)

    table = servers.table
    table.calls, table.written, hook = [], [], table.after(READS, note)
    with cProfile.Profile(builtins=False) as profile:
        work(servers)
    hook.stop()
    # Python 3.15 lists built-in functions anyway, with their names as `code`.
    functions = [x for x in profile.getstats() if not isinstance(x.code, str)]
    counts["calls"] = sum(x.callcount for x in functions if x.code.co_filename.startswith(_OURS))
    counts["round trips"] = len(table.calls)
    counts["bytes written"] = sum(len(col) + len(value or b"") for _, col, value in table.written)
    return counts


def costs(snapshot, name, *, with_jobs=True):
    """Return the counts of a request, and those of its jobs if it changes something."""
    servers = Servers(snapshot)
    found = {name: _count(servers, partial(send, name=name))}
    if with_jobs and any(row.startswith(b"jobs") for row, _, _ in servers.table.written):
        found[f"{name}, jobs"] = _count(servers, run_jobs)
    return found


def print_table(snapshots):
    print(f"| request | {' | '.join(UNITS)} |\n|---{'|---' * len(UNITS)}|")
    for request in REQUESTS:
        send(Servers(snapshots[0]), request)  # This loads its templates.
        counts = [costs(each, request) for each in snapshots]
        for name in counts[-1]:
            pairs = (" → ".join(f"{x.get(name, Counter())[y]:,}" for x in counts) for y in UNITS)
            print(f"| {name} | {' | '.join(pairs)} |", flush=True)


if __name__ == "__main__":
    print_table([account(int(each)) for each in sys.argv[1:] or (1000, 20_000)])
