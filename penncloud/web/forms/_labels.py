"""Labels for question types, and for the fields of `services.forms.merging` in an edit conflict."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import tzinfo
from functools import partial
from typing import Final

from attrs import evolve

from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.formats.times import local_message
from penncloud.services.forms.merging import ORDER_FIELD
from penncloud.services.forms.questions import (
    DESIGN_FIELDS,
    QUESTION_FIELDS,
    Design,
    Option,
    Question,
    QuestionKind,
)
from penncloud.web.core.edits import Shown
from penncloud.web.core.fields import conflict_labels

KINDS: Final[dict[QuestionKind, str]] = {
    "text": tr("Short text"),
    "paragraph": tr("Long text"),
    "choice": tr("Single choice"),
    "checkboxes": tr("Checkboxes"),
    "dropdown": tr("Dropdown"),
    "scale": tr("Scale from 1 to 5"),
    "number": trc("type of a question", "Number"),
    "date": tr("Date"),
    "email": tr("Email address"),
    "file": tr("File"),
}


def design_labels(typed: Design, stored: Design, zone: tzinfo) -> dict[str, str | Shown]:
    questions = (*stored.questions, *typed.questions)
    titles = {f"question-{each.id}": each.title for each in questions}
    labels: dict[str, str | Shown] = {
        **conflict_labels(DESIGN_FIELDS),
        "closes_s": Shown(tr("Last day"), lambda end: local_message(end - 1, zone) if end else ""),
        ORDER_FIELD: Shown(tr("Question order"), lambda x: "\n".join(titles[name] for name in x)),
    }
    for each in questions:
        labels[f"question-{each.id}"] = Shown(tr("Question"), _question_text)
        for name, shown in conflict_labels(QUESTION_FIELDS).items():
            label = shown.label if name == "title" else each.title
            labels[f"{name}-{each.id}"] = evolve(shown, label=label)
        labels[f"kind-{each.id}"] = Shown(each.title, lambda value: _kind_text(*value))
    return labels


def _question_text(question: Question | None) -> str:
    if question is None:
        return tr("Question removed.")
    lines = question.title, question.help, _kind_text(question.kind, question.options)
    return "\n".join(filter(None, lines))


def _kind_text(kind: QuestionKind, options: Sequence[Option]) -> str:
    lines = [x.label if x.places is None else f"{x.label} ({x.places})" for x in options]
    return "\n• ".join([translate(KINDS.get(kind, "")), *lines])


def answer_labels(design: Design, zone: tzinfo) -> dict[str, str | Shown]:
    labels: dict[str, str | Shown] = {
        "-name": tr("Your name"),
        "-address": tr("Your email address"),
    }
    for question in design.questions:
        text_of = partial(_answer_text, question, zone)
        shown = Shown(question.title, text_of, is_long=question.kind == "paragraph")
        labels[question.id] = shown
        labels |= {f"{question.id}-{each.id}": shown for each in question.options}
    return labels


def _answer_text(question: Question, zone: tzinfo, value: str | tuple[str, ...]) -> str:
    if isinstance(value, str):
        return value
    return ", ".join(filter(None, question.texts({question.id: value}, zone)))
