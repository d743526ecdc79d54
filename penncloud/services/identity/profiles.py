"""The fields of a user profile and their validation. `people` stores and finds profiles.

Forms, the API, commands and exports take their fields from `PROFILE_FIELDS`.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, tzinfo
from functools import cache
from typing import Annotated, Any, ClassVar, Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

import msgspec
import regex
from msgspec import UNSET, UnsetType

from penncloud.platform.i18n import Listed, account_name, tr, translate
from penncloud.platform.i18n.catalogues import languages
from penncloud.platform.i18n.locales import find_language, find_region, names_of
from penncloud.platform.stored import Stored
from penncloud.services.base.fields import BadField, Field, Fields, Text, clean_line
from penncloud.services.base.records import (
    MARK,
    TEXT,
    Column,
    Identity,
    ReadOnlyRow,
    Row,
    RowKind,
    json_of,
)
from penncloud.services.formats.folding import UNSPACED, fold
from penncloud.services.identity.rows import USER_ROWS, is_guest
from penncloud.store.table import Conflict, SubOperation, Table

MAX_FULL_NAME_CHARS: Final = 100
MAX_PRONOUNS_CHARS: Final = 40
# Appended to the stored name of an author whose account is deleted.
FORMER_MEMBER: Final = " (former member)"
# The old and the new words of a person are changed in one mutation.
_MAX_WORDS: Final = 60
# A sync or a search that has missed more changes reads the whole directory.
MAX_RECENT_CHANGES: Final = 100
# Folding can make a word 18 times longer.
_MAX_WORD_CHARS: Final = 100

_WORD: Final = regex.compile(r"[\p{L}\p{M}]+|\p{N}+")
_ZONE: Final = re.compile(r"[A-Za-z0-9_+-]{1,32}(/[A-Za-z0-9_+-]{1,32}){0,2}")
# EST and MST have no daylight saving time, unlike most places whose people would type them.
_NO_ZONES: Final = frozenset({"Factory", "EST", "MST"})
_REGIONS: Final = (
    *("Africa/", "America/", "Antarctica/", "Arctic/", "Asia/", "Atlantic/"),
    *("Australia/", "Europe/", "Indian/", "Pacific/", "UTC"),
)
_UNSPACED: Final = regex.compile(UNSPACED, regex.VERSION1)
# How people write these letters on a keyboard without them.
_SPELLED_OUT: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue", "ø": "oe", "å": "aa"})


class BadProfile(BadField):
    """A text field or the photo of a profile is invalid. The message says why."""


class Name(Text):
    """An optional name. Input with only invisible characters is refused, and does not clear the name."""

    def _normalize(self, value: str) -> str:
        name = super()._normalize(value)
        if value and not name:
            raise BadField(tr("a name cannot consist only of spaces"))
        return name


class LocaleTag(Field):
    """The tag of a language or region. The API does not show it to other users."""

    kind: ClassVar[str] = "locale"


def _refuse_address(name: str) -> str:
    # It could look like the address of somebody else.
    if "@" in unicodedata.normalize("NFKC", name):
        raise BadProfile(tr("the name cannot contain “@”"))
    return name


def check_typed_name(text: str) -> str:
    """Return a full name as it is stored. It can be empty. Raises BadProfile."""
    return str(PROFILE_FIELDS.check({"full_name": text})["full_name"])


def check_full_name(text: str) -> str:
    """Like `check_typed_name`, but take a text that shows nothing as empty."""
    return check_typed_name(clean_line(text[:10_000]))


def find_zone(name: str) -> tzinfo | None:
    """Return the time zone with exactly this name, if this machine knows it."""
    try:
        return ZoneInfo(name) if _ZONE.fullmatch(name) else None
    except ZoneInfoNotFoundError, ValueError, OSError:
        return None


@cache
def time_zones() -> Mapping[str, str]:
    """Return the names of all time zones, by their lower case."""
    # Some installations have extra files, such as localtime and build/etc/localtime.
    names = sorted(each for each in available_timezones() - _NO_ZONES if each[0].isupper())
    return {each.lower(): each for each in names}


def city_zones() -> list[str]:
    """Return the time zones that users can choose from, without old names and fixed offsets."""
    return [each for each in time_zones().values() if each.startswith(_REGIONS)]


def check_time_zone(text: str) -> str:
    """Return the canonical time zone name for a typed zone or city, ignoring case.

    Empty input is allowed. Raises BadProfile.
    """
    typed = re.sub(r" ?/ ?", "/", " ".join(fold(text[:100]).split())).replace(" ", "_")
    zones = time_zones()
    if not typed or typed in zones:
        return zones.get(typed, "")
    # Some cities have two names, such as America/Argentina/Buenos_Aires. In Etc, GMT+1 is west of Greenwich.
    cities = [
        each for key, each in zones.items() if key.endswith(f"/{typed}") and key[:4] != "etc/"
    ]
    if len({each.partition("/")[0] for each in cities}) != 1:
        raise BadProfile(
            tr(
                "“{text}” is not a time zone. Zones are named after one city each: choose the one "
                "with your time, such as Europe/Berlin or America/New_York",
                text=text.strip()[:100],
            )
        )
    return max(cities, key=len)


def language_options() -> list[tuple[str, str]]:
    """Return the tag and the native name of each language."""
    return [(tag, names_of(tag)[0]) for tag in languages()]


def check_language(text: str) -> str:
    """Return the tag in `languages` for a typed language tag or name.

    Empty input is allowed. Raises BadProfile.
    """
    names = {fold(name): tag for tag in languages() for name in names_of(tag)}
    typed = text.strip()[:100]
    found = names.get(fold(typed)) or find_language(typed.partition(".")[0])
    if typed and not found:
        choices = Listed.of(languages(), "or")
        raise BadProfile(
            tr("“{text}” is not one of the languages {tags}", text=typed, tags=choices)
        )
    return found or ""


def check_region(text: str) -> str:
    """Normalize a region to a tag such as de-CH, even from de_CH.UTF-8.

    Empty input is allowed. Raises BadProfile.
    """
    typed = text.strip()[:100]
    tag = typed.partition(".")[0].replace("_", "-").lower()
    found = str(find_region(tag) or "").replace("_", "-")
    # "CA" alone would be taken for Catalan.
    if typed and ("-" not in tag or not set(tag.split("-")) <= set(found.lower().split("-"))):
        raise BadProfile(tr("“{text}” is not a region such as en-GB or de-CH", text=typed))
    return found


class Person(Stored, frozen=True, omit_defaults=True):
    """A user's profile, as others see it. A group has only a `name`, which is derived from the cell."""

    name: str = ""
    full_name: Annotated[
        str,
        Name(
            tr("Full name"),
            MAX_FULL_NAME_CHARS,
            help='such as "Ada Lovelace"',
            clean=_refuse_address,
        ),
    ] = ""
    photo: str = ""  # id, which changes with the photo
    # Without one, pages use that of the browser.
    time_zone: Annotated[
        str,
        Field(
            tr("Time zone"),
            help="such as Europe/London",
            metavar="ZONE",
            clean=check_time_zone,
            hint=tr("Choose a city in your time zone from the list, such as Berlin or New York."),
        ),
    ] = ""
    # These are set only in the directory.
    is_disabled: bool = False
    is_group: bool = False
    # These are tags such as `de` and `de-CH`. Without them, pages use those of the browser.
    language: Annotated[
        str,
        LocaleTag(tr("Language"), help="such as de or German", metavar="TAG", clean=check_language),
    ] = ""
    region: Annotated[
        str,
        LocaleTag(
            tr("Date and number format"),
            help="for dates and numbers, such as de-CH",
            hint=tr(
                "This also sets the first day of the week. “Automatic” follows the language and the browser."
            ),
            metavar="TAG",
            clean=check_region,
        ),
    ] = ""
    # Those of the last browser, for mail and push. The first has the form of `Accept-Language`.
    browser_languages: str = ""
    browser_zone: str = ""
    tag: str = ""  # see `Identity`; set only in the directory
    pronouns: Annotated[
        str,
        Text(
            tr("Pronouns"),
            help="such as she/her",
            hint=tr("Optional, such as she/her or they/them. Others see them beside your name."),
            max_chars=MAX_PRONOUNS_CHARS,
        ),
    ] = ""
    renamed_to: str = ""  # a copy of the current username, if that is not `name`; see `renaming`
    has_guests: bool = False  # of a group

    @property
    def username(self) -> str:
        """The current username, for display. `name` is the key of the account, which never changes."""
        return self.renamed_to or self.name

    @property
    def searched_names(self) -> str:
        """The text by which the person is found, besides `name`."""
        return f"{self.renamed_to} {self.full_name}" if self.renamed_to else self.full_name

    @property
    def is_guest(self) -> bool:
        return is_guest(self.name)

    @property
    def label(self) -> str:
        """The full name, or else the username. Guests, their groups and former members are marked."""
        if self.has_guests:
            return translate(tr("{group} (with guests)", group=self.name))
        if self.name[:1] == "_" and self.is_guest:
            name = self.full_name
            return translate(tr("{name} (guest)", name=name) if name else tr("Guest"))
        if not self.full_name and FORMER_MEMBER in self.name:
            return translate(name_message(self.name))
        return self.full_name or self.username

    @property
    def zone(self) -> tzinfo:
        """The person's time zone: the one they chose, else their last browser's, else UTC."""
        return find_zone(self.time_zone or self.browser_zone) or UTC


