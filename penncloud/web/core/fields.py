"""Derives the inputs of forms and the structs of the API from declared fields. See `services.base.fields`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Annotated, Any, Literal, TypeVar, get_args

import msgspec
from attrs import frozen
from msgspec import Meta

from penncloud.services.base.edits import Base
from penncloud.services.base.fields import Choice, Field, Fields, Text
from penncloud.web.core.edits import Shown, plain_text, read_base
from penncloud.web.core.forms import Form

_Struct = TypeVar("_Struct", bound=msgspec.Struct)


@frozen
class Inputs:
    """Holds a form's fields, their texts and the edit's base, for the macro `field` of fields.html."""

    fields: Mapping[str, Field]
    texts: Mapping[str, str]
    base: Base

    @staticmethod
    def of(fields: Fields[Any], record: object, sent: Form | None = None) -> Inputs:
        """Return the inputs for a record. After an error, they keep the texts and base that were `sent`."""
        values = fields.read(record)
        texts = {name: fields[name].format(value) for name, value in values.items()}
        if sent is None:
            return Inputs(fields, texts, Base.of(values))
        typed = {name: each[-1] for name, each in sent.fields.items()}
        return Inputs(fields, texts | typed, read_base(sent))


def conflict_labels(fields: Mapping[str, Field]) -> dict[str, Shown]:
    """Return the `labels` for `ask_on_conflict`."""
    return {name: _shown(each) for name, each in fields.items()}


def _shown(field: Field) -> Shown:
    if isinstance(field, Choice):
        return Shown(field.label, lambda value: field.options.get(field.format(value), value))
    return Shown(field.label, plain_text, is_long=isinstance(field, Text) and field.rows > 0)


def with_fields(
    fields: Fields[Any],
    use: Literal["body", "patch", "response"],
    *,
    without: Collection[str] = (),
    has_max_lengths: bool = False,
    types: Mapping[str, Any] | None = None,
) -> Callable[[type[_Struct]], type[_Struct]]:
    """Return a class decorator that adds declared fields to a struct of the API, as keyword arguments.

    A "body" has their defaults. In a "patch", all are optional and unset. A "response" has them all.
    With `has_max_lengths`, the schema limits the texts, so one that is too long gets the status 400.
    `types` has those that differ from the stored ones, such as with a constraint of the schema.
    """

    def declaration(name: str) -> tuple[str, Any, Any]:
        field, declared = fields[name], fields.declarations[name]
        max_length = field.max_chars if has_max_lengths and isinstance(field, Text) else None
        meta = Meta(description=field.description, max_length=max_length)
        stored = get_args(declared.type)[0]
        kind = Annotated[(types or {}).get(name, stored), meta]  # type: ignore[valid-type]
        if use == "patch":
            return name, kind | msgspec.UnsetType | None, msgspec.UNSET
        return name, kind, declared.default if use == "body" else msgspec.NODEFAULT

    def extend(base: type[_Struct]) -> type[Any]:
        return msgspec.defstruct(
            base.__name__,
            [declaration(name) for name in fields if name not in without],
            bases=(base,),
            module=base.__module__,
            namespace={"__doc__": base.__doc__},
            kw_only=True,
        )

    return extend
