"""Declares for each field that grants access which of two values is the stricter one.

    class Link(Stored, frozen=True):
        label: str
        can_edit: Annotated[bool, BOTH] = False
        expires: Annotated[float | None, EARLIEST] = None

    stricter(Link("a", True, 50.0), Link("b", False, None))    # Link("a", False, 50.0)

A restore merges the backup's record with the present one in this way, see `access_rules`.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from functools import cache
from typing import Any, Final

import msgspec
from attrs import frozen
from msgspec.structs import replace


@frozen
class Stricter:
    """Annotates a field. `merge` returns a value that allows nothing that one of two values denies.

    It returns the first value if that is strict enough.
    """

    merge: Callable[[Any, Any], Any]


def _earliest(first: float | None, second: float | None) -> float | None:
    return min((each for each in (first, second) if each is not None), default=None)


def intersection(first: Any, second: Container[Any]) -> Any:
    """Return a dict or tuple with those items of `first` that are in `second`."""
    if isinstance(first, dict):
        return {key: value for key, value in first.items() if key in second}
    return tuple(each for each in first if each in second)


def _union(first: tuple[Any, ...], second: tuple[Any, ...]) -> tuple[Any, ...]:
    return (*first, *(each for each in second if each not in first))


def stricter[S: msgspec.Struct](first: S, second: S, *names: str) -> S:
    """Return `first` without the access that `second` denies, in all declared fields or the named ones."""
    rules = strictness_of(type(first))
    merged = {
        name: rules[name].merge(getattr(first, name), getattr(second, name))
        for name in names or rules
    }
    return replace(first, **merged)


def allows_more[S: msgspec.Struct](first: S, second: S) -> bool:
    """Return whether `first` allows something that `second` denies."""
    return stricter(first, second) != first


@cache
def strictness_of(struct: type[msgspec.Struct]) -> Mapping[str, Stricter]:
    """Return the declarations of a struct by the names of its fields."""
    return {
        field.name: annotation
        for field in msgspec.structs.fields(struct)
        for annotation in getattr(field.type, "__metadata__", ())
        if isinstance(annotation, Stricter)
    }


def ranked(*values: object) -> Stricter:
    """Return the declaration for a field whose values are listed from the most open to the most closed."""
    return Stricter(lambda first, second: max(first, second, key=values.index))


BOTH: Final = ranked(True, False)  # for a permission
EITHER: Final = ranked(False, True)  # for a restriction
EARLIEST: Final = Stricter(_earliest)  # for an expiry time, where None means never
INTERSECTION: Final = Stricter(intersection)  # for a tuple or dict of what is allowed
UNION: Final = Stricter(_union)  # for a tuple of what is denied
NESTED: Final = Stricter(stricter)  # for a struct with its own declarations
