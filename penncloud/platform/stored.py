"""Stored structs, which keep the fields that a later release has added.

    class Memo(Stored, frozen=True, omit_defaults=True):
        text: str

    memo = decode_json(b'{"text": "a", "color": "red"}', Memo)
    msgspec.json.encode(replace(memo, text="b"))  # {"text":"b","color":"red"}

msgspec can only skip or refuse an unknown field. A `Stored` struct refuses it, which costs nothing for usual
data. The decoders here catch that error, and return an instance of a generated subclass that has the further
fields. So `replace`, nesting in other structs and every encoder keep them. They do not count in comparisons.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from functools import cache, lru_cache
from itertools import repeat
from types import ModuleType
from typing import (
    TYPE_CHECKING,
    Any,
    ClassVar,
    Final,
    NamedTuple,
    dataclass_transform,
    overload,
)

import msgspec
from msgspec import inspect
from msgspec.structs import asdict, astuple, replace

_MAX_SUBCLASSES: Final = 1000
_SCALARS: Final = frozenset({str, bytes, int, float, bool, type(None)})
# msgspec allows no other names, so no release has written them.
_FIELD_NAME: Final = re.compile(r'[^"\\\x00-\x1f]+')


if TYPE_CHECKING:
    # With this metaclass, mypy accepts both frozen and mutable subclasses (PEP 681).
    @dataclass_transform(field_specifiers=(msgspec.field,))
    class _Meta(msgspec.StructMeta): ...
else:
    _Meta = type(msgspec.Struct)


class Stored(msgspec.Struct, metaclass=_Meta, forbid_unknown_fields=True):
    """Base class for stored structs that preserve fields added by a later release.

    Use it for the structs at any depth of a stored value. Decode them only with this module.
    """

    # Whether an unknown field in a client's request is an error. Otherwise `convert_input` ignores it.
    is_strict_input: ClassVar[bool] = False
    # The encoded names of the last fields of a generated subclass.
    _unknown_names: ClassVar[tuple[str, ...]] = ()


@overload
def decode_json[T](data: bytes | str, kind: type[T]) -> T: ...
@overload
def decode_json(data: bytes | str, kind: Any) -> Any: ...
def decode_json(data: bytes | str, kind: Any) -> Any:
    """Decode a stored value, and keep its unknown fields. Raises msgspec.DecodeError."""
    try:
        return msgspec.json.decode(data, type=kind)
    except msgspec.ValidationError:
        return _decode_with_unknown(msgspec.json, data, kind)


def decode_msgpack[T](data: bytes, kind: type[T]) -> T:
    """Like `decode_json`, for MessagePack."""
    try:
        return msgspec.msgpack.decode(data, type=kind)
    except msgspec.ValidationError:
        return _decode_with_unknown(msgspec.msgpack, data, kind)


def convert_input[T](document: Any, kind: type[T]) -> T:
    """Like `msgspec.convert`, for a client's JSON. Unknown fields are deleted from `document`."""
    try:
        return msgspec.convert(document, kind)
    except msgspec.ValidationError:
        _extract(_type_info(kind), document, is_input=True)
        return msgspec.convert(document, kind)


@overload
def decode_input[T](data: bytes | str, kind: type[T]) -> T: ...
@overload
def decode_input(data: bytes | str, kind: Any) -> Any: ...
def decode_input(data: bytes | str, kind: Any) -> Any:
    """Like `convert_input`, for encoded JSON."""
    try:
        return msgspec.json.decode(data, type=kind)
    except msgspec.ValidationError:
        document = msgspec.json.decode(data)
        if _extract(_type_info(kind), document, is_input=True) is None:
            raise
        return msgspec.json.decode(msgspec.json.encode(document), type=kind)


def known_fields(value: Stored) -> dict[str, Any]:
    """Like `msgspec.structs.asdict`, without the unknown fields."""
    return {name: getattr(value, name) for name in _declared_class(value).__struct_fields__}


