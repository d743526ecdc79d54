"""Finds the mail domains of a cloud in its data, for backups that do not name them.

Only what the servers have written or checked counts. Users can import or append any message, and with a
foreign domain, the cloud would keep the mail for that domain.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from heapq import nlargest
from typing import Final

import msgspec

from penncloud.services.base.references import BackupCell
from penncloud.services.formats.addresses import BadAddress, ascii_domain, parse_address
from penncloud.services.mail.authentication.dkim_keys import DKIM_ROWS
from penncloud.services.mail.backups.references import entries_as
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.storage.bodies import BODY_ROWS, RAW

# How many of the latest received messages are read, unless they are large enough for a blob.
_MAX_MESSAGES: Final = 200
_OUR_RECEIVED: Final = re.compile(
    rb"from [^\r]*\r\n\tby \S+ \(PennCloud\) [^\r]*\r\n\tfor <([^\r]*)>;"
)


class _Entry(msgspec.Struct, frozen=True):
    """The fields of a backed-up message's metadata (`Entry`) needed to find domains, in all releases."""

    id: str
    sender: str
    date: float
    reference: str = ""
    return_path: str | None = None


_ENTRIES: Final = entries_as(_Entry)


def find_domains(cells: Callable[[], Iterable[BackupCell]]) -> list[str]:
    """Return the domains of sent mail, received mail and DKIM keys, the most used first."""
    uses: Counter[str] = Counter()
    received: list[tuple[float, str]] = []
    for cell in cells():
        if domain := cell.row_of(DKIM_ROWS):
            uses[domain] += 1
        elif cell.row_of(MAILBOX_ROWS):
            entry = next(filter(None, map(cell.value, _ENTRIES.values())), None)
            if entry and (entry.reference == "sent" or cell.is_in(_ENTRIES["sent"])):
                uses[_domain_of(entry.sender)] += 1
            elif entry and entry.return_path is not None:
                received.append((entry.date, entry.id))
                if len(received) > 10 * _MAX_MESSAGES:
                    received = nlargest(_MAX_MESSAGES, received)
    latest = {id_ for _, id_ in nlargest(_MAX_MESSAGES, received)}
    for cell in cells():
        if cell.row_of(BODY_ROWS) in latest and (raw := cell.value(RAW)):
            uses[_recipient_domain(raw)] += 1
    return _distinct(sorted(uses, key=lambda domain: (-uses[domain], domain)))


def _recipient_domain(message: bytes) -> str:
    """Return the domain for which our server accepted a message, from its first header, or ""."""
    header = b"\n" + message.partition(b"\r\n\r\n")[0]
    found = _OUR_RECEIVED.match(header.partition(b"\nReceived: ")[2])
    return _domain_of(found[1].decode(errors="replace")) if found else ""


def _domain_of(address: str) -> str:
    return address.rpartition("@")[2].removesuffix(">").lower() if "@" in address else ""


def _distinct(domains: Iterable[str]) -> list[str]:
    """Return the valid domains, each in its first spelling."""
    found: dict[str, str] = {}
    for domain in domains:
        with suppress(BadAddress):
            found.setdefault(ascii_domain(parse_address(f"x@{domain}").domain), domain)
    return list(found.values())
