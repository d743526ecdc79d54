"""Reader for the mail of an account on an IMAP server.

Messages are fetched by their sequence numbers. These stay the same while a folder is selected, because a
server must not report deletions during FETCH (RFC 3501, 7.4.1).
"""

from __future__ import annotations

import re
import ssl
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import Any, Final

import msgspec
from imapclient import IMAPClient, imap_utf7
from imapclient.exceptions import IMAPClientAbortError, IMAPClientError, LoginError

from penncloud.platform.addresses import normal_host
from penncloud.services.formats.sources import PIECE_BYTES, Skipped, SourceError, Unreadable
from penncloud.services.mail.imports.exchange import NonMailItems
from penncloud.services.mail.imports.folder_names import ALL, decode_name, target_name
from penncloud.services.mail.imports.imapclient_internals import list_folders
from penncloud.services.mail.imports.source import (
    Content,
    SourceFolder,
    SourceMessage,
    as_keywords,
    failed_message,
    note_message,
)

_TIMEOUT_S: Final = 60.0
_ITEMS: Final = ("FLAGS", "INTERNALDATE", "RFC822.SIZE", f"BODY.PEEK[]<0.{PIECE_BYTES}>")
# Messages whose UIDs or contents are fetched at once.
_UIDS_PER_FETCH: Final = 100
_MESSAGES_PER_FETCH: Final = 10
# Messages with problems that the next import tries again.
_MAX_FAILED: Final = 1000
_SYSTEM_FLAGS: Final = frozenset({"\\Seen", "\\Answered", "\\Flagged", "\\Draft", "\\Deleted"})
# Folders without messages, and Gmail's views of messages that are also in "All Mail".
_WITHOUT_MESSAGES: Final = frozenset({"\\noselect", "\\nonexistent"})
_VIEWS: Final = frozenset({"\\flagged", "\\important"})
# Connections for one folder. A damaged message takes two.
_MAX_CONNECTIONS: Final = 20


class _Checkpoint(msgspec.Struct, frozen=True, array_like=True):
    """The messages up to `uid` were read. Those with problems are in `failed`."""

    validity: int
    uid: int = 0
    failed: tuple[int, ...] = ()

    def has(self, uid: int) -> bool:
        return uid <= self.uid and uid not in self.failed


class _Scan:
    """Remembers the progress in a folder when the connection is replaced.

    `fetching` are the UIDs that were requested last. `suspects` were requested when a connection broke.
    """

    def __init__(self, done: _Checkpoint | None) -> None:
        self.progress = 0.0
        self.fetching: list[int] = []
        self.suspects: set[int] = set()
        self._done = done or _Checkpoint(0)
        self._last_uid = 0
        self._is_recorded = True

    def start(self, validity: int) -> None:
        """Forget the UIDs if they may mean other messages now (RFC 3501, 2.3.1.1)."""
        if not validity or validity != self._done.validity:
            self._done, self._last_uid = _Checkpoint(validity), 0

    def needs(self, uid: int) -> bool:
        return uid > self._last_uid and not self._done.has(uid)

    def finish(self, uid: int | None, *, is_failed: bool) -> None:
        """Record a message. The checkpoint does not pass a failure that it cannot list."""
        done = self._done
        failed = tuple(each for each in done.failed if each != uid)
        if uid is None or (is_failed and len(failed) >= _MAX_FAILED):
            self._is_recorded = False
        elif self._is_recorded:
            failed = (*failed, uid) if is_failed else failed
            self._done = _Checkpoint(done.validity, max(uid, done.uid), failed)
        self._last_uid = uid or self._last_uid

    def checkpoint(self) -> bytes:
        return msgspec.json.encode(self._done)


