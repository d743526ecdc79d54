"""Converts between a vCard and the contact fields that pages, the API and CSV files use. No I/O.

`with_fields` rewrites only the lines whose field has changed. So all others keep their parameters.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Callable, Sequence
from itertools import count
from typing import Final, TypeVar

import msgspec
from attrs import evolve

from penncloud.services.contacts.dates import date_line, read_date
from penncloud.services.contacts.vcard import Card, Line, escape, split_value, unescape
from penncloud.services.contacts.versions import embedded

NO_NAME: Final = "No name"
_KIND: Final = ("KIND", "X-ADDRESSBOOKSERVER-KIND")
_MEMBER: Final = ("MEMBER", "X-ADDRESSBOOKSERVER-MEMBER")
_URN: Final = "urn:uuid:"
_PICTURE: Final = re.compile(
    rb"(?P<jpeg>\xff\xd8)|(?P<png>\x89PNG)|(?P<gif>GIF8)|(?P<webp>RIFF.{4}WEBP)", re.DOTALL
)
# The TYPE values of each label. The first label whose values a line has is shown.
LABELS: Final = {
    "work fax": ("work", "fax"),
    "home fax": ("home", "fax"),
    "fax": ("fax",),
    "mobile": ("cell",),
    "pager": ("pager",),
    "main": ("main",),
    "work": ("work",),
    "home": ("home",),
    "other": ("other",),
}


class Labelled(msgspec.Struct, frozen=True):
    """A mail address, phone number or website. `label` is any text, such as `home`, `work` or `mobile`."""

    value: str
    label: str = ""


class PostalAddress(msgspec.Struct, frozen=True):
    label: str = ""
    po_box: str = ""
    extended: str = ""
    street: str = ""
    city: str = ""
    region: str = ""
    postal_code: str = ""
    country: str = ""

    @property
    def parts(self) -> tuple[str, ...]:
        return msgspec.structs.astuple(self)[1:]


class Fields(msgspec.Struct, frozen=True):
    """The details of a contact. `birthday` is `1980-03-22`, or `--03-22` without a year."""

    full_name: str = ""
    last_name: str = ""
    first_name: str = ""
    middle_name: str = ""
    prefix: str = ""
    suffix: str = ""
    nickname: str = ""
    organization: str = ""
    department: str = ""
    job_title: str = ""
    emails: tuple[Labelled, ...] = ()
    phones: tuple[Labelled, ...] = ()
    addresses: tuple[PostalAddress, ...] = ()
    websites: tuple[Labelled, ...] = ()
    birthday: str = ""
    note: str = ""
    groups: tuple[str, ...] = ()

    @property
    def name_parts(self) -> tuple[str, ...]:
        """The parts of the name, in the order of the vCard `N` property."""
        return self.last_name, self.first_name, self.middle_name, self.prefix, self.suffix

    @property
    def composed_name(self) -> str:
        """The name for a card that has no `full_name`."""
        parts = self.prefix, self.first_name, self.middle_name, self.last_name, self.suffix
        others = (each.value for each in (*self.emails, *self.phones))
        name = " ".join(filter(None, parts)) or self.nickname or self.organization
        return name or next(others, "")

    @property
    def label(self) -> str:
        return " ".join((self.full_name or self.composed_name).split()) or NO_NAME


Item = TypeVar("Item", Labelled, PostalAddress)


def fields_of(card: Card) -> Fields:
    name, company, born = card.first("N"), card.first("ORG"), card.first("BDAY")
    names = [_name_text(each) for each in _escaped_parts(name, 5)[:5]]
    units = [each.strip() for each in (company.parts() if company else ())] or [""]
    nicknames, labels = card.first("NICKNAME"), _custom_labels(card)

    def items(key: str, read: Callable[[Line, str], Item]) -> tuple[Item, ...]:
        return tuple(read(line, _label(line, labels)) for line in _in_order(card, key))

    groups = (" ".join(x.split()) for line in card.all("CATEGORIES") for x in line.parts(","))
    return Fields(
        card.text("FN"),
        last_name=names[0],
        first_name=names[1],
        middle_name=names[2],
        prefix=names[3],
        suffix=names[4],
        nickname=", ".join(filter(None, map(str.strip, nicknames.parts(",")))) if nicknames else "",
        organization=units[0],
        department=", ".join(filter(None, units[1:])),
        job_title=card.text("TITLE"),
        emails=items("EMAIL", _labelled),
        phones=items("TEL", _labelled),
        addresses=items("ADR", _postal),
        websites=items("URL", _labelled),
        birthday=read_date(born) if born else "",
        note="\n".join(filter(None, (each.text.strip() for each in card.all("NOTE")))),
        groups=tuple(dict.fromkeys(filter(None, groups))),
    )


def with_fields(card: Card, new: Fields) -> Card:
    """Return a card with other fields. Without a `full_name`, it gets the composed one."""
    old, full_name = fields_of(card), new.full_name or new.composed_name
    if full_name != old.full_name or not card.all("FN"):
        card = _with_value(card, "FN", escape(full_name), is_required=True)
    if new.name_parts != old.name_parts or (card.version == "3.0" and not card.all("N")):
        parts = _escaped_parts(card.first("N"), 5)
        parts[:5] = [
            part if _name_text(part) == text else escape(text)
            for part, text in zip(parts, new.name_parts, strict=False)
        ]
        card = _with_value(card, "N", ";".join(parts))
    if new.nickname != old.nickname:
        nicknames = (escape(each.strip()) for each in new.nickname.split(","))
        card = _with_value(card, "NICKNAME", ",".join(filter(None, nicknames)))
    if (new.organization, new.department) != (old.organization, old.department):
        units = _escaped_parts(card.first("ORG"), 1)[1:]
        units = units if new.department == old.department else [escape(new.department)]
        card = _with_value(card, "ORG", ";".join([escape(new.organization), *filter(None, units)]))
    if new.job_title != old.job_title:
        card = _with_value(card, "TITLE", escape(new.job_title))
    card = _with_items(card, "EMAIL", old.emails, new.emails)
    card = _with_items(card, "TEL", old.phones, new.phones)
    card = _with_items(card, "ADR", old.addresses, new.addresses)
    card = _with_items(card, "URL", old.websites, new.websites)
    if new.birthday != old.birthday:
        born = [date_line("BDAY", new.birthday, card.version)] if new.birthday else []
        card = card.replacing("BDAY", *born)
    if new.note != old.note:
        card = _with_value(card.replacing("NOTE"), "NOTE", escape(new.note))
    if set(new.groups) != set(old.groups):
        groups = ",".join(map(escape, new.groups))
        card = _with_value(card.replacing("CATEGORIES"), "CATEGORIES", groups)
    return card


def photo_of(card: Card) -> bytes:
    """Return the photo embedded in a card, if any. A photo given only as a URL is never fetched."""
    text = next(filter(None, map(embedded, card.all("PHOTO"))), "")
    text = re.sub("[^A-Za-z0-9+/]+", "", text)
    # One character cannot be a byte. Some programs cut the text.
    return base64.b64decode(text[: len(text) - (len(text) % 4 == 1)] + "==")


def photo_type(photo: bytes) -> str:
    """Return the media type of a picture that browsers show and that cannot have scripts, or ""."""
    found = _PICTURE.match(photo)
    return f"image/{found.lastgroup}" if found else ""


def with_photo(card: Card, jpeg: bytes) -> Card:
    """Return a card with another photo, or with none."""
    text = base64.b64encode(jpeg).decode()
    line = Line("PHOTO", text, {"ENCODING": ["b"], "TYPE": ["JPEG"]})
    if card.version == "4.0":
        line = Line("PHOTO", f"data:image/jpeg;base64,{text}")
    return card.replacing("PHOTO", *([line] if jpeg else []))


def is_group(card: Card) -> bool:
    return card.text(*_KIND).lower() == "group"


def group_card(uid: str, name: str) -> Card:
    card = Card("3.0", [Line("UID", uid), Line(_KIND[1], "group")])
    return with_fields(card, Fields(name, name))


def bare_uid(text: str) -> str:
    """Return a UID as groups compare it: some programs write it as a URN, and others do not."""
    return text[len(_URN) :] if text.lower().startswith(_URN) else text


def members_of(card: Card) -> list[str]:
    """Return the `bare_uid` of each member of a group."""
    return list(dict.fromkeys(bare_uid(each.text.strip()) for each in card.all(*_MEMBER)))


def with_member(card: Card, uid: str, *, is_member: bool) -> Card:
    uid = bare_uid(uid)
    kept = [x for x in card.lines if x.name not in _MEMBER or bare_uid(x.text.strip()) != uid]
    added = Line(_MEMBER[card.version == "3.0"], _URN + escape(uid))
    return card.with_lines([*kept, added] if is_member else kept)


def _escaped_parts(line: Line | None, at_least: int) -> list[str]:
    parts = split_value(line.value) if line else []
    return parts + [""] * (at_least - len(parts))


def _name_text(part: str) -> str:
    """Return one component of the `N` property as text.

    Commas separate names (RFC 6350, 6.2.2), but a comma before a space is unescaped text, and is kept.
    """
    first, *others = map(unescape, split_value(part, ","))
    return (first + "".join(("," if x.startswith(" ") else " ") + x for x in others)).strip()


def _in_order(card: Card, name: str) -> list[Line]:
    """Return the lines that have a value, the preferred ones first."""
    lines = [each for each in card.all(name) if each.value.strip(" ;")]
    return sorted(lines, key=lambda each: "pref" not in each.types and each.param("PREF") != "1")


def _custom_labels(card: Card) -> dict[str, str]:
    """Return the custom labels that Apple and Google write as `X-ABLABEL`, by property group."""
    return {
        each.group.lower(): re.sub(r"_\$!<(.*)>!\$_", lambda x: x[1].lower(), each.text.strip())
        for each in card.all("X-ABLABEL")
        if each.group
    }


def _label(line: Line, custom: dict[str, str]) -> str:
    types = {"cell" if each == "mobile" else each for each in line.types}
    known = (label for label, needed in LABELS.items() if types.issuperset(needed))
    return custom.get(line.group.lower()) or next(known, "")


def _labelled(line: Line, label: str) -> Labelled:
    return Labelled(re.sub(r"(?i)\A(tel|mailto):", "", line.text.strip()), label)


def _postal(line: Line, label: str) -> PostalAddress:
    return PostalAddress(label, *(each.strip() for each in line.parts()[:7]))


def _with_value(card: Card, name: str, value: str, *, is_required: bool = False) -> Card:
    """Return a card with a new value in the property `name`, changing the line that `fields_of` reads."""
    old = card.first(name) or next(iter(card.all(name)), None)
    new = [evolve(old, value=value) if old else Line(name, value)] if value or is_required else []
    if old is None:
        return card.with_lines([*card.lines, *new])
    return card.with_lines(x for line in card.lines for x in (new if line is old else [line]))


def _with_items[Item: (Labelled, PostalAddress)](
    card: Card, name: str, old: Sequence[Item], new: Sequence[Item]
) -> Card:
    if tuple(old) == tuple(new):
        return card
    unused = list(zip(old, _in_order(card, name), strict=True))
    taken = {each.group.lower() for each in card.lines}
    free_groups = (group for number in count(1) if (group := f"item{number}") not in taken)

    def take(wanted: Item, *, by_label: bool = False) -> Line | None:
        for index, (present, _) in enumerate(unused):
            if present == wanted or (by_label and present.label == wanted.label):
                return unused.pop(index)[1]
        return None

    lines: list[Line] = []
    for item, same in zip(new, [take(each) for each in new], strict=True):
        if same is not None:
            lines.append(same)
        elif similar := take(item, by_label=True):
            # These two describe the old value.
            params = {key: x for key, x in similar.params.items() if key not in ("VALUE", "LABEL")}
            lines.append(evolve(similar, value=_value(name, item), params=params))
        elif not item.label or item.label.lower() in LABELS:
            types = [each.upper() for each in LABELS.get(item.label.lower(), ())]
            lines.append(Line(name, _value(name, item), {"TYPE": types} if types else {}))
        else:
            group = next(free_groups)
            lines.append(Line(name, _value(name, item), group=group))
            lines.append(Line("X-ABLABEL", escape(item.label), group=group))
    card = card.replacing(name, *lines)
    used = {each.group.lower() for each in card.lines if not each.name.startswith("X-AB")}
    orphans = {line.group.lower() for _, line in unused if line.group} - used
    return card.with_lines(each for each in card.lines if each.group.lower() not in orphans)


def _value(name: str, item: Labelled | PostalAddress) -> str:
    if isinstance(item, PostalAddress):
        return ";".join(map(escape, item.parts))
    value = escape(item.value)
    return re.sub(r"\\([,;])", r"\1", value) if name == "URL" else value