def unknown_fields(value: Stored) -> dict[str, Any]:
    """Return the unknown fields of the struct itself, by their encoded names."""
    names = value._unknown_names
    return dict(zip(names, astuple(value)[-len(names) :], strict=True)) if names else {}


def keep_unknown[S: "Stored"](old: S | None, new: S) -> S:
    """Return `new` with the unknown fields of `old`, for an edit that builds its result from scratch.

    This includes structs that are fields of both. The caller has to pair the items of lists and dicts.
    """
    if old is None or not _has_seen_unknown() or _declared_class(old) is not _declared_class(new):
        return new
    nested = {
        name: keep_unknown(getattr(old, name), each)
        for name, each in known_fields(new).items()
        if isinstance(each, Stored) and isinstance(getattr(old, name), Stored)
    }
    return _extend(replace(new, **nested), unknown_fields(old) | unknown_fields(new))


def without_unknown[T](value: T) -> T:
    """Return a value without unknown fields at any depth, for a response. They could be confidential."""
    if _has_seen_unknown() and _contains_unknown(value):
        stripped: T = _stripped(value)
        return stripped
    return value


def structs_of(kinds: Iterable[Any]) -> set[type[msgspec.Struct]]:
    """Return the struct classes that occur in some types, at any depth."""
    found: set[type[msgspec.Struct]] = set()
    pending: list[object] = [*inspect.multi_type_info(kinds)]
    while pending:
        info = pending.pop()
        if isinstance(info, inspect.StructType):
            if info.cls not in found:
                found.add(info.cls)
                pending += [each.type for each in info.fields]
        elif isinstance(info, inspect.Type):
            pending += astuple(info)
        elif isinstance(info, tuple):
            pending += info
    return found


def _contains_unknown(value: object) -> bool:
    """Return whether a value has unknown fields at any depth. This is much cheaper than `_stripped`."""
    values: list[Any] = [value]
    for each in values:  # The list grows during the loop.
        if type(each) in _SCALARS:
            continue
        if isinstance(each, msgspec.Struct):
            if isinstance(each, Stored) and each._unknown_names:
                return True
            values += astuple(each)
        elif isinstance(each, dict):
            values += each.values()
        elif type(each) in (list, tuple):
            values += each
    return False


def _stripped(value: Any) -> Any:
    if isinstance(value, Stored):
        return _declared_class(value)(**_stripped(known_fields(value)))
    if isinstance(value, msgspec.Struct):
        return replace(value, **_stripped(asdict(value)))
    if isinstance(value, dict):
        return {key: _stripped(each) for key, each in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(_stripped, value))
    return value


# -- the generated subclasses ------------------------------------------------------------------------


@lru_cache(_MAX_SUBCLASSES)
def _subclass(declared: type[Stored], names: tuple[str, ...]) -> type[Any]:
    fields = [(f"unknown_{at}", Any, msgspec.field(name=name)) for at, name in enumerate(names)]
    namespace = {
        "_unknown_names": names,
        "__eq__": lambda self, other: _stripped(self) == other,
        "__ne__": lambda self, other: _stripped(self) != other,
        "__hash__": lambda self: hash(_stripped(self)),
    }
    return msgspec.defstruct(
        declared.__name__,
        fields,
        bases=(declared,),
        module=declared.__module__,
        namespace=namespace,
        tag=declared.__struct_config__.tag,
        kw_only=True,
    )


def _has_seen_unknown() -> bool:
    """Return whether this process has ever decoded an unknown field. Until then, no value has any."""
    return _subclass.cache_info().currsize > 0


def _declared_class(value: Stored) -> type[Any]:
    return type(value).__bases__[0] if value._unknown_names else type(value)


def _extend[S: "Stored"](value: S, unknown: dict[str, Any]) -> S:
    if not unknown:
        return value
    declared: type = _declared_class(value)
    subclass = _subclass(declared, tuple(unknown))
    values = *known_fields(value).values(), *unknown.values()
    extended: S = subclass(**dict(zip(subclass.__struct_fields__, values, strict=True)))
    return extended