class ImapAccount:
    """An account on an IMAP server. Without `tls`, others can read the password on the way."""

    def __init__(
        self, host: str, port: int, login: str, password: str, *, tls: bool = True
    ) -> None:
        self.id = f"{login}@{host}:{port}"
        self._host = normal_host(host)
        self._port = port
        self._login = login
        self._password = password
        self._tls = tls
        self._client: Any = None
        self._raw_names: dict[str, bytes] = {}
        self._top_names: dict[str, str] = {}
        self._greeting = b""

    def folders(self) -> Sequence[SourceFolder | Skipped]:
        """Connect, and return the folders of the user. Those with copies are the last ones."""
        with self._source_errors():
            self._connect()
            prefix, foreign = self._namespaces()
            listed = list_folders(self._client)
        if not any(name.upper() == b"INBOX" for _, _, name in listed):
            listed.insert(0, (set(), "", b"INBOX"))
        has_all = any(ALL.lower() in flags for flags, _, _ in listed)
        found: list[SourceFolder] = []
        skipped: list[Skipped] = []
        for flags, delimiter, raw_name in listed:
            name = decode_name(raw_name)
            if flags & _WITHOUT_MESSAGES or (has_all and flags & _VIEWS):
                continue
            if raw_name.startswith(foreign):
                skipped.append(Skipped(name, "it belongs to others", is_failure=False))
                continue
            own_name = decode_name(raw_name.removeprefix(prefix))
            path = own_name.split(delimiter) if delimiter else [own_name]
            special_uses = [flag.title() for flag in sorted(flags)]
            found.append(SourceFolder(name, target_name(path, special_uses), ALL in special_uses))
            self._top_names[name] = path[0]
            self._raw_names[name] = raw_name if raw_name.isascii() else imap_utf7.encode(name)
        return [*sorted(found, key=lambda folder: folder.has_copies), *skipped]

    def _connect(self) -> None:
        self.close()
        context = ssl.create_default_context() if self._tls else None
        self._client = IMAPClient(
            self._host, self._port, ssl=self._tls, ssl_context=context, timeout=_TIMEOUT_S
        )
        self._greeting = self._client.welcome or b""
        self._client.normalise_times = False  # Keep the time zones.
        self._client.use_uid = False
        self._client.folder_encode = False  # One invalid name would make the whole list unreadable.
        if f"{self._login}{self._password}".isascii():
            self._client.login(self._login, self._password)
        else:
            self._client.plain_login(self._login, self._password)

    def _namespaces(self) -> tuple[bytes, tuple[bytes, ...]]:
        """Return the prefixes of the user's own and of all other folders (RFC 2342)."""
        if not self._client.has_capability("NAMESPACE"):
            return b"", ()
        found = self._client.namespace()
        foreign = [prefix for prefix, _ in (*(found.other or ()), *(found.shared or ())) if prefix]
        return found.personal[0][0] if found.personal else b"", tuple(foreign)

    def messages(
        self, folder: SourceFolder, max_bytes: int, checkpoint: bytes
    ) -> Iterator[SourceMessage]:
        """Connect again if the connection breaks. Dovecot closes it when a message is damaged."""
        scan = _Scan(msgspec.json.decode(checkpoint, type=_Checkpoint) if checkpoint else None)
        non_mail = NonMailItems(self._top_names[folder.name], self._greeting)
        for _ in range(_MAX_CONNECTIONS):
            with self._source_errors():
                if self._client is None:
                    self._connect()
                try:
                    yield from self._messages(folder, max_bytes, scan, non_mail)
                    return
                except (IMAPClientAbortError, OSError) as error:
                    cause = _text(error)
                    self.close()
                except IMAPClientError as error:
                    raise Unreadable(
                        f"the server does not send the folder: {_text(error)}"
                    ) from error
            if len(scan.fetching) == 1 and scan.fetching[0] in scan.suspects:
                scan.finish(scan.fetching[0], is_failed=True)
                problem = (
                    f"the server closes the connection instead of sending the message: {cause}"
                )
                yield failed_message(
                    f"{folder.name}, UID {scan.fetching[0]}", scan.progress, problem
                )
            scan.suspects.update(scan.fetching)
            scan.fetching = []
        raise Unreadable(f"the connection broke {_MAX_CONNECTIONS} times: {cause}")

    def _messages(
        self, folder: SourceFolder, max_bytes: int, scan: _Scan, non_mail: NonMailItems
    ) -> Iterator[SourceMessage]:
        status = self._client.select_folder(self._raw_names[folder.name], readonly=True)
        total = status[b"EXISTS"]
        scan.start(status.get(b"UIDVALIDITY", 0))
        for first in range(1, total + 1, _UIDS_PER_FETCH):
            numbers = range(first, min(first + _UIDS_PER_FETCH, total + 1))
            uids = {
                number: item.get(b"UID") for number, item in self._fetch(numbers, ["UID"]).items()
            }
            new = [number for number, uid in uids.items() if uid is None or scan.needs(uid)]
            step = 1 if scan.suspects.intersection(uids.values()) else _MESSAGES_PER_FETCH
            for start in range(0, len(new), step):
                batch = new[start : start + step]
                scan.fetching = [uid for number in batch if (uid := uids[number])]
                for number, item in self._fetch(batch, _ITEMS).items():
                    content, problem = self._read(number, item, max_bytes)
                    uid, date = uids[number], item.get(b"INTERNALDATE")
                    flags = _flags(item.get(b"FLAGS") or ())
                    if not problem and non_mail.leave_out(content.head(), flags):
                        content.close()
                        scan.finish(uid, is_failed=non_mail.may_be_mail)
                        continue
                    scan.finish(uid, is_failed=bool(problem))
                    scan.progress = number / total
                    yield SourceMessage(
                        position=f"{folder.name}, "
                        + (f"UID {uid}" if uid else f"message {number}"),
                        progress=scan.progress,
                        content=content,
                        flags=flags,
                        date=_seconds(date),
                        problem=problem,
                        checkpoint=scan.checkpoint(),
                    )
                scan.fetching = []
        for note in non_mail.notes(folder.name, is_empty=not total):
            yield note_message(note, 1.0, scan.checkpoint())

    def _fetch(self, numbers: Sequence[int], items: Sequence[str]) -> dict[int, dict[bytes, Any]]:
        """Return items of messages. Of a message that the server cannot read, return nothing."""
        try:
            found = self._client.fetch(numbers, items)
        except IMAPClientAbortError:
            raise  # The connection is lost.
        except IMAPClientError:
            if len(numbers) > 1:
                return {number: self._fetch([number], items)[number] for number in numbers}
            found = {}
        return {number: found.get(number, {}) for number in numbers}

    def _read(self, number: int, item: dict[bytes, Any], max_bytes: int) -> tuple[Content, str]:
        """Return the content of a message, and its problem. Fetch the rest if it is large."""
        content = Content(max_bytes)
        size = item.get(b"RFC822.SIZE") or 0
        # RFC 3501, 7.4.2: only an answer with an offset can be a part of the message.
        if (whole := item.get(b"BODY[]")) and len(whole) != PIECE_BYTES:
            content.write(whole)
            return content, content.problem()
        while (piece := item.get(b"BODY[]<%d>" % content.size)) is not None:
            content.write(piece)
            # The reported size is wrong on some servers, so the end is where nothing follows.
            is_end = len(piece) < PIECE_BYTES and content.size >= size
            if not piece or is_end or content.is_too_large:
                return content, content.problem()
            part = f"BODY.PEEK[]<{content.size}.{PIECE_BYTES}>"
            item = self._fetch([number], [part])[number]
        return content, "the server does not send the message"

    def close(self) -> None:
        """Close the connection."""
        if self._client is not None:
            with suppress(IMAPClientError, OSError):
                self._client.logout()
            with suppress(OSError):
                self._client.shutdown()
            self._client = None

    @contextmanager
    def _source_errors(self) -> Iterator[None]:
        try:
            yield
        except LoginError as error:
            raise SourceError(f"{self._host}: login failed: {_text(error)}") from error
        except (IMAPClientError, OSError) as error:
            raise SourceError(f"{self._host}: {_text(error)}") from error


def _text(error: Exception) -> str:
    """Return the text of an error. Python's `imaplib` formats bytes as b'...'."""
    return re.sub(r"^b(['\"])(.*)\1$", r"\2", str(error))


def _seconds(date: datetime | None) -> float | None:
    """Return the Unix time of a date, or None if it is missing or has an impossible zone."""
    try:
        return date.timestamp() if date else None
    except (ValueError, OverflowError):
        return None


def _flags(flags: Sequence[bytes | int | None]) -> frozenset[str]:
    """Return flags. The parser has turned a keyword such as `2026` into a number."""
    names = {
        flag.decode("utf-8", "replace") if isinstance(flag, bytes) else str(flag)
        for flag in flags
        if flag is not None
    }
    keywords = as_keywords(name for name in names if not name.startswith("\\"))
    return keywords | ({name.title() for name in names} & _SYSTEM_FLAGS)
