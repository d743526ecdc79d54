"""The signatures of a mailbox: a main signature, and optional signatures for individual addresses.

They have a cell of their own, because delivery reads the settings. `MailSettings.signature` decides the text
of the main signature, which has its formatting only while its text equals that field.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.records import json_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.formats.addresses import comparable
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.message import html, plain_text
from penncloud.services.mail.settings.mail_settings import (
    SETTINGS,
    MailSettings,
    replace_settings,
)

MAX_SIGNATURE_CHARS: Final = 2_000
MAX_HTML_CHARS: Final = 20_000
# Total size of all per-address signatures.
MAX_TOTAL_BYTES: Final = 256 * 1024

_EMPTY_LINE: Final = "<div><br></div>"
_IMAGE: Final = re.compile(r'<img\b(?:[^">]|"[^"]*+")*+>')
_BLOCK: Final = re.compile(r"<(?:div|p|h\d|[ou]l|table|blockquote|pre)\b")


class BadSignature(PennCloudError):
    """A signature cannot be stored."""


class Signature(Stored, frozen=True):
    """A signature for plain messages, and for those with formatting. `html` is sanitised."""

    text: str = ""
    html: str = ""

    @staticmethod
    def from_text(text: str) -> Signature:
        return Signature(text, plain_text.to_html(text) if text else "")

    @staticmethod
    def from_html(source: str) -> Signature:
        """Build a sanitised signature from HTML, keeping only remote images. Raises BadSignature."""
        body, is_cut = html.clean([source])
        if is_cut or len(body) > MAX_HTML_CHARS:
            raise BadSignature(tr("The signature has too much formatting."))
        body = _IMAGE.sub(lambda tag: tag[0] if html.has_remote_images(tag[0]) else "", body)
        while body != (trimmed := body.removeprefix(_EMPTY_LINE).removesuffix(_EMPTY_LINE)):
            body = trimmed
        text = plain_text.from_html(body).strip()
        if not text and "<img" not in body:
            return Signature()
        # Mail clients recognize the separator by its space (RFC 3676, 4.3).
        text = re.sub(r"\A--\n", "-- \n", text)
        return Signature(text, body if _BLOCK.match(body) else f"<div>{body}</div>")


class _Stored(Stored, frozen=True):
    main: Signature = Signature()
    by_address: dict[str, Signature] = {}


_SIGNATURES: Final = MAILBOX_ROWS.column(
    "signatures", json_of(_Stored), "the main signature with formatting, and those of addresses"
)


@frozen
class Signatures:
    main: Signature
    by_address: Mapping[str, Signature]

    def has_own(self, address: str) -> bool:
        return comparable(address) in self.by_address

    def own(self, address: str) -> Signature | None:
        return self.by_address.get(comparable(address))

    def of(self, address: str) -> Signature:
        """Return an address's signature, else that of the address without its tag, else the main one."""
        key = comparable(address)
        untagged = re.sub(r"\+[^@]*", "", key)
        return self.by_address.get(key) or self.by_address.get(untagged) or self.main


async def read_with_signatures(mailbox: Mailbox[Read]) -> tuple[MailSettings, Signatures]:
    """Return the settings and the signatures, with one read."""
    settings_slot, slot = await mailbox.row.read_many((SETTINGS, _SIGNATURES))
    settings, stored = settings_slot.value_or(MailSettings()), slot.value_or(_Stored())
    return settings, Signatures(_main(stored, settings), stored.by_address)


def base_of_signature(signature: Signature | None) -> Base:
    return Base.of(_values(signature))


@retry_on_conflict
async def set_main_signature(
    mailbox: Mailbox[Edit], signature: Signature, base: Base = NO_BASE
) -> Signature:
    """Set a mailbox's main signature, and return it as stored. Raises BadSignature, EditConflict."""
    _check_length(signature)
    settings_slot, slot = await mailbox.row.read_many((SETTINGS, _SIGNATURES))
    settings, stored = settings_slot.value_or(MailSettings()), slot.value_or(_Stored())
    merged = _merge(base, signature, _main(stored, settings)) or Signature()
    await mailbox.row.write(
        [
            *slot.replace(replace(stored, main=keep_unknown(stored.main, merged))),
            *await replace_settings(
                mailbox, settings_slot, replace(settings, signature=merged.text)
            ),
        ]
    )
    return merged


async def set_signature(
    mailbox: Mailbox[Edit],
    address: str,
    signature: Signature | None,
    own: Collection[str],
    base: Base = NO_BASE,
) -> Signature | None:
    """Set the signature for one of the `own` addresses. None reverts it to the main signature.

    The signatures of former addresses are deleted. Returns what is stored. Raises BadSignature, EditConflict.
    """
    key, allowed = comparable(address), set(map(comparable, own))
    if key not in allowed:
        raise BadSignature(tr("Choose one of your addresses as the sender."))
    _check_length(signature or Signature())
    merged = signature

    def change(old: _Stored | None) -> _Stored:
        nonlocal merged
        old = old or _Stored()
        merged = _merge(base, signature, old.by_address.get(key))
        changed = {**old.by_address, key: merged and keep_unknown(old.by_address.get(key), merged)}
        kept = {x: each for x, each in changed.items() if x in allowed and each is not None}
        if len(msgspec.json.encode(kept)) > MAX_TOTAL_BYTES:
            raise BadSignature(tr("Together, the signatures are too long. Shorten or remove one."))
        return replace(old, by_address=kept)

    await mailbox.row.update(_SIGNATURES, change)
    return merged


def _main(stored: _Stored, settings: MailSettings) -> Signature:
    is_current = stored.main.text == settings.signature
    return stored.main if is_current else Signature.from_text(settings.signature)


def _values(signature: Signature | None) -> dict[str, str | None]:
    return {"signature": signature.html if signature else None}


def _merge(base: Base, typed: Signature | None, stored: Signature | None) -> Signature | None:
    merged = base.merge(_values(typed), _values(stored))
    for each in (typed, stored):
        if merged == _values(each):
            return each
    both = Signature.from_html(merged["signature"])
    _check_length(both)
    return both


def _check_length(signature: Signature) -> None:
    if len(signature.text) > MAX_SIGNATURE_CHARS:
        raise BadSignature(
            tr("The signature can have up to {limit} characters.", limit=MAX_SIGNATURE_CHARS)
        )
