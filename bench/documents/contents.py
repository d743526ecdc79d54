"""The people and documents with which the benchmark begins."""

from __future__ import annotations

import json
import random
import sys
from pathlib import Path
from typing import Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._main import parser as commands
from penncloud.services.cloud import Cloud
from penncloud.services.files.documents.access import User
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.entries import ROOT

TEXT_BYTES: Final = 100_000


def sample_text() -> str:
    chance = random.Random(0)
    words = ["".join(chance.choices("etaoinshrdlu", k=2 + x % 8)) for x in range(2000)]
    sections = (f"## {word}\n\n{' '.join(chance.choices(words, k=80))}.\n\n" for word in words)
    return "".join(sections)[:TEXT_BYTES]


def prepare(data: Path, people: int, result: Path) -> None:
    """Create people and three documents. Write the sessions and the paths of the sockets to a file."""

    async def create(cloud: Cloud) -> int:
        names, sessions, paths = [f"person{x}" for x in range(people)], [], {}
        for name in names:
            session = await cloud.sessions.start(await cloud.accounts.create_without_password(name))
            assert session is not None
            sessions.append(session.cookie)
        owner, *others = names
        for title in ("new", "worn", "shared"):
            file = await cloud.files.home(owner).create_file(
                ROOT, f"{title}.md", sample_text().encode()
            )
            document = await cloud.documents.open_file(User(owner), Address(owner, file.id))
            paths[title] = f"/file/document/{document.id}/socket"
        for name in others:
            await cloud.files.shares(owner).share(file, name, can_edit=True)
        result.write_text(json.dumps([sessions, paths]), "utf-8")
        return 0

    sys.exit(with_cloud(commands("job").parse_args(["job", "list", f"--data={data}"]), create))
