"""A form's design (its questions and settings), and the validation of answers. No I/O.

*Places* are a capacity: how many answers a form or an option accepts, as in a sign-up sheet. A *tally* is a
counter in the form's totals, see `totals`.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, tzinfo
from decimal import Decimal
from typing import Annotated, Final, Literal, TypeAlias

import msgspec
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr, translate
from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.base.fields import (
    Field,
    Fields,
    Integer,
    Switch,
    Text,
    clean_line,
    clean_text,
)
from penncloud.services.base.strictness import BOTH, EARLIEST
from penncloud.services.formats.addresses import BadAddress, parse_plain_address
from penncloud.services.formats.times import day_message, period_message

MAX_QUESTIONS: Final = 100
MAX_OPTIONS: Final = 500  # of all questions together
MAX_FILE_QUESTIONS: Final = 5
MAX_LINE_CHARS: Final = 300
MAX_TEXT_CHARS: Final = 10_000
MAX_ANSWERS: Final = 10_000
SCALE: Final = ("1", "2", "3", "4", "5")
AVAILABILITIES: Final = {"yes": tr("Yes"), "maybe": tr("If need be"), "no": tr("No")}
_MAX_DESIGN_BYTES: Final = 256 * 1024
_MAX_UNIX_S: Final = 2**37
_ID: Final = re.compile("[a-z0-9_]{1,32}")
_NUMBER: Final = re.compile(
    r"[-+]?([0-9]{1,30}(\.[0-9]{0,30})?|\.[0-9]{1,30})([eE][-+]?[0-9]{1,2})?"
)
_THOUSANDS: Final = re.compile(r"[-+]?[1-9][0-9]{0,2},[0-9]{3}")
# Other numbers, such as 007 or +4930123, would lose something in a spreadsheet.
_AMOUNT: Final = re.compile(r"-?(?!0[0-9])[0-9.]{1,15}")

QuestionKind: TypeAlias = Literal[
    "text",
    "paragraph",
    "choice",
    "checkboxes",
    "dropdown",
    "scale",
    "number",
    "date",
    "email",
    "file",
    "times",
]
# By the id of a question: its text, the ids of the chosen options, or the name of its file.
# Each value of `times` is `OPTION:yes`, `OPTION:maybe` or `OPTION:no`.
Values: TypeAlias = dict[str, tuple[str, ...]]
CHOICE_KINDS: Final = frozenset({"choice", "checkboxes", "dropdown"})
# An answered question can change its kind only within one of these.
_SIMILAR_KINDS: Final = (CHOICE_KINDS, frozenset({"text", "paragraph"}))

_PUBLIC_HINT: Final = tr(
    "People without an account are asked for their name and email address, unless the form is anonymous."
)
_ANONYMOUS_HINT: Final = tr(
    "Responses are stored without a name or a time, and are shown only after the form has closed. "
    "This cannot be changed after the first response."
)
_RESULTS_HINT: Final = tr("They see the charts, but no names or text answers.")
_WAITING_HINT: Final = tr("When a spot opens up, the next person gets it and is notified.")
_SEVERAL_HINT: Final = tr("Use this for requests that recur, such as expense claims.")
_APPROVAL_HINT: Final = tr(
    "The form's editors approve or reject each response. That locks it, and notifies its sender."
)


class BadForm(PennCloudError):
    """The questions or settings cannot be stored. The message tells why."""


class BadAnswer(PennCloudError):
    """An answer has failed validation.

    `problems` has a message for the id of each wrong question, and for `-name` and `-address`.
    """

    def __init__(self, problems: Mapping[str, str], title: str) -> None:
        first = next(iter(problems.values()))
        super().__init__(tr("Check “{question}”. {problem}", question=title, problem=first))
        self.problems = problems


def _check_deadline(unix_s: float | None) -> float | None:
    if not 0 <= (unix_s or 0) < _MAX_UNIX_S:
        raise BadForm(tr("The last day is not a valid date."))
    return unix_s


class Option(Stored, frozen=True, omit_defaults=True):
    """One choice of a question. `places` limits how many answers can pick it. An empty `id` is filled in.

    An offered time has `start_s` and `end_s` in Unix seconds; for whole days, these are midnights in UTC.
    What `is_removed` is no longer offered, and is kept for the answers that have it.
    """

    label: Annotated[str, Text(tr("Option"), MAX_LINE_CHARS)] = ""
    id: str = ""
    places: Annotated[int | None, Integer(tr("Spots"), 0, MAX_ANSWERS, empty=None)] = None
    start_s: int = 0
    end_s: int = 0
    is_all_day: bool = False
    is_removed: bool = False

    def text(self, zone: tzinfo) -> str:
        """Return the label, or the offered time, in the current reader's format."""
        if not self.end_s:
            return self.label
        if self.is_all_day:
            days = {datetime.fromtimestamp(x, UTC).date() for x in (self.start_s, self.end_s - 1)}
            return " \u2013 ".join(
                translate(day_message(each, "yMMMEd", f"{each:%a} {each.day} {each:%b %Y}"))
                for each in sorted(days)
            )
        start, end = (datetime.fromtimestamp(x, zone) for x in (self.start_s, self.end_s))
        text = translate(period_message(start, end))
        # While the clocks change, the times alone are ambiguous.
        if len({x.replace(fold=fold).utcoffset() for x in (start, end) for fold in (0, 1)}) > 1:
            names = " \u2013 ".join(dict.fromkeys(f"{x:%Z}" for x in (start, end)))
            return f"{text} ({names})"
        return text


