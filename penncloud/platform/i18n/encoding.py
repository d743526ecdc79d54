"""Carries translatable messages through calls, cells and the output of processes.

A struct has each `Message` as its English text, which is all that older releases read. The `Wordings` of
these texts travel beside the struct, and the receiver turns the texts into messages again:

    {"error": "a:1 is down", "_wordings": {"a:1 is down": {"text": "{server} is down", "values": ...}}}

If an older release changes such a text and keeps the wordings, the new text simply has none.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, Literal

import msgspec

from penncloud.platform.i18n.messages import Message, Wording
from penncloud.platform.stored import decode_json

_FIELD: Final = "_wordings"


class Wordings(dict[str, Wording]):
    """The wordings of the messages that were encoded, by their English text."""

    def collect(self, value: object) -> str:
        """Return the English text of a message, and keep its wording: the msgspec `enc_hook`."""
        if not isinstance(value, str):
            raise TypeError(f"cannot encode {type(value).__name__}")
        if isinstance(value, Message):
            self[str(value)] = value.wording
        return str(value)


def with_messages[T](value: T, wordings: object) -> T:
    """Return a value that was just decoded, with messages for its strings that have a wording.

    `wordings` is the untyped form of `Wordings`. Those of an unknown format, from a later release, are
    ignored. Structs are changed in place.
    """
    if not wordings:
        return value
    try:
        known = msgspec.convert(wordings, dict[str, Wording])
    except msgspec.ValidationError:
        return value
    restored: T = _restored(value, known)
    return restored


def _restored(value: Any, wordings: Mapping[str, Wording]) -> Any:
    if isinstance(value, str) and value in wordings:
        message = Message(value)
        message.wording = wordings[value]
        return message
    if isinstance(value, dict):
        return {key: _restored(each, wordings) for key, each in value.items()}
    if type(value) in (list, tuple):
        return type(value)(_restored(each, wordings) for each in value)
    if isinstance(value, msgspec.Struct) and not isinstance(value, Wording):
        for name in value.__struct_fields__:
            msgspec.structs.force_setattr(value, name, _restored(getattr(value, name), wordings))
    return value


def encode_worded(value: msgspec.Struct, order: Literal["sorted"] | None = None) -> bytes:
    """Encode a struct as a JSON object, with the wordings of its messages in one more field."""
    wordings = Wordings()
    document = msgspec.to_builtins(value, enc_hook=wordings.collect)
    if wordings:
        document[_FIELD] = wordings
    return msgspec.json.encode(document, order=order)


def decode_worded[T](data: bytes, kind: type[T]) -> T:
    """Like `decode_json`, for the result of `encode_worded`. Raises msgspec.DecodeError."""
    if _FIELD.encode() not in data:
        return decode_json(data, kind)
    document = msgspec.json.decode(data, type=dict[str, Any])
    wordings = document.pop(_FIELD, None)
    return with_messages(decode_json(msgspec.json.encode(document), kind), wordings)
