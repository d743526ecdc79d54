"""The responses for the field that takes people, groups and addresses (`people_field` in components.html).

Its script gets suggestions from an address with `?q=`, and posts `text` to that address with `/chips`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.services.identity.profiles import Person
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest

MAX_ENTRIES: Final = 200  # that are checked at a time
_SEPARATORS: Final = re.compile(r"[,;\t\r\n]")


@frozen
class Choice:
    """A suggestion or a chip.

    value: what the form submits. detail: the username or address, which identifies it.
    person: whom it shows, also somebody outside. problem: why it cannot be used.
    """

    value: str
    detail: str
    person: Person
    problem: str = ""


def suggestions(context: WebContext, request: WebRequest, choices: Sequence[Choice]) -> bytes:
    return context.page(request, "people_field.html", options=choices, chips=(), unclear="")


def chips(
    context: WebContext, request: WebRequest, choices: Sequence[Choice], unclear: str = ""
) -> bytes:
    """Respond with the entries of a text. If it is `unclear`, it stays in the field with this message."""
    return context.page(request, "people_field.html", options=(), chips=choices, unclear=unclear)


async def with_usernames(context: WebContext, text: str) -> str:
    """Return a list without mail addresses with the username for each full name that a user has.

    Raises AmbiguousNames.
    """
    pieces = [piece for piece in _SEPARATORS.split(text) if piece.strip()]
    if "@" in text or len(pieces) > MAX_ENTRIES:
        return text
    for index, piece in enumerate(pieces):
        # Words in lower case are usernames, whatever somebody has chosen as a full name.
        if not piece.isascii() or (len(piece.split()) > 1 and not piece.islower()):
            named = await context.cloud.people.named(piece)
            if len(named) > 1:
                users = " or ".join(each.name for each in named[:5])
                raise AmbiguousNames(
                    f"several people are called “{piece.strip()[:100]}”; write {users}"
                )
            if named:
                pieces[index] = named[0].name
    return ", ".join(each.strip() for each in pieces)