class Question(Stored, frozen=True, omit_defaults=True):
    """A question of a form. `id` and `is_removed` are as in `Option`."""

    kind: QuestionKind
    title: Annotated[str, Text(tr("Question"), MAX_LINE_CHARS, is_required=True)]
    options: tuple[Option, ...] = ()
    id: str = ""
    help: Annotated[str, Text(tr("Help text (optional)"), MAX_TEXT_CHARS, rows=1)] = ""
    is_required: Annotated[bool, Switch(tr("Required"))] = False
    is_removed: bool = False

    @property
    def has_options(self) -> bool:
        return self.kind in CHOICE_KINDS or self.kind == "times"

    @property
    def is_tallied(self) -> bool:
        return self.has_options or self.kind == "scale"

    @property
    def offered(self) -> list[Option]:
        return [each for each in self.options if not each.is_removed]

    def texts(self, values: Values, zone: tzinfo) -> list[str]:
        """Return the answer to this question in words."""
        given = values.get(self.id, ())
        if self.kind == "times":
            return [
                f"{option.text(zone)}: {translate(word)}"
                for option in self.options
                for name, word in AVAILABILITIES.items()
                if f"{option.id}:{name}" in given
            ]
        return [x.label for x in self.options if x.id in given] if self.has_options else list(given)

    def table_value(self, values: Values, zone: tzinfo) -> str | Decimal | date:
        """Return the answer to this question for a spreadsheet."""
        text = "; ".join(self.texts(values, zone))
        if self.kind == "date":
            with suppress(ValueError):
                return date.fromisoformat(text)
        return (
            Decimal(text) if self.kind in ("number", "scale") and _AMOUNT.fullmatch(text) else text
        )


class Design(Stored, frozen=True, omit_defaults=True):
    """A form's questions and settings: everything that its editors choose.

    shows_results: in a poll, it also shows who has chosen what.
    closes_s: the Unix time from which it takes no answers.
    """

    title: Annotated[str, Text(tr("Title"), MAX_LINE_CHARS, is_required=True)]
    questions: tuple[Question, ...] = ()
    description: Annotated[str, Text(tr("Description"), MAX_TEXT_CHARS, rows=2)] = ""
    confirmation: Annotated[str, Text(tr("Confirmation message"), MAX_TEXT_CHARS, rows=2)] = ""
    is_public: Annotated[
        bool, Switch(tr("Anyone with the link can respond"), hint=_PUBLIC_HINT)
    ] = False
    is_anonymous: Annotated[bool, Switch(tr("Anonymous"), hint=_ANONYMOUS_HINT)] = False
    shows_results: Annotated[
        bool, Switch(tr("Show the results summary to respondents"), hint=_RESULTS_HINT), BOTH
    ] = False
    closes_s: Annotated[float | None, Field(tr("Last day"), clean=_check_deadline), EARLIEST] = None
    places: Annotated[int | None, Integer(tr("Total spots"), 0, MAX_ANSWERS, empty=None)] = None
    has_waiting_list: Annotated[bool, Switch(tr("Waiting list"), hint=_WAITING_HINT)] = False
    allows_several: Annotated[
        bool, Switch(tr("A person can send several responses"), hint=_SEVERAL_HINT)
    ] = False
    needs_approval: Annotated[bool, Switch(tr("Responses need approval"), hint=_APPROVAL_HINT)] = (
        False
    )

    @property
    def handles_requests(self) -> bool:
        return self.allows_several or self.needs_approval

    @property
    def asked(self) -> list[Question]:
        return [each for each in self.questions if not each.is_removed]

    @property
    def limits(self) -> dict[str, int]:
        """The maximum number of answers for the whole form (key "") and for each limited option.

        The keys are as in `tallies`.
        """
        of_options = {f"{x.id}/{y.id}": y.places for x in self.asked for y in x.offered}
        return {k: v for k, v in {"": self.places, **of_options}.items() if v is not None}

    @property
    def all_tallies(self) -> set[str]:
        """The names of the counters of all questions and options, see `tallies`."""
        options = {f"{x.id}/{y.id}" for x in self.questions for y in x.options}
        return options | {each.id for each in self.questions}

    def tallies(self, values: Values) -> tuple[str, ...]:
        """Return the names of the counters that an answer adds to: "", `QUESTION`, and `QUESTION/VALUE`."""
        tallied = (x.id for x in self.questions if x.is_tallied)
        return ("", *values, *(f"{x}/{value}" for x in tallied for value in values.get(x, ())))


