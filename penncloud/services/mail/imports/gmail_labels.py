"""Converts the `X-Gmail-Labels` header of Google Takeout into folders, labels and flags.

Gmail's own labels are in the language of the account. That is the language which explains most labels of a
file, so that an English account can have a label "Wichtig" of its own.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence, Set
from functools import cache
from typing import Final
from unicodedata import normalize

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.mail.imports.folder_names import (
    EXPIRING_ROLES,
    unmarked_name,
)
from penncloud.services.mail.imports.gmail_languages import LANGUAGES, MEANINGS, UNKNOWN
from penncloud.services.mail.imports.source import as_keywords
from penncloud.services.mail.mailbox.folders import DEFAULT_FOLDERS, SEPARATOR
from penncloud.services.mail.mailbox.keywords import IMPORTANT
from penncloud.services.mail.message.headers import decode_text

_FLAGS: Final = {"starred": {"\\Flagged"}, "important": IMPORTANT, "drafts": {"\\Draft"}}
# The keywords that mail clients have set.
_KEYWORD: Final = "IMAP_"
# A label with a comma is quoted, and a quote in it is doubled.
_LABEL: Final = re.compile(r'\s*(?:"((?:[^"]|"")*)"\s*(?=,|$)|([^,]+))')
# Marks of direction and joiners.
_INVISIBLE: Final = re.compile(r"[\u200b-\u200f\u202a-\u202e]")
# Many languages have the same words for these, so they do not show that a language is known.
_INTERNATIONAL: Final = frozenset({"junk", "important", "category"})
_MAX_EXAMPLES: Final = 3


@frozen
class Labels:
    """What a message's Gmail labels translate to: the folders that get a copy of it, and its flags."""

    folders: Sequence[str]
    flags: frozenset[str]
    names: Sequence[str] = ()  # the labels that are imported as labels, not as folders


class LabelReader:
    """Reads the labels of the messages in one file. `sample` has the fields of the first ones.

    With `keeps_labels`, a message gets one of the default folders, and the user's labels stay labels.
    """

    def __init__(self, sample: Iterable[str], *, keeps_labels: bool = False) -> None:
        self._keeps_labels = keeps_labels
        # For each language, the meanings that occur in the sample.
        self._seen: list[set[str]] = [set() for _ in LANGUAGES]
        # "Bin" is the trash only in British English.
        self._is_american = False
        for labels in map(_split, sample):
            self._is_american |= "Trash" in labels
            for seen, meanings in zip(self._seen, _in_languages(labels), strict=True):
                seen.update(meanings.values())
        self._language = _likeliest(self._seen)
        self._found: set[str] = set()
        self._examples: list[str] = []

    def read(self, value: str) -> Labels:
        labels = _split(value)
        meanings = self._choose(_in_languages(labels))
        own, found = _own_labels(labels, meanings), set(meanings.values())
        self._found |= found
        self._examples = list(dict.fromkeys([*self._examples, *own]))[:_MAX_EXAMPLES]
        if self._keeps_labels:
            return Labels(_folders(found, ())[:1], _flags(found, labels), own)
        return Labels(_folders(found, map(_own_folder, own)), _flags(found, labels))

    def _choose(self, in_languages: Sequence[Mapping[str, str]]) -> Mapping[str, str]:
        """Return the meanings of a message's Gmail system labels, choosing among the languages."""
        meanings = in_languages[self._language]
        # The exports of several accounts can be joined in one file.
        best = max(in_languages, key=len)
        has_state = len(best) > 1 and not {"opened", "unread"}.isdisjoint(best.values())
        if has_state and meanings.keys() < best.keys() and set(meanings.values()) <= _INTERNATIONAL:
            return best
        # Gmail may leave labels untranslated, but that is no reason to let mail expire.
        translated = self._seen[self._language] | {"trash", "junk"}
        english = {label: each for label, each in in_languages[0].items() if each not in translated}
        return {
            label: each
            for label, each in {**english, **meanings}.items()
            if not (self._is_american and label.casefold() == "bin")
        }

    def warning(self) -> str:
        """Return a warning for the user if the file seems to be in an unknown language, or ""."""
        if self._found - _INTERNATIONAL or not self._examples:
            return ""
        if self._keeps_labels:
            return tr(
                "none of Gmail's own labels, such as Inbox and Unread, was recognized. The messages"
                " are marked as read, and are in Archive. To avoid this, set Gmail to English before"
                " the export"
            )
        return tr(
            "none of Gmail's own labels, such as Inbox and Unread, was recognized. The messages are"
            " marked as read, and are in folders such as {folders}. To avoid this, set Gmail to"
            " English before the export",
            folders=", ".join(map(_own_folder, self._examples)),
        )


@cache
def _patterns() -> Sequence[re.Pattern[str]]:
    return [
        re.compile(
            "|".join(
                f"(?P<{meaning}>{pattern})"
                for meaning, pattern in zip(MEANINGS, language.split("; "), strict=True)
                if pattern != UNKNOWN
            ),
            re.IGNORECASE,
        )
        for language in LANGUAGES
    ]


def _split(value: str) -> list[str]:
    return [
        label
        for quoted, plain in _LABEL.findall(decode_text(value.encode()))
        if (label := normalize("NFC", " ".join((quoted.replace('""', '"') or plain).split())))
    ]


def _in_languages(labels: Sequence[str]) -> Sequence[Mapping[str, str]]:
    """For each language, map the labels that are Gmail system labels in that language to their meanings."""
    visible = {each: _INVISIBLE.sub("", each) for each in labels}
    return [
        {
            label: str(match.lastgroup)
            for label, text in visible.items()
            if (match := pattern.fullmatch(text))
        }
        for pattern in _patterns()
    ]


def _likeliest(seen: Sequence[Set[str]]) -> int:
    """Return the index of the language that best explains the labels seen.

    "Kuka", the Hungarian trash, is no evidence against English.
    """
    return max(
        range(len(seen)),
        key=lambda n: (len(seen[n] - _INTERNATIONAL - {"trash"}), n == 0, len(seen[n])),
    )


def _own_labels(labels: Sequence[str], meanings: Mapping[str, str]) -> list[str]:
    return [each for each in labels if each not in meanings and not each.startswith(_KEYWORD)]


def _flags(found: Set[str], labels: Sequence[str]) -> frozenset[str]:
    keywords = [each.removeprefix(_KEYWORD) for each in labels if each.startswith(_KEYWORD)]
    flags = as_keywords(keywords).union(*(_FLAGS.get(each, ()) for each in found))
    return flags if "unread" in found else flags | {"\\Seen"}


def _folders(found: Set[str], own_folders: Iterable[str]) -> list[str]:
    # Gmail does not show spam and deleted messages under their other labels.
    for role in ("trash", "junk"):
        if role in found:
            return [DEFAULT_FOLDERS[role]]
    folders = [name for role, name in DEFAULT_FOLDERS.items() if role in found]
    return [*folders, *own_folders] or [DEFAULT_FOLDERS["archive"]]


def _own_folder(label: str) -> str:
    """Return the folder for a label of the user. It is never Junk or Trash, or within them."""
    return unmarked_name(label.split(SEPARATOR), EXPIRING_ROLES, "Gmail")
