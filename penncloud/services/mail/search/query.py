"""Parses search queries such as `invoice from:anna -is:read (paid OR "thank you")`. No I/O.

The syntax is that of Gmail, see docs/using/search.md. Results appear while the user types, so missing quotes,
parentheses and operands at the end are no errors.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, tzinfo
from typing import Annotated, Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import msgspec
from attrs import define, field, frozen

from penncloud.platform.i18n import Locale, message_of, tr
from penncloud.platform.stored import Stored
from penncloud.services.base.text_index.dates import BadDate, parse_period, time_ago
from penncloud.services.base.text_index.query import MAX_CHARS, MAX_WORDS, QUOTES, BadQuery
from penncloud.services.base.text_index.words import is_punctuation, parse_phrase
from penncloud.services.formats.folding import fold
from penncloud.services.mail.mailbox.views import label_view
from penncloud.services.mail.search.conditions import (
    DELIVERED_TO,
    EVERYWHERE,
    AllOf,
    AnyOf,
    Condition,
    Contains,
    HasAttachment,
    InFolder,
    InState,
    Limit,
    Not,
    ToMainAddress,
    negate,
)
from penncloud.services.mail.search.texts import BODY, FILENAME

MAX_ADDRESSES: Final = 20
_MAX_DEPTH: Final = 20

_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "": EVERYWHERE,
    "from": ("from",),
    "to": ("to", "cc", "bcc"),
    "cc": ("cc",),
    "bcc": ("bcc",),
    "subject": ("subject",),
    "body": (BODY,),
    "filename": (FILENAME,),
    "list": ("list-id", "list-post"),
    "deliveredto": DELIVERED_TO,
    "rfc822msgid": ("message-id",),
}
_PEOPLE: Final = ("from", "to", "cc", "bcc")
_FOLDERS: Final = ("in", "label", "folder")
_DATES: Final = ("before", "older", "after", "newer", "since", "until", "on", "date")
_AGES: Final = ("older_than", "newer_than")
_SIZES: Final = ("larger", "smaller", "size")
_OPERATORS: Final = frozenset({*_FIELDS, *_FOLDERS, *_DATES, *_AGES, *_SIZES, "is", "has"})
_IS: Final[Mapping[str, Condition]] = {
    "unread": InState("unread"),
    "read": Not(InState("unread")),
    "starred": InState("starred"),
    "unstarred": Not(InState("starred")),
    "flagged": InState("starred"),
    "important": InState(label_view("$label1")),
    "answered": InState("answered"),
    "unanswered": Not(InState("answered")),
    "replied": InState("answered"),
    "draft": InFolder("drafts"),
    "sent": InFolder("sent"),
}

_BRACKETS: Final[Mapping[str, str]] = {"(": ")", "\uff08": "\uff09", "{": "}"}
_SPACES: Final = re.compile(r"\s*")
_MINUS: Final = re.compile(r"[-\u2013\u2212\uff0d](?![-\s\d]|\Z)")
_OPENING: Final = "\uff08" + "".join(QUOTES)
_OR: Final = re.compile(rf"(?:OR|[|\uff5c]{{1,2}})(?![^\s({_OPENING}])")
_AND: Final = re.compile(rf"(?:AND|&&)(?![^\s({_OPENING}])")
_NOT: Final = re.compile(rf"NOT(?=[\s({_OPENING}])")
_OPERATOR: Final = re.compile(r"([^\W\d][\w-]*)[:\uff1a]")
# A word with a colon that was probably meant as an operator, unlike "Re:", "http://x" and "std::map".
_UNKNOWN: Final = re.compile(
    r"(?!mailto:|tel:|urn:)([a-z][a-z_-]+)[:\uff1a][^/\\:\s]", re.IGNORECASE
)
_ME: Final = re.compile(r"\b(?:me|deliveredto)\b", re.IGNORECASE)
_SIZE: Final = re.compile(r"(\d{1,15})(?:[.,](\d\d?))? ?(?:([kmg])i?)?(?:[bo]|bytes?)?")
_SIZE_UNIT: Final = re.compile(r"\s+([kmg]i?[bo]|bytes)(?!\w)", re.IGNORECASE)


class Circumstances(Stored, frozen=True):
    """When, in which time zone and by whom a search was entered.

    `addresses` are what `me` stands for, the main one first.
    """

    now: Annotated[int, msgspec.Meta(ge=0, le=2**36)] | None = None
    zone: Annotated[str, msgspec.Meta(pattern=r"^[\w/+-]{0,64}$")] = ""
    addresses: Annotated[
        tuple[Annotated[str, msgspec.Meta(max_length=MAX_CHARS)], ...],
        msgspec.Meta(max_length=MAX_ADDRESSES),
    ] = ()
    # The user's `Locale`. A job that changes all results has to parse dates as the results page did.
    language: Annotated[str, msgspec.Meta(max_length=35)] = ""
    region: Annotated[str, msgspec.Meta(max_length=35)] = ""


@frozen
class Query:
    """A parsed search query. `notes` warn the user about parts that may not do what was intended."""

    condition: Condition
    notes: Sequence[str] = ()


def mentions_me(text: str) -> bool:
    """Return whether a search may need `Circumstances.addresses`."""
    return _ME.search(text) is not None


def parse_query(text: str, circumstances: Circumstances | None = None) -> Query:
    """Parse a search. The last word also matches longer words, unless a space follows. Raises BadQuery."""
    if len(text) > MAX_CHARS:
        raise BadQuery(tr("A search can have at most {limit} characters.", limit=MAX_CHARS))
    parser = _Parser(text, circumstances or Circumstances())
    try:
        conditions = parser.sequence(_Scope())
    except BadDate as error:
        raise BadQuery(message_of(error)) from error
    if not conditions and not parser.has_operator:
        # It has nothing but syntax, such as "OR" or "(".
        phrase = parse_phrase(text)
        conditions = [AnyOf(()) if phrase is None else Contains(EVERYWHERE, phrase)]
    return Query(AllOf(tuple(conditions)), list(dict.fromkeys(parser.notes)))


@frozen
class _Scope:
    """The operator, closing bracket and negation that apply to a part of the search."""

    operator: str = ""
    closing: str = ""
    is_negated: bool = False
    depth: int = 0


@define
class _Parser:
    _text: str
    _circumstances: Circumstances
    notes: list[str] = field(factory=list, init=False)
    has_operator: bool = field(default=False, init=False)
    _at: int = field(default=0, init=False)
    _count: int = field(default=0, init=False)

    def sequence(self, scope: _Scope) -> list[Condition]:
        """Read conditions up to the closing bracket. OR binds more tightly than a space."""
        groups: list[list[Condition]] = []
        punctuation: list[Condition] = []
        is_alternative = False
        while not self._is_at_end(scope):
            start = self._at
            if self._skip(_OR):
                is_alternative = bool(groups)
            elif not self._skip(_AND) and (condition := self._condition(scope)) is not None:
                typed = self._text[start : self._at]
                if typed[0] not in QUOTES and is_punctuation(typed):
                    punctuation.append(condition)
                groups.append([*(groups.pop() if is_alternative else ()), condition])
                is_alternative = False
        found = [each[0] if len(each) == 1 else AnyOf(tuple(each)) for each in groups]
        # As in "Invoice - March", punctuation next to words only separates them.
        others = [each for each in found if each not in punctuation]
        return others if any(isinstance(each, Contains) for each in others) else found

    def _skip(self, pattern: re.Pattern[str]) -> bool:
        match = pattern.match(self._text, self._at)
        self._at = match.end() if match else self._at
        return match is not None

    def _is_at_end(self, scope: _Scope) -> bool:
        self._skip(_SPACES)
        return self._text[self._at : self._at + 1] in ("", scope.closing)

    def _condition(self, scope: _Scope) -> Condition | None:
        if scope.depth > _MAX_DEPTH:
            raise BadQuery(tr("This search has too many parentheses or negations."))
        if self._is_at_end(scope):
            return None
        operator, closing, is_negated = scope.operator, scope.closing, scope.is_negated
        if self._skip(_MINUS) or self._skip(_NOT):
            inner = self._condition(_Scope(operator, closing, not is_negated, scope.depth + 1))
            return None if inner is None else negate(inner)
        if closing := _BRACKETS.get(self._text[self._at], ""):
            self._at += 1
            found = tuple(self.sequence(_Scope(operator, closing, is_negated, scope.depth + 1)))
            self._at += 1
            return None if not found else AnyOf(found) if closing == "}" else AllOf(found)
        if name := self._operator():
            self.has_operator = True
            if self._is_at_end(scope) or self._operator(is_read=False):
                return None  # The user is still typing.
            return self._condition(_Scope(name, scope.closing, is_negated, scope.depth + 1))
        return self._value(scope)

    def _operator(self, *, is_read: bool = True) -> str:
        """Return the name of the operator that follows, or ""."""
        match = _OPERATOR.match(self._text, self._at)
        name = fold(match[1]).replace("-", "_") if match else ""
        if match is None or name not in _OPERATORS:
            return ""
        self._at = match.end() if is_read else self._at
        return name

    def _value(self, scope: _Scope) -> Condition | None:
        self._count += 1
        if self._count > MAX_WORDS:
            raise BadQuery(
                tr(
                    "A search can have at most {limit} words. Put a longer text in quotes.",
                    limit=MAX_WORDS,
                )
            )
        is_quoted = self._text[self._at] in QUOTES
        value, is_open = self._quoted() if is_quoted else self._word(scope)
        if not value.strip():
            return None
        if scope.operator not in _FIELDS:
            unit = _SIZE_UNIT.match(self._text, self._at) if scope.operator in _SIZES else None
            if unit is not None:
                value, self._at = value + unit[1], unit.end()
            return self._filter(scope.operator, value.strip())
        is_prefix = is_open and not scope.is_negated
        if not is_quoted:
            if not scope.operator and (unknown := _UNKNOWN.match(value)):
                self.notes.append(
                    tr(
                        "“{word}:” is not an operator, so “{text}” was searched as text.",
                        word=unknown[1],
                        text=value,
                    )
                )
            if value[0] == "+" and value[1:2].isalpha():
                value, is_prefix = value[1:], False
            elif value[-1] == "*" and value[-2:-1].isalnum():
                value, is_prefix = value[:-1], True
        values: Sequence[str] = [value]
        if scope.operator in _PEOPLE and not is_quoted and value.lower() == "me":
            values, is_prefix = self._circumstances.addresses or values, False
        elif scope.operator in _PEOPLE:
            values = _name_orders(value)
        self._count += len(values) - 1
        phrases = [parse_phrase(each, is_prefix=is_prefix) for each in values]
        found = tuple(Contains(_FIELDS[scope.operator], each) for each in phrases if each)
        main = self._circumstances.addresses[:1] if scope.operator == "deliveredto" else ()
        if any(each.phrase.is_in(fold(address)) for each in found for address in main):
            return AnyOf((ToMainAddress(), *found))
        return AnyOf(found) if len(found) > 1 else found[0] if found else None

    def _quoted(self) -> tuple[str, bool]:
        """Read a text in quotes. Return it, and whether the search ends within it."""
        start, closing = self._at + 1, QUOTES[self._text[self._at]]
        ends = (at for at in range(start, len(self._text)) if self._text[at] in closing)
        end = next(ends, len(self._text))
        self._at = end + 1
        return self._text[start:end], end == len(self._text) and not self._text[-1].isspace()

    def _word(self, scope: _Scope) -> tuple[str, bool]:
        """Read up to a space or the closing bracket. Return the text, and whether the search ends with it."""
        start, opened = self._at, 0
        for char in self._text[start:]:
            opened += (_BRACKETS.get(char) == scope.closing) - (char == scope.closing)
            if char.isspace() or opened < 0:
                break
            self._at += 1
        return self._text[start : self._at], self._at == len(self._text)

    def _filter(self, operator: str, value: str) -> Condition:
        """Return the condition for an operator that is not a text search. Raises BadQuery, BadDate."""
        folded, now_s = fold(value), self._circumstances.now
        if operator in _FOLDERS:
            return InFolder(value, or_label=operator == "label")
        if operator in _SIZES:
            return _size_limit(operator, folded)
        if operator in _AGES:
            time_s = time_ago(folded, self._zone(), now_s)
            return Limit("date", time_s, is_minimum=operator == "newer_than")
        if operator in _DATES:
            locale = Locale(self._circumstances.language, self._circumstances.region)
            return _date_limit(operator, *parse_period(folded, self._zone(), now_s, locale))
        if operator == "is":
            if folded not in _IS:
                raise BadQuery(tr("After “is:”, enter one of: {states}.", states=", ".join(_IS)))
            return _IS[folded]
        if folded not in ("attachment", "attachments"):
            raise BadQuery(
                tr("After “has:”, enter “attachment”. “filename:pdf” finds a kind of file.")
            )
        return HasAttachment()

    def _zone(self) -> tzinfo:
        try:
            return ZoneInfo(self._circumstances.zone)
        except ZoneInfoNotFoundError, ValueError, OSError:
            return UTC


def _name_orders(name: str) -> list[str]:
    """Return a name, and the name with its last or first word at the other end, as in "Schmidt, Anna"."""
    *first, last = words = name.split()
    orders = (words, [last, *first], [*words[1:], words[0]])
    return list(dict.fromkeys(map(" ".join, orders)))


def _date_limit(operator: str, start_s: float, end_s: float) -> Condition:
    since, until = Limit("date", start_s, is_minimum=True), Limit("date", end_s, is_minimum=False)
    match operator:
        case "before" | "older":
            return negate(since)
        case "until":
            return until
        case "on" | "date":
            return AllOf((since, until))
    return since


def _size_limit(operator: str, value: str) -> Condition:
    match = _SIZE.fullmatch(value)
    if match is None:
        raise BadQuery(
            tr(
                "“{value}” is not a size. Enter sizes as in “{operator}:500k” or “1.5M”.",
                value=value,
                operator=operator,
            )
        )
    size = float(f"{match[1]}.{match[2] or 0}") * 1024 ** " kmg".index(match[3] or " ")
    if operator == "smaller":
        return Limit("size", size, is_minimum=False)
    return Limit("size", int(size) + 1, is_minimum=True)
