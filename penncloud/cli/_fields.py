"""Derives the options of a command from declared fields. See `services.base.fields`."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from typing import Any

from msgspec import UNSET

from penncloud.services.base.fields import Choice, Field, Fields, Switch


def add_field_options(
    parser: argparse.ArgumentParser, fields: Fields[Any], options: Mapping[str, str] | None = None
) -> None:
    """Add an option for each field. `Fields.read` returns the values of those that were given.

    The option for `full_name` is `--full-name`, unless `options` has another one for that field.
    """
    for name, field in fields.items():
        option = (options or {}).get(name, "--" + name.replace("_", "-"))
        text = field.description.replace("%", "%%")
        parser.add_argument(option, dest=name, default=UNSET, help=text, **_parsing(field))


def _parsing(field: Field) -> dict[str, Any]:
    if isinstance(field, Switch):
        return {"action": argparse.BooleanOptionalAction}
    if isinstance(field, Choice):
        return {"choices": list(field.options)}
    return {"metavar": field.metavar, "type": lambda text: field.parse([text])}
