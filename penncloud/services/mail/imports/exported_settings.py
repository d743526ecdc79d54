"""Imports labels and signatures from the `settings.json` of our own export, keeping existing settings."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Annotated, Final, Protocol, runtime_checkable

import msgspec
from attrs import frozen

from penncloud.platform.environment import RunInThread
from penncloud.platform.i18n import tr
from penncloud.platform.stored import decode_input
from penncloud.platform.text.decoding import decode
from penncloud.services.base.rights import Edit
from penncloud.services.formats.addresses import comparable
from penncloud.services.formats.archives import File
from penncloud.services.formats.compression import peek
from penncloud.services.formats.sources import Unreadable
from penncloud.services.mail.mailbox.labels import MAX_LABELS, Label
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.settings.signatures import (
    BadSignature,
    Signature,
    read_with_signatures,
    set_main_signature,
    set_signature,
)

_MAX_BYTES: Final = 4_000_000
_MAX_SIGNATURES: Final = 1000


class Settings(msgspec.Struct, frozen=True):
    """The signatures and labels in an exported `settings.json`.

    `signature` is the main one as plain text. It is used if `main_signature` is missing.
    """

    signature: str
    main_signature: Signature | None = None
    signatures: Annotated[dict[str, Signature], msgspec.Meta(max_length=_MAX_SIGNATURES)] = {}
    labels: Annotated[list[Label], msgspec.Meta(max_length=MAX_LABELS)] = []


@frozen
class SettingsFile:
    """An exported settings file. Without `is_own`, it may be somebody else's, and only adds labels."""

    file: File
    is_own: bool

    def read(self) -> Settings:
        """Read and parse the file. Blocks. Raises Unreadable."""
        return read_settings(peek(self.file.read(), _MAX_BYTES)[0])


@runtime_checkable
class SourceWithSettings(Protocol):
    @property
    def settings(self) -> Sequence[SettingsFile]:
        """The settings files that `folders` has found."""


def read_settings(data: bytes) -> Settings:
    """Parse the contents of an exported `settings.json`. Raises Unreadable."""
    decoded = decode(data)
    if not decoded.codec.startswith("utf-"):  # No export is, and JSON must be (RFC 8259, 8.1).
        raise Unreadable(tr("it is not in Unicode; save it as UTF-8"))
    try:
        return decode_input(decoded.text, Settings)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        problem = tr(
            "it is damaged, or is not mail/settings.json of an export ({detail})",
            detail=str(error)[:200],
        )
        raise Unreadable(problem) from error


async def add_labels(mailbox: Mailbox[Edit], settings: Settings, *, is_own: bool) -> list[str]:
    """Add exported labels to a mailbox. Return a note for each that loses its name or colour."""
    here = await mailbox.label_list.add_exported(settings.labels, replaces_guesses=is_own)
    return [
        tr("the label “{name}” could not keep its name or color", name=each.title[:100])
        for each in settings.labels
        if each not in here
    ]


async def add_signatures(
    mailbox: Mailbox[Edit], settings: Settings, addresses: Sequence[str], run_in_thread: RunInThread
) -> AsyncIterator[str]:
    """Import signatures, and yield a note for each one skipped. `addresses` are the owner's addresses."""
    main = settings.main_signature or Signature(settings.signature)
    wanted = {"": main} if main != Signature() else {}
    wanted |= {old: each for old, each in settings.signatures.items() if each != main}
    for old, exported in wanted.items():
        _, present = await read_with_signatures(mailbox)
        try:
            address = _address_here(old, addresses) if old else ""
            signature = await run_in_thread(_sanitised, exported)
            if present.has_own(address) if address else present.main != Signature():
                if signature != (present.of(address) if address else present.main):
                    raise BadSignature(tr("there is another one here"))
            elif address:
                await set_signature(mailbox, address, signature, addresses)
            else:
                await set_main_signature(mailbox, signature)
        except BadSignature as error:
            name = old[:100] or mailbox.name
            yield tr("the signature of {name} is left out: {reason}", name=name, reason=error)


def _address_here(old: str, addresses: Sequence[str]) -> str:
    """Return the owner's address with the same local part as `old`. Raises BadSignature.

    The migration can have changed the domain.
    """
    key = comparable(old)
    similar = [x for x in map(comparable, addresses) if x.split("@")[0] == key.split("@")[0]]
    if not similar:
        raise BadSignature(tr("the mailbox does not have this address"))
    return key if key in similar else similar[0]


def _sanitised(signature: Signature) -> Signature:
    plain = Signature.from_text(signature.text)
    return plain if signature.html in ("", plain.html) else Signature.from_html(signature.html)
