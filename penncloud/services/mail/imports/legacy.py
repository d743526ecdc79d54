"""Computes where the imports of 0.3 to 0.5 put messages, so that a repeated import recognizes them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from penncloud.services.mail.imports.folder_names import target_name, valid_name
from penncloud.services.mail.imports.source import SourceMessage
from penncloud.services.mail.mailbox.folders import DEFAULT_FOLDERS, SEPARATOR

_GMAIL_LANGUAGES_OF_0_5: Final = 12
_EXPIRING: Final = (DEFAULT_FOLDERS["junk"], DEFAULT_FOLDERS["trash"])


def possible_marks(message: SourceMessage, target: str) -> Iterator[tuple[str, list[str] | None]]:
    """Yield each digest under which this or an older release may have recorded a message as imported.

    Each comes with its target folders, or None for all.
    """
    targets = [target, *message.former_targets]
    # These releases used `digest` only for messages with targets of their own.
    is_new_digest = message.digest and not message.targets
    yield message.id, [target] if is_new_digest else targets
    if message.former_digest:
        # 0.3 put a message with targets of its own into the folder of its file.
        yield message.former_digest, None if message.targets else targets


def former_readpst_path(path: tuple[str, ...], file_name: str) -> tuple[str, ...]:
    """Return the folder of a message in 0.5, which took `Lab/cur/1` and `Lab/new/1` for a Maildir."""
    is_like_maildir = path[-1:] == ("cur",) or (path[-1:] == ("new",) and file_name.isdigit())
    return path[:-1] if is_like_maildir else path


def former_meanings(in_languages: Sequence[Mapping[str, str]]) -> Mapping[str, str]:
    """Return the meanings of Gmail's labels in 0.5, which chose a language for each message."""
    best = max(in_languages[:_GMAIL_LANGUAGES_OF_0_5], key=len)
    return {**in_languages[0], **best}


def former_folder(label: str) -> str:
    """Return the folder that 0.5 chose for a user's label."""
    path = label.split(SEPARATOR)
    target = target_name(path)
    return valid_name(path) if target in _EXPIRING else target


def mistaken_folders(meanings: Mapping[str, str]) -> list[str]:
    """Return the folders that 0.5 created for Gmail's own labels if it lacked these words."""
    return [each for each in map(former_folder, meanings) if each not in DEFAULT_FOLDERS.values()]
