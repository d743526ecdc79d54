"""Translatable messages: English strings that keep their values, so that they can be translated later."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from datetime import datetime
from typing import Final, TypeAlias

from markupsafe import escape
from msgspec import Struct
from msgspec.structs import replace

from penncloud.platform.i18n.catalogues import VALUE, catalogue_of
from penncloud.platform.i18n.formats import date_text, list_text, number_text
from penncloud.platform.i18n.locales import NEUTRAL, reader_locale, speaking

_ENDS: Final = tuple(".?!\N{IDEOGRAPHIC FULL STOP}\uff01\uff1f")
_NAME: Final = re.compile(r"[\w-]+[.@]\w")  # begins the name of a server or file, or an address
_ACCOUNT: Final = "account key"  # the context of an `account_name`

# Returns the current username for an account's key. Requests, jobs and commands set it.
current_username: Final[ContextVar[Callable[[str], str]]] = ContextVar("username", default=str)


class _Value(Struct, frozen=True, tag=True, omit_defaults=True):
    """A value in a message. `str` formats it for the current locale."""


class Number(_Value, frozen=True):
    """A quantity that is formatted for the locale. A plain `int`, such as a year or a port, is not."""

    value: int | float
    decimals: int = 0
    has_commas: bool = False  # between thousands, for a reader without a region

    def __str__(self) -> str:
        if self.has_commas and not reader_locale.get().region:
            return f"{self.value:,.{self.decimals}f}"
        return number_text(self.value, self.decimals)


class Size(_Value, frozen=True):
    """A byte count in a translatable message, formatted in decimal units such as "1.5 MB"."""

    size_bytes: int

    def __str__(self) -> str:
        size, power = float(self.size_bytes), 0
        while size >= 999.5 and power < len(_UNITS) - 1:
            size, power = size / 1000, power + 1
        has_fraction = power == len(_UNITS) - 1 or (power > 0 and size < 9.95)
        return f"{number_text(size, int(has_fraction))} {translate(_UNITS[power])}"


class Moment(_Value, frozen=True):
    """A date or time in a translatable message, formatted for the reader's time zone and region.

    See `date_text`. `neutral` is used without a region.
    """

    time: datetime
    skeleton: str
    neutral: str

    def __str__(self) -> str:
        return date_text(self.time, self.skeleton) or self.neutral


class Listed(_Value, frozen=True):
    """Values that are joined with "and", with "or", or with another separator."""

    items: tuple[Value, ...]
    separator: str = "and"

    @classmethod
    def of(cls, items: Iterable[object], separator: str = "and") -> Message:
        return Wording("{items}", {"items": cls(tuple(map(_value, items)), separator)}).message()

    def __str__(self) -> str:
        texts = [str(each) for each in self.items]
        if self.separator in ("and", "or"):
            return list_text(texts, is_choice=self.separator == "or")
        return self.separator.join(texts)


class Wording(_Value, frozen=True):
    """The untranslated template of a message, with its placeholder values, in a storable form.

    A `Message` cannot be stored.
    """

    text: str
    values: dict[str, Value] = {}
    context: str = ""
    plural: str = ""
    count: int = 1
    is_sentence: bool = False

    def __hash__(self) -> int:
        return hash((self.text, frozenset(self.values.items())))

    def clipped(self, max_chars: int) -> Wording:
        """Return a copy of the message with each long placeholder value truncated."""

        def clip(value: Value) -> Value:
            if isinstance(value, Listed):
                return replace(value, items=tuple(map(clip, value.items)))
            if isinstance(value, Wording):
                return value.clipped(max_chars)
            return value[:max_chars] if isinstance(value, str) else value

        return replace(self, values={name: clip(each) for name, each in self.values.items()})

    def message(self) -> Message:
        with speaking(NEUTRAL):
            message = Message(self)
        message.wording = self
        return message

    def __str__(self) -> str:
        if self.context == _ACCOUNT:
            return current_username.get()(str(self.values["key"]))
        language = reader_locale.get().language
        text = catalogue_of(language).find(self.context, self.text, self.plural, self.count)
        if self.values:
            text = VALUE.sub(lambda name: str(self.values.get(name[1], name[0])), text)
        if self.is_sentence and not text.endswith("." if language == NEUTRAL.language else _ENDS):
            return f"{_capitalized(text)}{translate(_FULL_STOP)}"
        return text


Value: TypeAlias = str | Number | Size | Moment | Listed | Wording


class Message(str):
    """An English string that remembers its template and values, so that it can be translated later.

    They are its `Wording`, which string operations drop.
    Most cells get only that text, too; see `encoding` for the others. Elsewhere msgspec refuses it.
    """

    wording: Wording

    def __html__(self) -> str:
        """Return the translation as HTML. Templates call this."""
        return escape(translate(self))


def tr(text: str, /, **values: object) -> Message:
    """Mark a string for translation. A value can be a message, or an error that has a message."""
    return Wording(text, _values(values)).message()


def trc(context: str, text: str, /, **values: object) -> Message:
    """Like `tr`, for an ambiguous string. The context tells translators which meaning is intended."""
    return Wording(text, _values(values), context).message()


def trn(text: str, plural: str, count: int, /, **values: object) -> Message:
    """Like `tr`, for a string with plural forms. The number is available as the value `count`."""
    return Wording(text, _values({"count": Number(count)} | values), "", plural, count).message()


def account_name(key: str) -> Message:
    """Return the value for an account's key in a message. It is shown as the current username.

    Any other name, such as a group's, is shown unchanged. Older releases can read it, as any `Wording`.
    """
    return Wording("{key}", {"key": key}, _ACCOUNT).message()


def translate(text: object) -> str:
    """Translate a message, error or value for the current locale. Plain strings are unchanged."""
    return str(_value(text))


def message_of(error: BaseException) -> str:
    """Return `str(error)`, as a `Message` if the error was raised with one."""
    text = str(error)
    return next((x for x in error.args if isinstance(x, Message) and x == text), text)


def wording_of(text: str) -> Wording | None:
    return text.wording if isinstance(text, Message) else None


def prefixed(subject: object, problem: object) -> Message:
    """Return "subject: problem" as one message. An f-string would not be translated."""
    return Listed.of((subject, problem), ": ")


def with_advice(problem: object, advice: str) -> Message:
    """Return "problem; advice" as one message, which `split_advice` can take apart."""
    return Listed.of((problem, advice), "; ")


def split_advice(text: str) -> tuple[str, str]:
    """Return the two parts of a result of `with_advice`. Any other text has no advice."""
    match wording_of(text):
        case Wording(values={"items": Listed((Wording() as problem, Wording() as advice), "; ")}):
            return problem.message(), advice.message()
    return text, ""


def shortened_cause(text: str, max_chars: int) -> str:
    """Return the cause of a failure, fit for storing: valid Unicode, and at most `max_chars` long.

    It stays translatable if it is enough to shorten its values.
    """
    if len(text) > max_chars and isinstance(text, Message):
        text = text.wording.clipped(max_chars // 2).message()
    plain = text[:max_chars].encode(errors="replace").decode()
    return text if plain == text else plain


def as_sentence(text: str) -> str:
    """Add a capital letter and a full stop. A sentence stays as it is: it may begin with a name."""
    if text.endswith("."):
        return text
    if isinstance(text, Message):
        return replace(text.wording, is_sentence=True).message()
    return f"{_capitalized(text)}."


def _capitalized(text: str) -> str:
    return text if _NAME.match(text) else text[:1].upper() + text[1:]


def _values(values: dict[str, object]) -> dict[str, Value]:
    return {name: _value(each) for name, each in values.items()}


def _value(value: object) -> Value:
    if isinstance(value, BaseException):
        value = message_of(value)
    if isinstance(value, Message):
        return value.wording
    return value if isinstance(value, Number | Size | Moment | Listed | Wording) else str(value)


_FULL_STOP: Final = trc("the end of a sentence", ".")
_UNITS: Final = (
    trc("unit", "B"),
    trc("unit", "kB"),
    trc("unit", "MB"),
    trc("unit", "GB"),
    trc("unit", "TB"),
    trc("unit", "PB"),
)