PROFILE_FIELDS: Final = Fields(Person, BadProfile)


class DeletedPerson(Person, frozen=True):
    """A person whose account is deleted. Only `label` says so; API clients still get the username."""

    @property
    def label(self) -> str:
        if self.is_guest:
            return translate(name_message(former_member(self.name)))
        return translate(tr("{name} (former member)", name=account_name(self.name)))


def former_member(name: str) -> str:
    return name + FORMER_MEMBER


def name_message(name: str) -> str:
    """Return a stored name for display, with a translatable label if it is a former member's."""
    own = name.removesuffix(FORMER_MEMBER)
    if own != name and is_guest(own):
        return tr("Former guest")
    return name if own == name else tr("{name} (former member)", name=own)


def _named(person: Person, name: str) -> Person:
    return msgspec.structs.replace(person, name=name)


_PERSON: Final = json_of(Person, stored=lambda person: _named(person, ""))
PROFILE: Final = USER_ROWS.column(
    "profile", _PERSON, "full name, time zone, language and the id of the photo"
)

DIRECTORY_ROW: Final = RowKind(
    "people", "The directory of users and groups, for showing and finding them."
)
PERSONS: Final = DIRECTORY_ROW.columns(
    "person/NAME",
    _PERSON,
    "a copy of the profile, and whether it is a group or disabled",
    complete=lambda person, name, _: _named(person, name),
)
PERSONS_BY_WORD: Final = DIRECTORY_ROW.columns(
    "word/WORD/NAME",
    _PERSON,
    "a further copy for each word of the names, without case and accents",
    key=(TEXT, TEXT),
)
# Apart from the others, so that no list or search has them.
GUEST_PERSONS: Final = DIRECTORY_ROW.columns(
    "guest/NAME",
    _PERSON,
    "a copy of a guest's profile",
    complete=lambda person, name, _: _named(person, name),
)
GUEST_SUCCESSORS: Final = DIRECTORY_ROW.columns(
    "guest-successor/NAME", json_of(Identity), "the user that a guest has become"
)
LAST_CHANGE: Final = DIRECTORY_ROW.column(
    "changed", MARK, "its version is that of the latest change"
)
LAST_REMOVAL: Final = DIRECTORY_ROW.column(
    "removed", MARK, "its version is that of the latest removal of a user"
)
# It counts only with the version of `LAST_CHANGE`, because a writer may not know it.
_RECENT_CHANGES: Final = DIRECTORY_ROW.column(
    "recent",
    json_of(list[tuple[int, str]]),
    "the latest changes, each with the version of `changed` before it, and the user if it is about one",
)