OPTION_FIELDS: Final = Fields(Option, BadForm)
QUESTION_FIELDS: Final = Fields(Question, BadForm)
DESIGN_FIELDS: Final = Fields(Design, BadForm)


def checked_design(design: Design, new_id: Callable[[], str]) -> Design:
    """Validate a design: trim its texts, fill in ids, and drop empty options. Raises BadForm."""
    questions = _with_ids([_checked_question(x, new_id) for x in design.asked], new_id)
    design = replace(_checked(DESIGN_FIELDS, design), questions=questions)
    files = sum(each.kind == "file" for each in questions)
    if files > MAX_FILE_QUESTIONS:
        raise BadForm(tr("A form can ask for at most {limit} files.", limit=MAX_FILE_QUESTIONS))
    if design.is_anonymous and (files or design.has_waiting_list or design.limits.keys() - {""}):
        raise BadForm(
            tr(
                "An anonymous form cannot have files, a waiting list or spots for single options, "
                "which can reveal who has responded."
            )
        )
    if design.is_anonymous and design.handles_requests:
        raise BadForm(
            tr("An anonymous form cannot have approvals, or several responses per person.")
        )
    if design.needs_approval and design.limits:
        raise BadForm(
            tr(
                "A form with approvals cannot limit spots, because rejected responses would keep theirs."
            )
        )
    return _within_limits(design)


def revised(old: Design, new: Design, tallies: Collection[str]) -> Design:
    """Return the design `new`, keeping removed questions and options that have answers. Raises BadForm.

    They are marked `is_removed`. `tallies` tells which ones have answers.
    """
    used = {each.partition(":")[0] for each in tallies}
    if used and old.is_anonymous != new.is_anonymous:
        raise BadForm(tr("This form has responses, so you cannot change whether it is anonymous."))
    new = keep_unknown(old, new)
    stored = {each.id: each for each in old.questions}
    questions = {x.id: _with_unknown_fields(stored.get(x.id), x) for x in new.questions}
    for before in (each for each in old.questions if each.id in used):
        after = questions.get(before.id) or replace(before, is_removed=True)
        kinds = {before.kind, after.kind}
        if len(kinds) > 1 and not any(kinds <= each for each in _SIMILAR_KINDS):
            raise BadForm(
                tr(
                    "“{question}” has answers that do not fit the new type. Add a new question instead.",
                    question=after.title,
                )
            )
        present = {each.id for each in after.options}
        kept = [
            replace(each, is_removed=True)
            for each in before.options
            if each.id not in present and f"{before.id}/{each.id}" in used
        ]
        questions[before.id] = replace(after, options=(*after.options, *kept))
    return _within_limits(replace(new, questions=tuple(questions.values())))


def _with_unknown_fields(old: Question | None, new: Question) -> Question:
    if old is None:
        return new
    stored = {each.id: each for each in old.options}
    options = tuple(keep_unknown(stored.get(each.id), each) for each in new.options)
    return keep_unknown(old, replace(new, options=options))


