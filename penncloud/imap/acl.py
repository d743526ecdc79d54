"""The commands for access control lists (RFC 4314).

The rights follow from the roles in a group, which also apply to its files. So all folders of a mailbox have
the same list, and each identifier has only rights that are always granted (section 3.7): a change of one
folder's list would change much more than the client has asked for.
"""

from __future__ import annotations

import re
from typing import Final

from attrs import frozen

from penncloud.imap.connection import Command, Connection, Methods
from penncloud.imap.context import ImapContext
from penncloud.imap.namespaces import NamedFolder
from penncloud.imap.syntax import Arguments, BadCommand, Refused, format_mailbox, quote
from penncloud.services.base.rights import Right
from penncloud.services.identity.grants import member_right
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess

_READ: Final = frozenset("lr")
_EDIT: Final = frozenset("lrswipkxte")
_ADMINISTER: Final = "a"
# The rights of RFC 2086, which stand for others (2.1.1).
_VIRTUAL: Final = {"c": frozenset("kx"), "d": frozenset("te")}
_ORDER: Final = "lrswipkxtecda"
_WORD: Final = re.compile(r"[a-z0-9._-]+")


@frozen
class AclCommands:
    """Executes the ACL commands of a logged-in user."""

    _context: ImapContext
    _connection: Connection
    _user: str

    def methods(self) -> Methods:
        return {
            "MYRIGHTS": self._my_rights,
            "GETACL": self._get,
            "LISTRIGHTS": self._list_rights,
            "SETACL": self._set,
            "DELETEACL": self._delete,
        }

    async def _my_rights(self, command: Command) -> None:
        name = _parse_name(command.arguments)
        command.arguments.end()
        rights = _rights((await self._find(name)).access, self._user)
        await self._say("MYRIGHTS", name, _text(rights))

    async def _get(self, command: Command) -> None:
        name = _parse_name(command.arguments)
        command.arguments.end()
        access = await self._administered(name)
        users = access.group.users if access.group else [self._user]
        await self._say(
            "ACL", name, *(x for one in users for x in (one, _text(_rights(access, one))))
        )

    async def _list_rights(self, command: Command) -> None:
        name, identifier = _parse_name(command.arguments), _parse_text(command.arguments)
        command.arguments.end()
        rights = _rights(await self._administered(name), identifier)
        await self._say("LISTRIGHTS", name, identifier, _text(rights))

    async def _set(self, command: Command) -> None:
        name, identifier = _parse_name(command.arguments), _parse_text(command.arguments)
        text = _parse_text(command.arguments)
        command.arguments.end()
        sign = text[:1] if text.startswith(("+", "-")) else ""
        named = _parse_rights(text.removeprefix(sign))
        access = await self._administered(name)
        old = _rights(access, identifier)
        _check_unchanged(access, old, {"+": old | named, "-": old - named, "": named}[sign])

    async def _delete(self, command: Command) -> None:
        name, identifier = _parse_name(command.arguments), _parse_text(command.arguments)
        command.arguments.end()
        access = await self._administered(name)
        _check_unchanged(access, _rights(access, identifier), frozenset())

    async def _find(self, name: str) -> NamedFolder:
        return (await self._context.namespaces(self._user, name)).find(name, is_selectable=False)

    async def _administered(self, name: str) -> MailboxAccess:
        access = (await self._find(name)).access
        if _ADMINISTER not in _rights(access, self._user):
            raise Refused(f"[NOPERM] Only the managers of {access.owner} can do this")
        return access

    async def _say(self, response: str, name: str, *values: str) -> None:
        mailbox = format_mailbox(name, is_utf8=self._connection.is_utf8)
        await self._connection.say(
            b" ".join([b"*", response.encode(), mailbox, *map(_word, values)])
        )


def _rights(access: MailboxAccess, user: str) -> frozenset[str]:
    """Return the rights of any user in a mailbox."""
    if access.delegate is not None:
        return _EDIT if user == access.user else frozenset()
    if access.group is None:
        return _EDIT | {_ADMINISTER} if user == access.owner else frozenset()
    by_role = {Right.READ: _READ, Right.EDIT: _EDIT}
    rights = by_role.get(member_right(access.group, user), frozenset())
    return rights | {_ADMINISTER} if user in access.group.managers else rights


def _check_unchanged(access: MailboxAccess, old: frozenset[str], new: frozenset[str]) -> None:
    if new == old:
        return
    if access.is_shared:
        raise Refused(
            f"[CANNOT] The rights are those of the members of {access.owner}."
            " Change them on the page of the group"
        )
    raise Refused("[CANNOT] Single folders cannot be shared. Add a delegate in the mail settings")


def _parse_rights(text: str) -> frozenset[str]:
    """Parse a string of ACL rights into a set. Raises BadCommand for unknown rights (3.1)."""
    if not set(text) <= set(_ORDER):
        raise BadCommand(f"unknown right; there are only {_ORDER}")
    return frozenset(each for letter in text for each in _VIRTUAL.get(letter, letter))


def _text(rights: frozenset[str]) -> str:
    return "".join(each for each in _ORDER if not rights.isdisjoint(_VIRTUAL.get(each, each)))


def _word(text: str) -> bytes:
    """Encode rights or a username for a response, quoted only if necessary.

    Scripts that split responses at spaces expect no quotation marks.
    """
    return text.encode() if _WORD.fullmatch(text) else quote(text)


def _parse_name(arguments: Arguments) -> str:
    arguments.space()
    return arguments.mailbox()


def _parse_text(arguments: Arguments) -> str:
    arguments.space()
    return arguments.text()
