"""A command of a client, and the type of the methods that execute commands."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping

from attrs import frozen

from penncloud.imap.connection import Literal
from penncloud.imap.syntax import Arguments


@frozen
class Command:
    """`name` is in upper case, such as `UID FETCH`. `literal` is the message of APPEND, not yet received."""

    tag: str
    name: str
    arguments: Arguments
    literal: Literal | None

    @property
    def by_uid(self) -> bool:
        """Whether messages are identified by their UIDs."""
        return self.name.startswith("UID ")


# Executes a command, and returns a text for the response. Raises BadCommand, Refused.
Method = Callable[[Command], Awaitable[str | None]]
Methods = Mapping[str, Method]


def parse_command(data: bytes, literal: Literal | None, *, is_utf8: bool) -> Command:
    """Split a command into tag, name and arguments. An invalid tag is replaced by `*`."""
    tag, _, rest = data.partition(b" ")
    name, _, _ = rest.partition(b" ")
    if name.upper() == b"UID":
        name += b" " + rest[len(name) + 1 :].partition(b" ")[0]
    tag_text = tag.decode("ascii", "replace")
    if (
        not tag
        or not tag.isascii()
        or not tag_text.isprintable()
        or set(tag_text) & set('+(){%*"\\')
    ):
        tag_text = "*"
    name_text = name.decode("ascii", "replace").upper()
    return Command(tag_text, name_text, Arguments(rest[len(name) :], is_utf8=is_utf8), literal)
