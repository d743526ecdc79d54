"""The private name of IMAPClient that we use. If a release drops it, we use the public method instead."""

from __future__ import annotations

import re
from typing import Any, Final

from imapclient.exceptions import IMAPClientError

# Flags, delimiter, and the name with or without quotes (RFC 3501, 7.2.2).
_LISTED: Final = re.compile(
    rb'\(([^)]*)\) +(?:"\\?(.?)"|NIL) +(?:"((?:[^"\\]|\\.)*)".*|(.+))', re.I
)


def list_folders(client: Any) -> list[tuple[set[str], str, bytes]]:
    """Return the flags in lower case, the delimiter and the name of each folder.

    The library's parser fails on names that need no quotes, such as `a[b` and `NIL`.
    """
    if not hasattr(client, "_imap"):
        return [_from_parsed(*each) for each in client.list_folders()]
    status, lines = client._imap.list('""', "*")
    if status != "OK":
        raise IMAPClientError(f"LIST failed: {lines[0].decode(errors='replace')}")
    listed = []
    for line in filter(None, lines):
        text, literal = line if isinstance(line, tuple) else (line, None)
        match = _LISTED.fullmatch(text)
        if match is None:
            raise IMAPClientError(f"invalid answer to LIST: {text.decode(errors='replace')}")
        flags = set(match[1].decode("ascii", "replace").lower().split())
        name = match[4] if match[3] is None else re.sub(rb"\\(.)", rb"\1", match[3])
        listed.append((flags, (match[2] or b"").decode("latin-1"), literal or name))
    return listed


def _from_parsed(
    flags: tuple[bytes, ...], delimiter: bytes | None, name: bytes | str | None
) -> tuple[set[str], str, bytes]:
    """Convert a result of the library, which has turned the name `2026` into text and `NIL` into None."""
    lower_flags = {each.decode("ascii", "replace").lower() for each in flags}
    raw_name = name if isinstance(name, bytes) else (name or "NIL").encode()
    return lower_flags, (delimiter or b"").decode("latin-1"), raw_name
