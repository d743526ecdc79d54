"""The translations: one file `penncloud/locales/LANGUAGE.po` for each language, read at its first use."""

from __future__ import annotations

import gettext
import re
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Final

from attrs import field, frozen

DIRECTORY: Final = Path(__file__).resolve().parents[2] / "locales"
TEMPLATE: Final = DIRECTORY / "penncloud.pot"
ENGLISH: Final = "en"
# A generated language that is longer and written from right to left. It shows faults of pages.
PSEUDO: Final = "en-XB"
VALUE: Final = re.compile(r"\{(\w+)\}")
TAG: Final = re.compile(r"<(/?)([a-z]+)(\d?)>")
_MARKUP: Final = re.compile(r"</?[A-Za-z][^<>]*>")


@frozen
class Catalogue:
    """The translations of one language, by message key. `plural` selects the plural form for a number."""

    forms: Mapping[str, Sequence[str]] = field(factory=dict)
    plural: Callable[[int], int] = lambda count: int(count != 1)
    script_keys: Sequence[str] = ()

    def find(self, context: str, text: str, plural: str = "", count: int = 1) -> str:
        """Return the translation, or else the English text."""
        if forms := self.forms.get(key_of(context, text)):
            return forms[min(self.plural(abs(count)), len(forms) - 1) if plural else 0]
        return plural if plural and count != 1 else text


def key_of(context: str | None, text: str) -> str:
    return f"{context}\x04{text}" if context else text


@cache
def languages() -> tuple[str, ...]:
    """Return the tags of the languages that users can choose, such as `de` and `zh-Hans`."""
    return ENGLISH, *sorted(each.stem.replace("_", "-") for each in DIRECTORY.glob("*.po"))


@cache
def catalogue_of(language: str) -> Catalogue:
    if language == PSEUDO:
        return read_catalogue(TEMPLATE)
    if language in languages()[1:]:
        return read_catalogue(DIRECTORY / f"{language.replace('-', '_')}.po")
    return Catalogue()


def read_catalogue(path: Path) -> Catalogue:
    """Read a .po file, skipping unfinished or faulty translations. A template gives the pseudo-language."""
    from babel.messages.pofile import read_po  # Most processes never need it.

    with path.open("rb") as file:
        entries = read_po(file, ignore_obsolete=True)
    found, script_keys = {}, []
    for entry in entries:
        english, forms = as_forms(entry.id), as_forms(entry.string or "")
        if path.suffix == ".pot":
            forms = [f"⟦{each}{' ···' * (len(each) // 12 + 1)}⟧" for each in english]
        if entry.id and not entry.fuzzy and not fault_of(english, forms):
            found[key := key_of(entry.context, english[0])] = forms
            if any(name.endswith(".js") for name, _ in entry.locations):
                script_keys.append(key)
    return Catalogue(found, gettext.c2py(entries.plural_expr), script_keys)


def as_forms(text: str | Sequence[str]) -> Sequence[str]:
    return (text,) if isinstance(text, str) else text


def fault_of(english: Sequence[str], forms: Sequence[str]) -> str:
    """Return why a translation cannot be used, or ""."""
    values = [set(VALUE.findall(each)) for each in english]
    optional = {"count"} if len(english) > 1 else set()
    for number, form in enumerate(forms, 1):
        if not form:
            return "it is missing"
        # The form for one thing need not name the number.
        needed = values[-1] if number == len(forms) else values[0] - optional
        if not needed <= set(VALUE.findall(form)) <= optional.union(*values):
            return "its values differ"
        if sorted(_MARKUP.findall(form)) not in [sorted(_MARKUP.findall(x)) for x in english]:
            return "its tags differ"
        if is_nested(english[0]) and not is_nested(form):
            return "its tags are not in pairs"
    return ""


def is_nested(text: str) -> bool:
    opened = []
    for slash, *name in TAG.findall(text):
        if not slash:
            opened.append(name)
        elif not opened or opened.pop() != name:
            return False
    return not opened