class Photo(msgspec.Struct, frozen=True):
    """A square photo in two sizes, see `previews.portraits`."""

    small: bytes  # PNG
    large: bytes  # JPEG


class ProfileChange:
    """Checked changes to the photo and to any of `PROFILE_FIELDS`. The constructor raises BadProfile.

    An empty text removes a value, and None the photo.
    """

    def __init__(
        self,
        full_name: str | UnsetType = UNSET,
        time_zone: str | UnsetType = UNSET,
        photo: Photo | UnsetType | None = UNSET,
        **others: Any,
    ) -> None:
        typed = {"full_name": full_name, "time_zone": time_zone, **others}
        self.texts = PROFILE_FIELDS.check({name: x for name, x in typed.items() if x is not UNSET})
        self.photo = photo

    @property
    def is_empty(self) -> bool:
        return not self.texts and self.photo is UNSET


class Persons(dict[str, Person]):
    """A mapping from usernames to `Person`. An unknown name gives a person without a profile."""

    def __missing__(self, name: str) -> Person:
        return Person(name)


def person_of(name: str, profile: Person | None) -> Person:
    """Return the `Person` for a username and its stored profile, which may be None."""
    return Person(name) if profile is None else _named(profile, name)


def words_of(text: str) -> list[str]:
    """Split text into words and numbers, normalized for search."""
    return [word[:_MAX_WORD_CHARS] for word in _WORD.findall(fold(text))]


