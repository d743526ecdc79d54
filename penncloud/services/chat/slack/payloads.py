"""Reads the requests that programs send to an incoming webhook."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Any, Final
from urllib.parse import unquote_to_bytes

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.text.decoding import decode
from penncloud.services.chat.model import is_message_id
from penncloud.services.chat.posting.messages import MAX_CHARACTERS, clean_text
from penncloud.services.chat.slack.content import (
    MAX_TEXT_CHARACTERS,
    Json,
    object_at,
    objects_at,
    text_at,
    to_markdown,
)
from penncloud.services.chat.slack.lines import paragraphs
from penncloud.services.chat.slack.mattermost import DELIMITER_ROW, is_markdown
from penncloud.services.chat.slack.mrkdwn import Names
from penncloud.services.chat.text.emojis import emoji_for

MAX_PAYLOAD_BYTES: Final = 256 * 1024
MAX_SHOWN_CHARACTERS: Final = 80
MAX_PARTS: Final = MAX_TEXT_CHARACTERS // MAX_CHARACTERS + 1
MAX_ATTACHMENTS: Final = 100  # as in Slack
MAX_BLOCKS: Final = 50  # as in Slack
_NAMES: Final = Names(are_usernames=True)
_STRING: Final = re.compile(r"""("(?:[^"\\]|\\.)*+"?)|'((?:[^'\\]|\\.)*+)'?""", re.DOTALL)
_FENCE: Final = re.compile(r"^((?:> )*)(`{3,20})", re.MULTILINE)
_TABLE_HEAD: Final = re.compile(rf"^.+\n{DELIMITER_ROW}\n", re.MULTILINE)
_PRIORITIES: Final = {"important": "**Important**", "urgent": "**Urgent**"}
# For the fences of code that continues, and for an ellipsis.
_RESERVED_CHARACTERS: Final = 60


class BadPayload(PennCloudError):
    """The webhook request has no valid message. The error text is Slack's error code."""


@frozen
class BotMessage:
    """A message from a webhook. A long text is split into `parts` that each fit into a chat message."""

    parts: list[str]
    shown_as: str
    thread: str


def shown_name(name: str) -> str:
    """Shorten a name that a sender has chosen to one line."""
    return " ".join(clean_text(name[:1000]).split())[:MAX_SHOWN_CHARACTERS]


def read_payload(body: bytes) -> Json:
    """Parse the JSON object in a request body, or in its form field `payload`. Raises BadPayload.

    The `Content-Type` header is ignored: `curl --data` calls everything a form.
    """
    candidates = [body]
    if field := re.search(rb"(?:^|&)payload=", body):
        # Scripts often do not encode the field, so that it can contain `+`, `&` and `%`.
        rest = body[field.end() :]
        candidates += [rest, unquote_to_bytes(rest.partition(b"&")[0].replace(b"+", b" "))]
    for candidate in candidates:
        if isinstance(payload := _decode(decode(candidate).text), dict):
            return payload
    raise BadPayload("invalid_payload")


def _decode(text: str) -> Any:
    """Parse JSON, or return None. Like Slack, accept line breaks in strings, and single quotes."""
    with suppress(ValueError, RecursionError):
        return json.loads(text, strict=False)
    with suppress(ValueError, RecursionError):
        return json.loads(_STRING.sub(_in_double_quotes, text), strict=False)
    return None


def _in_double_quotes(found: re.Match[str]) -> str:
    replacements = {"\\'": "'", '"': '\\"'}
    return (
        found[1] or '"' + re.sub(r'\\.|"', lambda x: replacements.get(x[0], x[0]), found[2]) + '"'
    )


def read_message(payload: Json, default_name: str) -> BotMessage:
    """Convert a webhook payload to a `BotMessage`. Raises BadPayload."""
    message = dict(payload)
    message["blocks"] = _list(payload.get("blocks"), MAX_BLOCKS, "invalid_blocks", "invalid_blocks")
    message["attachments"] = _list(
        payload.get("attachments"), MAX_ATTACHMENTS, "invalid_attachments", "too_many_attachments"
    )
    if "text" not in payload and (text := text_at(payload, "message")):  # Apprise's `json://`
        title = " ".join(text_at(payload, "title").split())
        bold = "**" if is_markdown(text) else "*"
        message["text"] = f"{bold}{title}{bold}\n{text}" if title else text
    props = object_at(payload, "props")  # of Mattermost, like `priority`
    attachments = message["attachments"] or objects_at(props, "attachments")[:MAX_ATTACHMENTS]
    message["attachments"] = [*attachments, {"text": text_at(props, "card")}]
    priority = _PRIORITIES.get(text_at(object_at(payload, "priority"), "priority"), "")
    text = clean_text(to_markdown(message, _NAMES, may_be_markdown=True))
    parts = list(islice(_split(text and paragraphs([priority, text])), MAX_PARTS + 1))
    if not parts:
        raise BadPayload("no_text")
    if parts[MAX_PARTS:]:
        parts[MAX_PARTS - 1 :] = [parts[MAX_PARTS - 1] + "\n…"]
    name = shown_name(text_at(payload, "username")) or default_name
    icon = emoji_for(text_at(payload, "icon_emoji")[:100])
    thread = text_at(payload, "thread_ts")
    return BotMessage(parts, f"{icon} {name}" if icon else name, thread * is_message_id(thread))


def _list(value: object, limit: int, if_invalid: str, if_long: str) -> list[Any]:
    items = _decode(value) if isinstance(value, str) and value else value or []
    if not isinstance(items, list):
        raise BadPayload(if_invalid)
    if len(items) > limit:
        raise BadPayload(if_long)
    return items


def _split(text: str) -> Iterator[str]:
    """Split a long text into messages, at line ends if possible. Code blocks and tables are continued."""
    room = MAX_CHARACTERS - _RESERVED_CHARACTERS
    while len(text) > MAX_CHARACTERS:
        ends = (text.rfind(each, room // 2, room) for each in "\n ")
        end = next((each for each in ends if each > 0), room)
        part, text = text[:end], text[end + text[end].isspace() :]
        if len(fences := _FENCE.findall(part)) % 2:
            fence = "".join(fences[-1])[-_RESERVED_CHARACTERS // 2 :]
            part, text = f"{part}\n{fence}", f"{fence}\n{text}"
        elif (head := _TABLE_HEAD.search(part.rpartition("\n\n")[2])) and len(head[0]) < room // 4:
            text = head[0] + text if "|" in text.partition("\n")[0] else text
        if part.strip():
            yield part
    if text.strip():
        yield text
