"""The workload on a document that people write together."""

from __future__ import annotations

import contextlib
import random
from collections import Counter

from penncloud.services.cloud import Cloud
from penncloud.services.files.documents import access
from penncloud.services.files.documents.differences import Replacement
from penncloud.services.files.documents.renewal import renew
from penncloud.services.files.documents.replica import Replica
from penncloud.services.files.documents.rows import Change
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.entries import ROOT, Changed, Entry, NameTaken
from penncloud.services.files.writing.uploads import Uploads
from tests.harness.checkers.history import Outcome
from tests.harness.checkers.workload import User, Workload, must_succeed
from tests.harness.clouds import cloud_on


class Documents(Workload):
    """Editors and sync clients add lines to one file, while others save and renew its document.

    Each confirmed line is in the file once, and each other line at most once.
    """

    name = "documents"

    _FILE = "minutes.md"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._owner = f"{prefix}writer"
        self._cloud: Cloud | None = None
        self.found: list[str] = []

    def _services(self, user: User) -> Cloud:
        self._cloud = self._cloud or cloud_on(user.access.table, user.access.environment)
        return self._cloud

    async def _read_file(self, user: User) -> tuple[Entry, str]:
        tree = self._services(user).files.as_owner(self._owner)
        while (file := await tree.find(ROOT, self._FILE)) is None:
            with contextlib.suppress(NameTaken):  # Another user was faster.
                await Uploads(tree).write_file(ROOT, self._FILE, b"\n")
        return file, b"".join([piece async for piece in tree.read(file)]).decode()

    async def _open(self, user: User) -> str:
        file, _ = await self._read_file(user)
        documents, address = self._services(user).documents, Address(self._owner, file.id)
        return (await documents.open_file(access.User(self._owner), address)).id

    async def step(self, user: User) -> None:
        line = user.unique_value().decode()
        if user.rng.random() < 0.2:
            await self.invoke(user, self._FILE, "save", (), self._save(user))
        else:
            add = self._upload if user.rng.random() < 0.2 else self._type
            await self.invoke(user, self._FILE, "add", (line,), add(user, line))

    async def _type(self, user: User, line: str) -> bool:
        row = self._services(user).documents.row(await self._open(user))
        replica = await Replica.load(user.access.environment, row)
        at = user.rng.choice((0, len(str(replica.text))))
        update = replica.text.replace([Replacement(at, at, f"{line}\n")])
        await replica.append([Change(self._owner, update)])
        return True

    async def _upload(self, user: User, line: str) -> bool:
        file, text = await self._read_file(user)
        uploads = Uploads(self._services(user).files.as_owner(self._owner))
        try:
            await uploads.write_file(
                ROOT, file.name, f"{text}{line}\n".encode(), replace=file.version
            )
        except Changed, NameTaken:
            return False
        return True

    async def _save(self, user: User) -> str:
        replica = await self._services(user).documents.save(await self._open(user))
        if user.rng.random() < 0.3:
            await renew(user.access.environment, replica.cut())
        return str(replica.text)

    async def settle(self, user: User) -> None:
        text = await must_succeed("save the document", self._save(user))
        _, content = await must_succeed("read the file", self._read_file(user))
        if text != content:
            self.report("the document differs from its file")
        self.found = content.split()

    def check(self) -> list[str]:
        counts = Counter(self.found)
        for each in self.history.operations:
            if each.kind == "add":
                count = counts.pop(each.arguments[0], 0)
                is_confirmed = each.outcome is Outcome.DONE and each.result is True
                if not is_confirmed <= count <= 1:
                    self.report(f"{each} is in the file {count} times")
        for line in counts:
            self.report(f"{line} was never added")
        return self.violations
