"""Resolves edit conflicts: asks the user to choose when somebody else has changed the same field.

A form has the hidden field `base`, and JSON the key `base`. See `services.base.edits`.

    with ask_on_conflict({"title": tr("Title"), "notes": Shown(tr("Notes"), is_long=True)}, form):
        await memos.edit(memo, typed, read_base(form))

The question is a page with the whole form, or a dialog that `request` of http.js opens. Either sends the same
edit again, with the choices appended to its base.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.edits import Base, EditConflict, FieldConflict
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form

# Each group of radio buttons needs a name of its own.
CHOICE_PREFIX: Final = "base-choice-"


def plain_text(value: Any) -> str:
    if isinstance(value, bool):
        return tr("Yes") if value else tr("No")
    if isinstance(value, set | frozenset):
        value = sorted(value)
    if isinstance(value, list | tuple):
        return ", ".join(map(str, value))
    return "" if value is None else str(value)


@frozen
class Shown:
    """How to display a field in an edit conflict. If it `is_long`, the user can keep both texts."""

    label: str
    text_of: Callable[[Any], str] = plain_text
    is_long: bool = False


class ConflictQuestion(WebError):
    """A 409 response that asks the user to resolve an edit conflict.

    `resent` has the form's names and values, to submit again. An uploaded file cannot be among them.

    `secrets` has the labels of the fields that have to be typed again, because no page may contain them.
    """

    def __init__(
        self,
        message: str,
        fields: Sequence[tuple[Shown, FieldConflict]],
        resent: Sequence[tuple[str, str]],
        has_file: bool,
        secrets: Mapping[str, str],
    ) -> None:
        super().__init__(409, message)
        self.fields = fields
        self.resent = resent
        self.has_file = has_file
        self.secrets = secrets


def read_base(form: Form) -> Base:
    choices = [form.text(name) for name in form.fields if name.startswith(CHOICE_PREFIX)]
    return Base.parse(" ".join([*form.all("base"), *choices]))


def base_to_show(values: Mapping[str, object], sent: Form, field: str) -> Base:
    """Return the original values to embed in an edit form, for detecting concurrent edits later.

    `field` is a field that identifies the form.

    If that form was `sent` and rejected, it keeps the base that it had.
    """
    return read_base(sent) if field in sent.fields else Base.of(values)


@contextmanager
def ask_on_conflict(
    labels: Mapping[str, str | Shown],
    form: Form | None = None,
    *,
    has_file: bool = False,
    secrets: Mapping[str, str] | None = None,
) -> Iterator[None]:
    """Turn an EditConflict in the block into a ConflictQuestion. Only JSON requests omit `form`.

    A field named `password` is always among the `secrets`.
    """
    try:
        yield
    except EditConflict as error:
        fields = [(_as_shown(labels[each.name]), each) for each in error.fields]
        resent = [] if form is None else _fields_to_resend(form)
        filled = {name for name, value in resent if value}
        hidden = {"password": tr("Password"), **(secrets or {})}
        asked = {name: label for name, label in hidden.items() if name in filled}
        public = [(name, value) for name, value in resent if name not in asked]
        raise ConflictQuestion(sentence(error), fields, public, has_file, asked) from error


def _as_shown(label: str | Shown) -> Shown:
    return label if isinstance(label, Shown) else Shown(label)


def _fields_to_resend(form: Form) -> list[tuple[str, str]]:
    resent = [("base", str(read_base(form)))]
    for name, values in form.fields.items():
        if name not in ("base", "csrf") and not name.startswith(CHOICE_PREFIX):
            resent += [(name, value) for value in values]
    return resent
