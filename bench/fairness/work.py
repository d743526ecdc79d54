"""The long requests. Each leaves the inbox and the files as it has found them."""

from __future__ import annotations

import base64
import html
import json
import random
import re
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from datetime import UTC, datetime
from itertools import repeat
from pathlib import Path
from typing import Final

from attrs import frozen

from bench.day import history
from bench.day.setups import growing_pauses_s
from bench.fairness.clients import TIMEOUT_S, Dav, Imap
from penncloud.services.files.tree.entries import ROOT
from tests.processes.cluster import RunningCluster
from tests.processes.user import User

OWNER: Final = "ada"
_ATTACHMENT_BYTES: Final = 18_000_000
_LARGE_FILE_MB: Final = 200
# More commands would fill the buffers of the connection, because the client reads only afterwards.
_PIPELINED: Final = 20_000


@frozen
class Work:
    """Methods put their long requests into `with self.measure(name)`."""

    cluster: RunningCluster
    items: int
    measure: Callable[[str], AbstractContextManager[None]]

    def _imap(self) -> Imap:
        return Imap(self.cluster.document.imap[0].port, OWNER)

    def _dav(self) -> Dav:
        return Dav(self.cluster.document.lb[0].port, OWNER)

    def _browser(self) -> User:
        user = User(self.cluster.url, OWNER, timeout_s=TIMEOUT_S)
        user.log_in(history.PASSWORD)
        return user

    def _command(self, imap: Imap, command: str, min_lines: int = 0) -> None:
        with self.measure(f"IMAP {command}"):
            if imap.run(command) < min_lines:
                raise SystemExit(f"{command}: the response is too short")

    def _download(self, name: str, user: User, path: str) -> None:
        with self.measure(name), user.open("GET", path) as response:
            if response.status != 200:
                raise SystemExit(f"GET {path}: {response.status}")
            while response.read(1024 * 1024):
                pass

    def _change(self, name: str, user: User, action: str, folder: str) -> None:
        """Change all messages of a folder, as the script of webmail does."""
        change = {"action": action, "folder": folder, "last_uid": 2**31}
        headers = {"content-type": "application/json"}
        with self.measure(name):
            while not change.get("is_undo"):
                answer = user.request(
                    "POST", "/mail/change", [json.dumps(change).encode()], headers
                )
                change = json.loads(html.unescape(_find(r'data-next="([^"]+)"', answer.body)))

    def fetch(self) -> None:
        imap = self._imap()
        self._command(imap, "SELECT INBOX")
        for items in ("FLAGS", "ENVELOPE", "BODY.PEEK[]"):
            self._command(imap, f"FETCH 1:* {items}", self.items)
        count = min(self.items, _PIPELINED)
        with self.measure(f"IMAP {count:,} commands at once"):
            imap.run("NOOP", before=b"a CHECK\r\n" * count)

    def search(self) -> None:
        imap = self._imap()
        imap.run("SELECT INBOX")
        self._command(imap, "SEARCH ALL")
        self._command(imap, "SEARCH LARGER 100")
        self._command(imap, "SEARCH TEXT order")
        self._command(imap, "SORT (SUBJECT) UTF-8 ALL")
        self._command(imap, "THREAD REFERENCES UTF-8 ALL")

    def store(self) -> None:
        imap, other = self._imap(), self._imap()
        imap.run("SELECT INBOX")
        other.run("SELECT INBOX")
        self._command(imap, "STORE 1:* +FLAGS (\\Flagged)", self.items)
        with self.measure("IMAP NOOP of another session after that"):
            other.run("NOOP")
        self._change("webmail: remove all stars", self._browser(), "unstarred", "inbox")

    def move(self) -> None:
        imap = self._imap()
        imap.run("SELECT INBOX")
        self._command(imap, "COPY 1:* Archive")
        imap.run("SELECT Archive")
        self._command(imap, "MOVE 1:* Trash", self.items)
        user = self._browser()
        self._download("webmail: the folder that they have left", user, "/mail/archive")
        imap.run("SELECT Trash")
        imap.run("STORE 1:* +FLAGS.SILENT (\\Deleted)")
        self._command(imap, "EXPUNGE", self.items)

    def message(self) -> None:
        imap, user, raw = self._imap(), self._browser(), _large_message()
        with self.measure(f"IMAP APPEND of {len(raw) / 1e6:.0f} MB"):
            imap.run(b"APPEND Sent {%d+}\r\n%b" % (len(raw), raw))
        imap.run("SELECT Sent")
        self._command(imap, "FETCH * (BODYSTRUCTURE BINARY.PEEK[2])")
        path = _find(r'href="(/mail/sent/\d+)', user.get("/mail/sent"))
        self._download("webmail: show that message", user, path)
        self._download("webmail: its attachments as zip", user, f"{path}/attachments")

    def files(self) -> None:
        project, folder, _ = history.file_path(0, self.items)
        with self.measure("PROPFIND of a folder"):
            self._dav().run("PROPFIND", f"{project}/{folder}/", depth="1")
        user = self._browser()
        self._download("files by date", user, f"/files/{project}/{folder}/?sort=modified")
        self._download("search for file names", user, "/file/search?q=note")
        self._download("zip download", user, f"/file/zip?folder={ROOT}")

    def transfer(self) -> None:
        user, piece, size = self._browser(), random.Random(1).randbytes(1_000_000), _LARGE_FILE_MB
        with self.measure(f"upload of {size} MB"):
            user.upload_stream("film", size * len(piece), repeat(piece, size))
        self._download(f"download of {size} MB", user, "/files/film")
        self._dav().run("DELETE", "film")
        user.post_form("/file/trash/empty", {})

    def copy(self) -> None:
        # The load balancer would not wait so long for the response.
        dav = Dav(self.cluster.document.http[0].port, OWNER)
        user, project = self._browser(), history.file_path(0)[0]
        with self.measure("COPY of a folder"):
            dav.run("COPY", f"{project}/", destination="/dav/copy/")
        with self.measure("delete it, and empty the trash"):
            dav.run("DELETE", "copy/")
            user.post_form("/file/trash/empty", {})
            self.cluster.penncloud("job", "retry", "files-cleanup", OWNER)
            wait_for_jobs(self.cluster)

    def export(self) -> None:
        self._download("export of the account", self._browser(), "/account/export")

    def backup(self) -> None:
        with tempfile.TemporaryDirectory(prefix="penncloud-bench-") as name, self.measure("backup"):
            self._penncloud("backup", name)

    def mbox(self) -> None:
        with tempfile.TemporaryDirectory(prefix="penncloud-bench-") as name:
            path = Path(name) / "mbox"
            with path.open("wb") as file:
                file.writelines(_mbox(self.items))
            with self.measure("import of an mbox file, and its index"):
                self._penncloud("import", "mbox", "--folder=Imported", OWNER, str(path))
                wait_for_jobs(self.cluster)
        with self.measure("IMAP DELETE of that folder"):
            self._imap().run("DELETE Imported")

    def _penncloud(self, *arguments: str) -> None:
        data = f"--data={self.cluster.layout.root}"
        self.cluster.command([*arguments, data], timeout_s=TIMEOUT_S)