def checked_values(
    design: Design, given: Mapping[str, Sequence[str]]
) -> tuple[Values, dict[str, str]]:
    """Validate and trim the answers to a form's questions. Return them, and the problems by question."""
    values: Values = {}
    problems: dict[str, str] = {}
    for question in design.asked:
        texts = dict.fromkeys(filter(None, map(clean_text, given.get(question.id, ()))))
        try:
            if len(texts) > 1 and question.kind not in ("checkboxes", "times"):
                raise BadForm(tr("Give only one answer."))
            if question.kind == "times" and len({x.partition(":")[0] for x in texts}) < len(texts):
                raise BadForm(tr("Give only one answer."))
            if texts:
                values[question.id] = tuple(sorted(_checked_value(question, x) for x in texts))
            elif question.is_required:
                raise BadForm(tr("This question is required."))
        except BadForm as error:
            problems[question.id] = error.args[0]
    return values, problems


def checked_address(text: str) -> str:
    """Validate and return a mail address, which must have a real domain. Raises BadForm."""
    try:
        return str(parse_plain_address(text.strip()))
    except BadAddress as error:
        raise BadForm(tr("Enter an email address, such as name@example.org.")) from error


def _checked_value(question: Question, text: str) -> str:
    if question.is_tallied:
        if not _is_offered(question, text):
            raise BadForm(tr("This option is not available. Choose another one."))
        return text
    match question.kind:
        case "number":
            number = unicodedata.normalize("NFKC", text)
            if _THOUSANDS.fullmatch(number):
                raise BadForm(tr("The comma is ambiguous. Write 1500 or 1.5, for example."))
            number = number.replace(",", ".")
            if not _NUMBER.fullmatch(number):
                raise BadForm(tr("Enter a number."))
            return number
        case "date":
            try:
                return date.fromisoformat(text).isoformat()
            except ValueError as error:
                raise BadForm(tr("Enter a date, such as 2030-12-31.")) from error
        case "email":
            return checked_address(text)
        case "paragraph":
            return _limited(text, MAX_TEXT_CHARS)
    return _limited(clean_line(text), MAX_LINE_CHARS)


def _is_offered(question: Question, value: str) -> bool:
    if question.kind == "scale":
        return value in SCALE
    if question.kind == "times":
        value, _, availability = value.partition(":")
        if availability not in AVAILABILITIES:
            return False
    return any(each.id == value and not each.is_removed for each in question.options)


def _checked[Record: Stored](fields: Fields[Record], record: Record) -> Record:
    return replace(record, **fields.check(fields.read(record)))


def _checked_question(question: Question, new_id: Callable[[], str]) -> Question:
    question = _checked(QUESTION_FIELDS, question)
    options: list[Option] = []
    if question.kind == "times":
        options = [replace(each, places=None) for each in question.offered]
        if not all(0 <= each.start_s < each.end_s < _MAX_UNIX_S for each in options):
            raise BadForm(tr("A proposed time must end after it begins."))
    elif question.has_options:
        labeled = (each for each in question.offered if clean_line(each.label))
        options = [Option(id=each.id, **OPTION_FIELDS.read(each)) for each in labeled]
    if question.has_options and not options:
        raise BadForm(tr("“{question}” needs at least one option.", question=question.title))
    options = [_checked(OPTION_FIELDS, each) for each in options]
    return replace(question, options=_with_ids(options, new_id))


def _with_ids[Part: (Option, Question)](
    parts: Sequence[Part], new_id: Callable[[], str]
) -> tuple[Part, ...]:
    named = tuple(replace(each, id=each.id or new_id()) for each in parts)
    if len({each.id for each in named if _ID.fullmatch(each.id)}) < len(named):
        raise BadForm(
            tr("IDs must be unique, and have up to 32 lowercase letters, digits and underscores.")
        )
    return named


def _within_limits(design: Design) -> Design:
    options = sum(len(each.options) for each in design.questions)
    if len(design.questions) > MAX_QUESTIONS or options > MAX_OPTIONS:
        raise BadForm(
            tr(
                "A form can have at most {questions} questions and {options} options.",
                questions=MAX_QUESTIONS,
                options=MAX_OPTIONS,
            )
        )
    if len(msgspec.json.encode(design)) > _MAX_DESIGN_BYTES:
        raise BadForm(tr("The combined text is too long. Shorten some of the fields."))
    return design


def _limited(text: str, limit: int) -> str:
    if len(text) > limit:
        raise BadForm(
            tr(
                "“{start}…” is longer than {limit} characters.",
                start=text[:20],
                limit=Number(limit),
            )
        )
    return text
