"""Random codes that people can read and type: app passwords and recovery codes.

They have 80 random bits, so nobody can guess one, and a SHA-256 is enough to protect them.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections.abc import Callable
from typing import Final

# 32 characters that people can tell apart, so that each has 5 bits.
_ALPHABET: Final = "abcdefghijkmnpqrstuvwxyz23456789"
_CHARACTERS: Final = 16
_CODE: Final = re.compile(f"[{_ALPHABET}]{{{_CHARACTERS}}}")
# Word processors and notes turn hyphens into dashes, and Japanese input methods into the long vowel mark.
_SEPARATOR: Final = re.compile(r"[\s\-\u2010-\u2015\u200b\u2212\u30fc]")


def new_random_code(entropy: Callable[[int], bytes]) -> str:
    """Return a code such as "abcd-efgh-jkmn-2345"."""
    characters = "".join(_ALPHABET[byte % 32] for byte in entropy(_CHARACTERS))
    return "-".join(characters[start : start + 4] for start in range(0, _CHARACTERS, 4))


def is_random_code(text: str) -> bool:
    """Return whether `text` has the form of a random code, in any case and with any spaces and hyphens."""
    return _CODE.fullmatch(_normalized(text)) is not None


def hash_random_code(code: str) -> str:
    """Return the hash to store. Spaces, hyphens and case do not matter."""
    return hashlib.sha256(_normalized(code).encode()).hexdigest()


def _normalized(code: str) -> str:
    return _SEPARATOR.sub("", unicodedata.normalize("NFKC", code)).lower()