GROUPS: Final = {
    each.__name__: each
    for each in (
        Work.fetch,
        Work.search,
        Work.files,
        Work.export,
        Work.backup,
        Work.store,
        Work.message,
        Work.transfer,
        Work.move,
        Work.copy,
        Work.mbox,
    )
}


def wait_for_jobs(cluster: RunningCluster) -> None:
    """Return when no job runs or is due."""
    for pause_s in growing_pauses_s():
        jobs = json.loads(cluster.penncloud("job", "list", "--json").stdout)["jobs"]
        now = datetime.now(UTC)
        if not any(job["server"] or datetime.fromisoformat(job["due"]) <= now for job in jobs):
            return
        time.sleep(pause_s)


def _find(pattern: str, page: bytes) -> str:
    found = re.search(pattern, page.decode())
    if found is None:
        raise SystemExit(f"unexpected page: {page[:200]!r}")
    return found[1]


def _large_message() -> bytes:
    attachment = base64.encodebytes(random.Random(1).randbytes(_ATTACHMENT_BYTES))
    lines = (
        b'Subject: Film\nMIME-Version: 1.0\nContent-Type: multipart/mixed; boundary="b"\n',
        b"--b\nContent-Type: text/plain\n\nHere it is.",
        b"--b\nContent-Type: video/mp4; name=film.mp4\nContent-Transfer-Encoding: base64\n",
        attachment + b"--b--\n",
    )
    return b"\n".join(lines).replace(b"\n", b"\r\n")


def _mbox(count: int) -> Iterator[bytes]:
    now = time.time()
    for number in range(count):
        raw = history.message(f"old{now:.0f}", number, now - count + number)
        yield b"From someone Thu Jan  1 00:00:00 2026\n%b\n" % raw.replace(b"\r\n", b"\n")
