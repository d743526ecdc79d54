"""Derives the options of a command from declared fields. See `services.base.fields`."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Mapping
from typing import Any

from msgspec import UNSET

from penncloud.services.base.fields import Choice, Field, Fields, Switch


def add_field_options(
    parser: argparse.ArgumentParser,
    fields: Fields[Any],
    options: Mapping[str, str] | None = None,
    *,
    without: Collection[str] = (),
    required: Collection[str] = (),
) -> None:
    """Add an option for each field. `Fields.read` returns the values of the given options.

    The option for `full_name` is `--full-name`, unless `options` has another one for that field.
    """
    parser.set_defaults(**dict.fromkeys(fields, UNSET))
    for name, field in fields.items():
        if name not in without:
            parser.add_argument(
                (options or {}).get(name, "--" + name.replace("_", "-")),
                dest=name,
                required=name in required,
                help=field.description.replace("%", "%%"),
                **_parsing(field),
            )


class _Extend(argparse.Action):
    """Like the action "extend", for tuples and the default UNSET."""

    def __call__(self, _: Any, namespace: Any, values: Any, option: str | None = None) -> None:
        setattr(namespace, self.dest, (*(getattr(namespace, self.dest) or ()), *values))


def _parsing(field: Field) -> dict[str, Any]:
    if isinstance(field, Switch):
        return {"action": argparse.BooleanOptionalAction}
    if isinstance(field, Choice):
        spellings = {each.lower(): each for each in field.options}
        return {"choices": list(field.options), "type": lambda x: spellings.get(x.lower(), x)}
    action = _Extend if field.is_list else "store"
    return {"action": action, "metavar": field.metavar, "type": lambda text: field.parse([text])}
