"""Keeps the mail of aliases and groups that have no recipient once a restore has closed their forwarding."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from penncloud.services.backups.storage.restore import Substitutes
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.records import Codec
from penncloud.services.identity.rows import ALIAS_ROW, GROUP_ROW


def keep_mail(
    closed: Substitutes, codec_of: Callable[[bytes, bytes], Codec[Any]], administrator: str
) -> tuple[Substitutes, list[Consequence]]:
    """Return the cells to write instead of those in `closed` that would make mail bounce, and why."""
    cells = {}
    notes = []
    for (row, column), value in closed.items():
        name = column.decode().replace("\0", "@").removesuffix("@")
        if ALIAS_ROW.matches(row) and value is None and administrator:
            cells[row, column] = codec_of(row, column).encode((administrator,))
            text = f"Until you reopen the alias {name}, its mail goes to {administrator}."
            notes.append(Consequence("change", "kept-mail", name, text))
        elif GROUP_ROW.matches(row) and value is not None:
            codec = codec_of(row, column)
            group = codec.decode(value)
            if not (group.members or group.takes_mail_without_members):
                cells[row, column] = codec.encode(replace(group, has_mailbox=True))
                text = f"Until you reopen the forwarding of {name}, its mail stays in its shared mailbox."
                notes.append(Consequence("change", "kept-mail", name, text))
    return cells, notes