# -- decoding ----------------------------------------------------------------------------------------


class _Unknown(NamedTuple):
    """The fields of a stored value that this release does not know, as a tree that mirrors the value.

    `parts` has those of nested values, by position.
    """

    own: dict[str, Any]
    parts: dict[int, _Unknown]


_type_info: Final[Callable[[Any], inspect.Type]] = cache(inspect.type_info)


def _decode_with_unknown[T](encoding: ModuleType, data: bytes | str, kind: type[T]) -> T:
    document = encoding.decode(data)
    unknown = _extract(_type_info(kind), document, is_input=False)
    value: T = encoding.decode(encoding.encode(document), type=kind)
    return value if unknown is None else _attach(value, unknown)


def _extract(info: inspect.Type, document: Any, *, is_input: bool) -> _Unknown | None:
    """Remove the unknown fields from an untyped document, and return them."""
    own: dict[str, Any] = {}
    children: Iterable[tuple[inspect.Type, Any]] = ()
    match info, document:
        case inspect.Metadata(type=annotated), _:
            return _extract(annotated, document, is_input=is_input)
        case inspect.UnionType(types=members), _:
            found = (_extract(each, document, is_input=is_input) for each in members)
            return next(filter(None, found), None)
        case inspect.StructType() as struct, _ if _is_instance(struct, document):
            if issubclass(struct.cls, Stored) and not (is_input and struct.cls.is_strict_input):
                own = _pop_unknown(struct, document)
            children = _struct_children(struct, document)
        case inspect.ListType(item_type=item) | inspect.VarTupleType(item_type=item), list():
            children = zip(repeat(item), document)
        case inspect.TupleType(item_types=items), list():
            children = zip(items, document, strict=False)
        case inspect.DictType(value_type=item), dict():
            children = zip(repeat(item), document.values())
    parts = {
        position: unknown
        for position, (kind, child) in enumerate(children)
        if isinstance(child, (dict, list)) and (unknown := _extract(kind, child, is_input=is_input))
    }
    return _Unknown(own, parts) if own or parts else None


def _is_instance(struct: inspect.StructType, document: Any) -> bool:
    if struct.array_like:
        return isinstance(document, list) and (struct.tag is None or document[:1] == [struct.tag])
    return isinstance(document, dict) and document.get(struct.tag_field, struct.tag) == struct.tag


def _pop_unknown(struct: inspect.StructType, document: Any) -> dict[str, Any]:
    if struct.array_like:
        length = len(struct.fields) + int(struct.tag is not None)
        further = {str(position): each for position, each in enumerate(document[length:], length)}
        del document[length:]
        return further
    known = {struct.tag_field, *struct.cls.__struct_encode_fields__}
    further = {name: document.pop(name) for name in list(document) if name not in known}
    return {
        name: each
        for name, each in further.items()
        if isinstance(name, str) and _FIELD_NAME.fullmatch(name)
    }


def _struct_children(
    struct: inspect.StructType, document: Any
) -> Iterable[tuple[inspect.Type, Any]]:
    if struct.array_like:
        values = document if struct.tag is None else document[1:]
        return zip((each.type for each in struct.fields), values, strict=False)
    return [(each.type, document.get(each.encode_name)) for each in struct.fields]


def _attach(value: Any, unknown: _Unknown) -> Any:
    """Return a decoded value with its unknown fields, which `_extract` set aside, put back."""
    parts = unknown.parts.items()
    if isinstance(value, msgspec.Struct):
        names, values = value.__struct_fields__, astuple(value)
        value = replace(value, **{names[at]: _attach(values[at], each) for at, each in parts})
        return _extend(value, unknown.own)
    items = list(value.values() if isinstance(value, dict) else value)
    for at, each in parts:
        items[at] = _attach(items[at], each)
    return dict(zip(value, items, strict=True)) if isinstance(value, dict) else type(value)(items)
