"""Declares the fields that users edit. Forms, the API, commands and merged edits derive from that.

    class Memo(Stored, frozen=True):
        title: Annotated[str, Text(tr("Title"), 200, is_required=True)]
        days: Annotated[int, Integer(tr("Days to keep it"), 1, 365)] = 30

    MEMO_FIELDS = Fields(Memo, BadMemo)

    MEMO_FIELDS.create({"title": " Trip "})          # Memo(title="Trip", days=30)
    MEMO_FIELDS.merge({"days": 7}, stored, base)     # the stored memo with another `days`

Limits apply to input only. They are no constraints of msgspec, so a record stays readable if a limit is
lowered. See docs/developing/adding-a-field.md.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from types import NoneType
from typing import Any, ClassVar, Final, get_args

import msgspec
import regex
from attrs import field, frozen
from msgspec.structs import FieldInfo, replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, tr, trn
from penncloud.services.base.edits import NO_BASE, Base, values_of

_LINE_BREAK: Final = regex.compile(r"\r\n|[\r\v\f\x85\u2028\u2029]")
_CONTROL: Final = regex.compile(r"[[\p{Cc}\p{Cs}]--[\t\n]]", regex.VERSION1)
# Marks of direction and spaces without width, as in pasted text. Some scripts need the joiners, and the
# emoji of regional flags need their tags.
_INVISIBLE: Final = regex.compile(
    r"(\N{WAVING BLACK FLAG}[\U000e0020-\U000e007f]+)|[\p{Cf}--[\u200c\u200d]]", regex.VERSION1
)
_BLANK: Final = regex.compile(r"[\s\p{Default_Ignorable_Code_Point}\N{BRAILLE PATTERN BLANK}]*")


class BadField(PennCloudError):
    """A value does not fit its field. `Fields` raises the error of the feature instead."""


def clean_text(text: str) -> str:
    """Return a text with LF for all line breaks and without control characters, or "" if it shows nothing."""
    cleaned = _CONTROL.sub("", _LINE_BREAK.sub("\n", text)).strip()
    return "" if _BLANK.fullmatch(cleaned) else cleaned


def clean_line(text: str) -> str:
    """Like `clean_text`, but return one line without surplus spaces and invisible marks."""
    visible = _INVISIBLE.sub(r"\1", clean_text(text))
    return " ".join(unicodedata.normalize("NFC", visible).split())


@frozen
class Field:
    """Annotates a field that users edit. This class has no limit, so prefer a subclass such as `Text`.

    help: a phrase in English, for the API and the command.
    hint: a sentence below the input.
    clean: further checks. It returns the value to store, or raises a PennCloudError.
    """

    kind: ClassVar[str] = "text"  # selects the input in fields.html
    direction: ClassVar[str] = "auto"  # of the text in it
    is_list: ClassVar[bool] = False  # `parse` returns a tuple, and the option can be repeated

    label: str
    help: str = field(default="", kw_only=True)
    hint: str = field(default="", kw_only=True)
    metavar: str = field(default="TEXT", kw_only=True)
    is_required: bool = field(default=False, kw_only=True)
    clean: Callable[[Any], Any] | None = field(default=None, kw_only=True)

    @property
    def description(self) -> str:
        """The help and the limit, in English."""
        text = self.help or str(self.label)
        return f"{text} ({self.limit})" if self.limit else text

    @property
    def limit(self) -> str:
        return ""

    def parse(self, texts: Sequence[str]) -> Any:
        """Return the value for what a form or a command has sent. Invalid text is left for `check`."""
        return texts[-1].replace("\r\n", "\n")

    def format(self, value: Any) -> str:
        """Return the text that a form shows for a value. `parse` is its inverse."""
        return "" if value is None else str(value)

    def check(self, value: Any) -> Any:
        """Return the value to store. Raises a PennCloudError."""
        value = self._normalize(value)
        if self.is_required and not value:
            raise BadField(tr("fill in the field “{label}”", label=self.label))
        return self.clean(value) if self.clean else value

    def _normalize(self, value: Any) -> Any:
        return value


@frozen
class Text(Field):
    """One line of text, or several if its input has `rows`."""

    max_chars: int
    rows: int = field(default=0, kw_only=True)

    @property
    def limit(self) -> str:
        return f"up to {self.max_chars:,} characters"

    def _normalize(self, value: str) -> str:
        text = clean_text(value) if self.rows else clean_line(value)
        if len(text) > self.max_chars:
            raise BadField(
                trn(
                    "the field “{label}” can have up to {count} character",
                    "the field “{label}” can have up to {count} characters",
                    self.max_chars,
                    label=self.label,
                )
            )
        return text


@frozen
class Integer(Field):
    """A whole number from `low` to `high`. An empty input gives `empty`, which may be None."""

    kind: ClassVar[str] = "number"

    low: int
    high: int
    empty: int | None = field(default=0, kw_only=True)
    metavar: str = field(default="N", kw_only=True)

    @property
    def limit(self) -> str:
        return f"{self.low:,} to {self.high:,}"

    def parse(self, texts: Sequence[str]) -> Any:
        text = clean_line(texts[-1])
        with suppress(ValueError):
            return int(text) if text else self.empty
        return text

    def _normalize(self, value: object) -> int | None:
        if value is None and self.empty is None:
            return None
        if not isinstance(value, int) or not self.low <= value <= self.high:
            raise BadField(
                tr(
                    "“{field}” must be a number from {low} to {high}",
                    field=self.label,
                    low=self.low,
                    high=self.high,
                )
            )
        return value


@frozen
class Switch(Field):
    """A setting that is on or off."""

    kind: ClassVar[str] = "switch"

    def parse(self, texts: Sequence[str]) -> bool:
        return any(texts)

    def format(self, value: bool) -> str:
        return "on" if value else ""


@frozen
class Choice(Field):
    """One of the keys of `options`, whose values are their labels."""

    options: Mapping[str, str] = field(hash=False)

    def _normalize(self, value: str) -> str:
        if value not in self.options:
            choices = Listed.of(self.options, "or")
            raise BadField(tr("“{label}” must be {choices}", label=self.label, choices=choices))
        return value


class Fields[S: msgspec.Struct](Mapping[str, Field]):
    """The fields of a struct that are annotated with a `Field`, by their names.

    Its methods take the new values by name, and raise `error` for an invalid one.
    """

    def __init__(self, struct: type[S], error: type[PennCloudError]) -> None:
        self._struct = struct
        self._error = error
        self._fields: dict[str, Field] = {}
        self.declarations: dict[str, FieldInfo] = {}  # with the types and defaults
        for declared in msgspec.structs.fields(struct):
            for annotation in getattr(declared.type, "__metadata__", ()):
                if isinstance(annotation, Field):
                    self._fields[declared.name] = annotation
                    self.declarations[declared.name] = declared

    def __getitem__(self, name: str) -> Field:
        return self._fields[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._fields)

    def __len__(self) -> int:
        return len(self._fields)

    def read(self, source: object) -> dict[str, Any]:
        """Return the values of a record, an API body or a command's arguments, without unset ones."""
        values = values_of(source, self)
        return {name: value for name, value in values.items() if self._is_set(name, value)}

    def _is_set(self, name: str, value: object) -> bool:
        if value is None:  # In a patch, null means "unchanged" for a field that cannot be None.
            return NoneType in get_args(get_args(self.declarations[name].type)[0])
        return value is not msgspec.UNSET

    def parse(self, sent: Mapping[str, Sequence[str]]) -> dict[str, Any]:
        """Return the values that a form has sent. A field that it lacks is left out, and so is unchanged."""
        return {name: each.parse(sent[name]) for name, each in self.items() if sent.get(name)}

    def check(self, values: Mapping[str, Any]) -> dict[str, Any]:
        """Return the values in the form in which they are stored."""
        try:
            return {name: self[name].check(value) for name, value in values.items()}
        except self._error:
            raise  # A subclass can have its own code in the API.
        except PennCloudError as error:
            raise self._error(*error.args) from error

    def create(self, values: Mapping[str, Any], **others: Any) -> S:
        """Return a new record. `others` are its fields that users do not edit."""
        required = [x for x in self if self[x].is_required or self.declarations[x].required]
        empty = self.parse({name: [""] for name in required})
        return self._struct(**self.check(empty | dict(values)), **others)

    def merge(self, values: Mapping[str, Any], stored: S, base: Base = NO_BASE) -> S:
        """Return a record with a user's edit, see `Base.merge`. Raises EditConflict."""
        old = self.read(stored)
        merged = base.merge(self._check_changes(values, old), old)
        # A user who keeps both versions of a text can exceed its limit.
        return replace(stored, **self._check_changes(merged, old))

    def _check_changes(self, values: Mapping[str, Any], old: Mapping[str, Any]) -> dict[str, Any]:
        changed = {name: value for name, value in values.items() if value != old[name]}
        return {**values, **self.check(changed)}