def search_words(*texts: str) -> list[str]:
    """Return the words under which a person with these names and addresses is found by prefix."""
    found: list[str] = []
    for text in texts:
        words = words_of(text)
        # The joined words narrow the search when many people share each single word.
        found += [*words, "".join(words)[:_MAX_WORD_CHARS]]
        if not text.isascii():
            found += words_of(text.lower().translate(_SPELLED_OUT))
            found += [word[at.start() :] for word in words for at in _UNSPACED.finditer(word)]
        if "'" in (folded := fold(text)):
            found += words_of(folded.replace("'", ""))
    return list(dict.fromkeys(filter(None, found)))[:_MAX_WORDS]


def is_match(typed: Iterable[str], *texts: str) -> bool:
    """Return whether each typed word (from `words_of`) is a prefix of a search word of `texts`."""
    words = search_words(*texts)
    return all(any(word.startswith(each) for word in words) for each in typed)


def directory_columns(name: str, full_name: str = "") -> list[Column[Person]]:
    """Return the columns of the people search index that hold a profile: by name, then by search word."""
    words = (PERSONS_BY_WORD[each, name] for each in search_words(name, full_name))
    return [PERSONS[name], *words]


async def add_to_directory(table: Table, name: str, tag: str) -> None:
    """Add a user without a profile to the people directory, unless the name is already there."""
    columns = directory_columns(name)
    copies = [each.put(Person(tag=tag)) for each in columns]
    with suppress(Conflict):
        await change_directory(DIRECTORY_ROW.open(table), [columns[0].if_missing(), *copies], name)


async def change_directory(
    directory: Row, operations: Sequence[SubOperation], user: str = "", *, is_removal: bool = False
) -> None:
    """Change the directory, and note that for `changed_since`. Raises Conflict.

    `user` is empty for a group or a guest. A removal ends the notes, so that the name does not stay in them.
    """
    operations = [*operations, LAST_CHANGE.mark()]
    if is_removal:
        operations.append(LAST_REMOVAL.mark())
    else:
        version, recent = await _recent_changes(directory)
        note = _RECENT_CHANGES.put([*recent, (version, user)][-MAX_RECENT_CHANGES:])
        # Concurrent writers end the notes too, instead of retrying against each other.
        with suppress(Conflict):
            await directory.mutate([*operations, LAST_CHANGE.if_version(version), note])
            return
    await directory.mutate([*operations, _RECENT_CHANGES.delete()])


async def changed_since(directory: ReadOnlyRow, version: int) -> list[str] | None:
    """Return the users who have changed since a version of `LAST_CHANGE`, or None if that is unknown."""
    latest, recent = await _recent_changes(directory)
    versions = [*(each for each, _ in recent), latest]
    if version not in versions:
        return None
    return sorted({user for _, user in recent[versions.index(version) :] if user})


async def _recent_changes(directory: ReadOnlyRow) -> tuple[int, list[tuple[int, str]]]:
    """Return the version of the directory, and the changes that have led to it without a gap."""
    last, recent = await directory.read_many((LAST_CHANGE, _RECENT_CHANGES))
    return last.version, recent.value_or([]) if recent.version == last.version else []
