"""Describes the types of stored values, and finds the changes that keep two releases from sharing data.

As a program, it prints the `Schema` of the release on its path. So it must not import other test modules.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any, get_origin

import msgspec
from msgspec import Struct, inspect
from msgspec.structs import asdict


class Form(Struct):
    """One member of a union. `struct` is a key of `Schema.structs`; `items` are the types in a container."""

    struct: str = ""
    items: list[Type] = []


# The forms that a value can have, by names such as "Int", "List" or "'inbox'".
Type = dict[str, Form]


class Field(Struct):
    type: Type
    default: str | None  # None: the field is required
    is_always_written: bool


class Record(Struct):
    """The description of a struct. `fields` has the encoded names."""

    fields: dict[str, Field]
    is_array: bool
    is_stored: bool
    refuses_unknown: bool


class Schema(Struct):
    columns: dict[str, Type] = {}
    structs: dict[str, Record] = {}

    def rows(self) -> set[str]:
        return {name.partition(" ")[0] for name in self.columns}

    def describe(self, kind: Any) -> Type:
        """Return the description of a type, and add its structs to the schema."""
        return self._type(inspect.type_info(kind))

    def _type(self, info: inspect.Type) -> Type:
        match info:
            case inspect.Metadata(type=annotated):
                return self._type(annotated)
            case inspect.UnionType(types=members):
                return {name: form for x in members for name, form in self._type(x).items()}
            case inspect.LiteralType(values=values):
                return {repr(each): Form() for each in values}
            case inspect.EnumType(cls=members):
                return {repr(each.value): Form() for each in members}
            case inspect.StructType(tag=tag) if tag is not None:
                return {f"Struct {info.tag_field}={tag}": Form(self._struct(info))}
            case inspect.Type(fields=_):
                return {"Struct": Form(self._struct(info))}
            case inspect.CollectionType(item_type=item):
                return {"List" + _limits(info): Form(items=[self._type(item)])}
            case inspect.TupleType(item_types=items):
                return {f"Tuple of {len(items)}": Form(items=list(map(self._type, items)))}
            case inspect.DictType(key_type=key, value_type=value):
                return {"Dict" + _limits(info): Form(items=[self._type(key), self._type(value)])}
        return {type(info).__name__.removesuffix("Type") + _limits(info): Form()}

    def _struct(self, info: Any) -> str:
        cls = get_origin(info.cls) or info.cls
        name = f"{cls.__module__}.{cls.__name__}"
        if name in self.structs:
            return name
        is_tuple = isinstance(info, inspect.NamedTupleType)
        is_struct = isinstance(info, inspect.StructType)
        is_stored = any(each.__name__ == "Stored" for each in cls.__mro__)
        omits_defaults = is_struct and cls.__struct_config__.omit_defaults
        self.structs[name] = record = Record(
            fields={},
            is_array=is_tuple or (is_struct and info.array_like),
            is_stored=is_stored,
            refuses_unknown=is_tuple
            or (is_struct and info.forbid_unknown_fields and not is_stored),
        )
        for each in info.fields:
            is_written = each.required or not (omits_defaults or each.default is msgspec.UNSET)
            record.fields[each.encode_name] = Field(
                self._type(each.type), _default(each), is_written
            )
        return name


def _limits(info: inspect.Type) -> str:
    options = asdict(info).items()
    return "".join(f" {name}={x}" for name, x in options if isinstance(x, (int, float, str)))


def _default(field: inspect.Field) -> str | None:
    if field.required:
        return None
    value = field.default
    if field.default_factory is not msgspec.NODEFAULT:
        value = field.default_factory()
    if value is msgspec.NODEFAULT or value is msgspec.UNSET:
        return "unset"
    if isinstance(value, Struct):  # Its fields are compared by themselves.
        return "a struct"
    return msgspec.json.encode(value, enc_hook=str, order="sorted").decode()


class Comparison:
    """Finds the changes from `old` to `new` after which one of them misreads the values of the other."""

    def __init__(self, old: Schema, new: Schema) -> None:
        self._old = old
        self._new = new
        self._compared: set[tuple[str, str]] = set()

    def changes(self) -> Iterator[str]:
        for name, old in self._old.columns.items():
            if name in self._new.columns:
                yield from self._types(name, old, self._new.columns[name])
            else:
                yield f"{name}: removed column"
        yield from (f"{name}: new row" for name in self._new.rows() - self._old.rows())
        # Structs in strings, blobs and files, and those of custom codecs, are paired by their names.
        in_columns = {new for _, new in self._compared}
        for name, record in self._new.structs.items():
            if record.is_stored and name not in in_columns and (earlier := self._old_name(name)):
                yield from self._structs(earlier, name)

    def _old_name(self, name: str) -> str:
        if name in self._old.structs:
            return name
        gone = self._old.structs.keys() - self._new.structs.keys()
        moved = [each for each in gone if _class_name(each) == _class_name(name)]
        return moved[0] if len(moved) == 1 else ""

    def _types(self, place: str, old: Type, new: Type) -> Iterator[str]:
        yield from (f"{place}: can now be {name}" for name in new.keys() - old.keys())
        yield from (f"{place}: can no longer be {name}" for name in old.keys() - new.keys())
        for name in old.keys() & new.keys():
            if old[name].struct:
                yield from self._structs(old[name].struct, new[name].struct)
            for items in zip(old[name].items, new[name].items, strict=True):
                yield from self._types(f"{place}[]", *items)

    def _structs(self, old_name: str, new_name: str) -> Iterator[str]:
        if (old_name, new_name) in self._compared:
            return
        self._compared.add((old_name, new_name))
        old, new = self._old.structs[old_name], self._new.structs[new_name]
        place = _class_name(new_name)
        if old.is_array != new.is_array:
            yield f"{place}: changed between array and object"
        elif old.is_array and list(new.fields)[: len(old.fields)] != list(old.fields):
            yield f"{place}: reordered array"
        yield from (f"{place}.{name}: removed field" for name in old.fields.keys() - new.fields)
        for name, field in new.fields.items():
            if name in old.fields:
                yield from self._fields(f"{place}.{name}", old.fields[name], field)
            elif field.default is None:
                yield f"{place}.{name}: new required field"
            elif old.refuses_unknown:
                yield f"{place}.{name}: new field in a type that refuses unknown ones"
            elif not old.is_stored:
                yield f"{place}.{name}: dropped on rewriting"

    def _fields(self, place: str, old: Field, new: Field) -> Iterator[str]:
        yield from self._types(place, old.type, new.type)
        if old.default is None:
            if not new.is_always_written:
                yield f"{place}: required field can now be omitted"
        elif new.default is None:
            yield f"{place}: is now required"
        elif new.default != old.default:
            yield f"{place}: default changed from {old.default} to {new.default}"


def _class_name(name: str) -> str:
    return name.rpartition(".")[2]


def all_structs() -> Iterator[type]:
    (package,) = map(Path, import_module("penncloud").__path__)
    for path in sorted(package.rglob("*.py")):
        if re.search(r"(?m)^class \w+\([^)]*\b(Stored|Struct)\b", path.read_text()):
            parts = path.relative_to(package.parent).with_suffix("").parts
            module = import_module(".".join(parts).removesuffix(".__init__"))
            for each in vars(module).values():
                if isinstance(each, type(Struct)) and each.__module__ == module.__name__:
                    yield each


def _own_schema() -> Schema:
    """Return the schema of this release. The services must not have been imported."""
    schema = Schema()
    kinds = []

    def numbered(kind: Any) -> str:
        kinds.append(kind)
        return f"#{len(kinds) - 1}"

    # A codec does not keep its type. But it has the name in its label, also after it has been wrapped.
    import_module("penncloud.services.base.records._codecs")._name = numbered
    features = import_module("penncloud.services.cloud").DECLARATIONS
    for row in (row for feature in features for row in feature.rows):
        for column in row.declarations():
            label = "; ".join(codec.label for codec in (*column.parts.values(), column.codec))
            items = [schema.describe(kinds[int(x)]) for x in re.findall(r"`#(\d+)`", label)]
            encoding = re.sub(r"`#\d+`", "a value", label)
            pattern = re.sub(r"\{\w+\}|[A-Z]+", "*", f"{row.pattern} {column.pattern}")
            schema.columns[pattern] = {encoding: Form(items=items)}
    for each in all_structs():
        try:
            info = inspect.type_info(each)
        except NameError, TypeError:  # msgspec cannot decode it, so it is not stored.
            continue
        schema.describe(info.cls)
    return schema


if __name__ == "__main__":
    sys.stdout.buffer.write(msgspec.json.encode(_own_schema()))
