"""Branding: the organisation's name, logo and accent colour for the cloud."""

from __future__ import annotations

import re
from typing import Annotated, ClassVar, Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.fields import Field, Fields
from penncloud.services.identity.profiles import Name

# The darkest light background and the lightest dark one on which the pages show coloured text.
_LIGHT: Final = "#e3e3e3"
_DARK: Final = "#363c45"
_WHITE: Final = "#ffffff"
_BLACK: Final = "#000000"
_FILL_CONTRAST: Final = 1.5
_TEXT_CONTRAST: Final = 4.5  # WCAG 2.2, 1.4.3

# PNG files by name: `logo.png` has the logo's own shape, and the others are the square icons of the app.
Logo = dict[str, bytes]


class BadAppearance(PennCloudError):
    """A name, colour or logo cannot be used."""


def parse_colour(typed: str) -> str:
    """Return a colour as `#rrggbb`. An empty string means the default. Raises BadAppearance."""
    digits = (typed.strip() or STANDARD.colour).removeprefix("#").lower()
    if not re.fullmatch("([0-9a-f]{3}){1,2}", digits):
        raise BadAppearance(tr("enter the color in the format {example}", example="#990000"))
    return "#" + (digits if len(digits) == 6 else "".join(2 * each for each in digits))


def _or_standard(name: str) -> str:
    return name or STANDARD.name


class _Colour(Field):
    kind: ClassVar[str] = "color"


class Appearance(Stored, frozen=True, omit_defaults=True):
    """The cloud's branding: its name, colour and logo.

    `logo_id` changes with the logo, and is empty without one.
    """

    name: Annotated[str, Name(tr("Name"), 40, clean=_or_standard)] = "PennCloud"
    colour: Annotated[
        str,
        _Colour(
            tr("Color"),
            hint=tr("It is made lighter or darker where text would be hard to read."),
            clean=parse_colour,
        ),
    ] = "#1d4ed8"  # `--accent-fill` of css/penncloud.css
    logo_id: str = ""

    @property
    def has_own_colour(self) -> bool:
        return self.colour != STANDARD.colour

    @property
    def fill(self) -> str:
        """The accent colour, darkened enough to be a background for white text."""
        return _readable(self.colour, _WHITE)


STANDARD: Final = Appearance()
APPEARANCE_FIELDS: Final = Fields(Appearance, BadAppearance)


def shades_of(colour: str) -> dict[str, tuple[str, str]]:
    """Return the CSS variables for an accent colour, as (light theme, dark theme) values.

    The shades keep all text readable.
    """
    fill, bright = _readable(colour, _WHITE), _readable(colour, _DARK)
    # Mixing with white and then with black makes a colour grey, so only dark ones get that.
    is_visible = contrast(fill, _DARK) >= _FILL_CONTRAST
    dark_fill = fill if is_visible else _readable(bright, _WHITE)
    return {
        "accent": (_readable(colour, _LIGHT), bright),
        "accent-fill": (fill, dark_fill),
        "accent-fill-hover": (_mix(fill, _BLACK, 0.15), _mix(dark_fill, _BLACK, 0.15)),
        "selected": (_mix(_WHITE, fill, 0.1), _mix("#191f29", dark_fill, 0.25)),
    }


def contrast(first: str, second: str) -> float:
    """Return the WCAG contrast ratio of two colours, from 1 to 21."""
    darker, lighter = sorted(map(_luminance, (first, second)))
    return (lighter + 0.05) / (darker + 0.05)


def _luminance(colour: str) -> float:
    parts = (each / 255 for each in bytes.fromhex(colour[1:]))
    red, green, blue = (x / 12.92 if x <= 0.04045 else ((x + 0.055) / 1.055) ** 2.4 for x in parts)
    return float(0.2126 * red + 0.7152 * green + 0.0722 * blue)


def _mix(colour: str, other: str, share: float) -> str:
    pairs = zip(bytes.fromhex(colour[1:]), bytes.fromhex(other[1:]), strict=True)
    return "#" + bytes(round(a + share * (b - a)) for a, b in pairs).hex()


def _readable(colour: str, background: str) -> str:
    """Return the nearest lighter or darker shade that has enough contrast."""
    limit = max(_BLACK, _WHITE, key=lambda each: contrast(each, background))
    shades = (_mix(colour, limit, step / 25) for step in range(26))
    return next(each for each in shades if contrast(each, background) >= _TEXT_CONTRAST)
