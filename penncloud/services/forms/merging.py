"""Merges two edits of a form's design, or of an answer, see `base.edits`. Nothing here does I/O.

A question that both edits have is merged by its parts. Otherwise it is one field, whose value is None on the
side that lacks it. So removing a question conflicts with any change to it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from penncloud.platform.stored import without_unknown
from penncloud.services.base.edits import Base
from penncloud.services.forms.questions import (
    DESIGN_FIELDS,
    QUESTION_FIELDS,
    Design,
    Question,
    Values,
)
from penncloud.services.forms.rows import Answer

ORDER_FIELD: Final = "order"
EXISTS_FIELD: Final = "-exists"


def design_base(design: Design) -> Base:
    """Return a snapshot of a form's questions and settings, for a three-way merge of concurrent edits.

    The names of a question's fields are `PART-ID`.
    """
    values = DESIGN_FIELDS.read(design)
    for name, question in _questions(design).items():
        values |= {name: question, **_parts(question)}
    return Base.of(values)


def merge_designs(base: Base, typed: Design, stored: Design) -> Design:
    """Merge an edited form design with the stored one. Raises EditConflict."""
    mine, theirs = _questions(typed), _questions(stored)
    shared = mine.keys() & theirs.keys()
    # Only questions that all three have count, so adding or removing one is no change of the order.
    seen_order = [each for each in base.names if each in shared]

    def fields_of(design: Design, questions: Mapping[str, Question]) -> dict[str, Any]:
        values = DESIGN_FIELDS.read(design)
        for name in mine | theirs:
            if name in shared:
                values |= _parts(questions[name])
            else:
                values[name] = questions.get(name)
        return values | {ORDER_FIELD: [each for each in questions if each in seen_order]}

    # A question that the base lacks did not exist then.
    base = base.with_defaults({**dict.fromkeys(mine | theirs), ORDER_FIELD: seen_order})
    merged = base.merge(fields_of(typed, mine), fields_of(stored, theirs))
    merged |= {name: _from_parts(mine[name].id, merged) for name in shared}
    order = _with_additions(merged[ORDER_FIELD], list(mine))
    order = _with_additions(order, list(theirs))
    questions = tuple(merged[name] for name in order if merged[name])
    return Design(questions=questions, **{name: merged[name] for name in DESIGN_FIELDS})


def _questions(design: Design) -> dict[str, Question]:
    asked = without_unknown(design).asked  # No page sends them, which is not a change.
    return {f"question-{x.id}": replace(x, options=tuple(x.offered)) for x in asked}


def _parts(question: Question) -> dict[str, Any]:
    parts = QUESTION_FIELDS.read(question) | {"kind": (question.kind, question.options)}
    return {f"{name}-{question.id}": value for name, value in parts.items()}


def _from_parts(key: str, parts: Mapping[str, Any]) -> Question:
    kind, options = parts[f"kind-{key}"]
    values = {name: parts[f"{name}-{key}"] for name in QUESTION_FIELDS}
    return Question(kind=kind, options=options, id=key, **values)


def _with_additions(order: Sequence[str], edited: Sequence[str]) -> list[str]:
    """Return `order` with the names that `edited` adds, each placed after its predecessor in `edited`."""
    result, place = list(order), 0
    for name in edited:
        if name not in result:
            result.insert(place, name)
        place = result.index(name) + 1
    return result


def answer_base(design: Design, answer: Answer | None) -> Base:
    """Return a snapshot of an answer's fields, for a three-way merge of concurrent edits.

    The fields are `-name`, `-address`, the ids of questions, and `QUESTION-OPTION` for offered times.
    """
    values = _answer_fields(design, answer) if answer else {}
    return Base.of({**values, EXISTS_FIELD: answer is not None})


def merge_answers(base: Base, design: Design, typed: Answer, stored: Answer) -> Answer:
    """Merge an edited answer with the stored one. Raises EditConflict."""
    base = base.with_defaults(_answer_fields(design, Answer("", {})))
    merged = base.merge(_answer_fields(design, typed), _answer_fields(design, stored))
    name, address = merged.pop("-name"), merged.pop("-address")
    values: Values = {}
    for field, value in merged.items():
        key = field.partition("-")[0]
        texts = (value,) if isinstance(value, str) else value
        values[key] = (*values.get(key, ()), *texts)
    return replace(typed, values=values, name=name, address=address)


def _answer_fields(design: Design, answer: Answer) -> dict[str, Any]:
    fields: dict[str, Any] = {"-name": answer.name, "-address": answer.address}
    for question in design.asked:
        given = answer.values.get(question.id, ())
        if question.kind == "times":
            for option in question.offered:
                chosen = tuple(each for each in given if each.startswith(f"{option.id}:"))
                fields[f"{question.id}-{option.id}"] = chosen
        elif question.kind in ("text", "paragraph"):
            fields[question.id] = "".join(given)
        else:
            fields[question.id] = given
    return fields
