"""The everyday requests of one user. Each raises WrongAnswer if the cloud does not give the user's data."""

from __future__ import annotations

import json
import random
import re
import secrets
import time
from collections.abc import Awaitable, Callable
from contextlib import closing
from typing import Final

from bench.corpus import Corpus
from bench.day import history
from bench.day.clients import Browser, MailProgram, SyncClient, WrongAnswer, deliver, find
from bench.grown.data import Account, file_content, file_path
from bench.grown.site import Machine

_MAIL_LINK: Final = rb'href="(/mail/inbox/\d+)'


class Visit:
    """Uses one old message, file and post, which the seed chooses."""

    def __init__(
        self, machine: Machine, account: Account, posts: int, corpus: Corpus, seed: int
    ) -> None:
        web_port, self._imap_port, self._smtp_port = machine.ports
        self._account, self._name = account, account.name
        self._browser = Browser(web_port, account.name)
        self._sync = SyncClient(web_port, account.name)
        chance = random.Random(seed)
        self._mail_word = _rare_word(corpus, account.messages, chance)
        self._file = chance.randrange(0, account.files - 199, history.FILES_PER_FOLDER)
        self._post_word = history.subject(chance.randrange(posts))
        self._link = ""

    def close(self) -> None:
        self._browser.close()
        self._sync.close()

    async def log_in(self) -> None:
        await self._browser.log_in()

    async def inbox(self) -> None:
        await self._browser.page("/mail", _MAIL_LINK)

    async def find_mail(self) -> None:
        link = await self._browser.page(f"/mail/search?q={self._mail_word}", _MAIL_LINK)
        self._link = link.decode()

    async def read_mail(self) -> None:
        await self._browser.page(self._link, b"(?i)" + self._mail_word.encode())

    async def deliver(self) -> None:
        message = history.message(self._name, secrets.randbits(48), time.time())
        await deliver(self._smtp_port, self._name, message)

    async def check_mail(self) -> None:
        login = self._imap_port, self._name, history.APP_PASSWORD
        with closing(await MailProgram.open(*login, len(self._account.messages))) as phone:
            newest = f"{phone.messages - 24}:{phone.messages}"
            find(b"ENVELOPE", await phone.command(f"FETCH {newest} (UID FLAGS ENVELOPE)"))

    async def poll(self) -> None:
        await self._sync.poll()

    async def folder(self) -> None:
        project, folder, _ = file_path(self._file)
        await self._browser.page(f"/files/{project}/{folder}/", b"data-%d.bin" % (self._file + 1))

    async def download(self) -> None:
        path = "/".join(("/remote.php/dav/files", self._name, *file_path(self._file)))
        if await self._sync.request("GET", path) != file_content(self._name, self._file):
            raise WrongAnswer(f"{path} has another content")

    async def upload(self, size: int = 3000) -> None:
        await self._sync.upload(f"project-0/{secrets.token_hex(8)}.bin", random.randbytes(size))

    async def find_file(self) -> None:
        path = re.escape("/".join(file_path(self._file))).encode()
        await self._browser.page(f"/file/search?q={history.subject(self._file)}", path)

    async def chat(self) -> None:
        await self._browser.page("/chat", rb"order\d+x|Lunch")

    async def post(self) -> None:
        body = json.dumps({"id": secrets.token_hex(16), "text": "Lunch at noon?"}).encode()
        headers = {"Content-Type": "application/json"}
        await self._browser.request("POST", "/chat/c/general/messages", body, headers)

    async def find_post(self) -> None:
        marked = b"<mark[^>]*>" + self._post_word.encode()
        await self._browser.page(f"/search?kind=message&q={self._post_word}", marked)


REQUESTS: Final[dict[str, Callable[[Visit], Awaitable[None]]]] = {
    "login and home page": Visit.log_in,
    "inbox page": Visit.inbox,
    "finding a mail": Visit.find_mail,
    "reading it": Visit.read_mail,
    "delivery": Visit.deliver,
    "a phone checks mail": Visit.check_mail,
    "poll of a sync client": Visit.poll,
    "folder page": Visit.folder,
    "download": Visit.download,
    "finding a file": Visit.find_file,
    "upload": Visit.upload,
    "chat page": Visit.chat,
    "finding a post": Visit.find_post,
    "posting": Visit.post,
}


def _rare_word(corpus: Corpus, numbers: range, chance: random.Random) -> str:
    """Return a word of one plain message. Each seed takes the same message, from any of its repetitions."""

    def words(number: int) -> set[bytes]:
        head, _, body = corpus.message(number).partition(b"\r\n\r\n")
        return set() if re.search(rb"(?i)text/html|multipart", head) else set(body.split())

    for first in chance.sample(numbers[:200], 200):
        number = chance.choice(range(first, numbers.stop, len(corpus)))
        if own := words(number) - words(number + len(corpus)):
            return max(sorted(own), key=len).decode()
    raise SystemExit("the corpus has no rare words")
