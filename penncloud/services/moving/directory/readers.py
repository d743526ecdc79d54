"""Tells who may read a local file or folder, from its ACL or else from its permission bits.

Linux returns the ACL of an SMB share, of an NFSv4 share or of a local disk in an extended attribute. The
permission bits do not show what it denies: on an SMB share, all files usually have the same ones.
"""

from __future__ import annotations

import errno
import os
import stat
import struct
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from attrs import frozen

_EVERYBODY: Final = "everybody"
_NO_ACL: Final = (errno.ENODATA, errno.EOPNOTSUPP)

# The tags of a POSIX ACL, see acl(5).
_OWNER, _USER, _OWN_GROUP, _GROUP, _MASK, _OTHERS = 0x01, 0x02, 0x04, 0x08, 0x10, 0x20
_POSIX_READ: Final = 0x04

# NFSv4 (RFC 7530, 6.2.1) has these values from Windows (MS-DTYP, 2.4.3 and 2.4.4).
_ALLOW, _DENY = 0, 1
_INHERIT_ONLY: Final = 0x08
_NAMES_GROUP: Final = 0x40
_READ_DATA: Final = 0x01
_WINDOWS_READ: Final = _READ_DATA | 0x1000_0000 | 0x8000_0000  # also GENERIC_ALL and GENERIC_READ
# "Everyone" and "Authenticated Users"
_SIDS_OF_EVERYBODY: Final = ("S-1-1-0", "S-1-5-11")


@frozen
class Readers:
    """The users and groups to whom an item allows or denies reading, under names that are only compared."""

    owner: str
    group: str
    allowed: frozenset[str]
    denied: frozenset[str] = frozenset()

    def are_fewer_than(self, model: Readers) -> bool:
        """Return whether somebody who may read `model` may be kept from reading this item."""
        if self.denied - model.denied:
            return True
        if _EVERYBODY in self.allowed:
            return False
        # The files in a shared directory have various owners.
        if others := model.allowed - {model.owner}:
            return not others <= self.allowed
        return self.allowed.isdisjoint((model.owner, model.group))


def find_readers(path: bytes, status: os.stat_result) -> Readers:
    """Return the readers of an item, which is not followed if it is a link. Raises OSError."""
    for attribute, parse in _PARSERS.items():
        try:
            return parse(os.getxattr(path, attribute, follow_symlinks=False), status)
        except OSError as error:
            if error.errno not in _NO_ACL:
                raise
        except struct.error as error:
            raise OSError(errno.EINVAL, "its ACL is invalid") from error
    return from_mode(status)


def from_mode(status: os.stat_result) -> Readers:
    owner, group = _owner_and_group(status)
    allowed = {owner}
    if status.st_mode & stat.S_IRGRP:
        allowed.add(group)
    if status.st_mode & stat.S_IROTH:
        allowed.add(_EVERYBODY)
    return Readers(owner, group, frozenset(allowed))


def from_posix_acl(data: bytes, status: os.stat_result) -> Readers:
    owner, group = _owner_and_group(status)
    entries = list(struct.iter_unpack("<HHI", data[4:]))
    mask = next((bits for tag, bits, _ in entries if tag == _MASK), _POSIX_READ)
    allowed, denied = {owner}, set[str]()
    for tag, bits, number in entries:
        can_read = bits & mask & _POSIX_READ
        if tag in (_USER, _GROUP):
            name = f"user {number}" if tag == _USER else f"group {number}"
            (allowed if can_read else denied).add(name)
        elif tag == _OWN_GROUP and can_read:
            allowed.add(group)
        elif tag == _OTHERS and bits & _POSIX_READ:
            allowed.add(_EVERYBODY)
    return Readers(owner, group, frozenset(allowed), frozenset(denied))


def from_nfs_acl(data: bytes, status: os.stat_result) -> Readers:
    owner, group = _owner_and_group(status)
    special = {"OWNER@": owner, "GROUP@": group, "EVERYONE@": _EVERYBODY}
    entries = []
    [count], offset = struct.unpack_from(">I", data), 4
    for _ in range(count):
        kind, flags, mask, length = struct.unpack_from(">4I", data, offset)
        offset += 16
        who = os.fsdecode(data[offset : offset + length])
        offset += length + -length % 4
        name = f"group {who}" if flags & _NAMES_GROUP else f"user {who}"
        if mask & _READ_DATA and not flags & _INHERIT_ONLY:
            entries.append((kind, special.get(who, name)))
    return _from_entries(owner, group, entries)


def from_security_descriptor(data: bytes, _status: os.stat_result) -> Readers:
    """Read the permissions of Windows (MS-DTYP, 2.4.6)."""
    owner_at, group_at, _, acl_at = struct.unpack_from("<4I", data, 4)
    owner = _sid(data, owner_at) if owner_at else ""
    group = _sid(data, group_at) if group_at else ""
    entries = list(_windows_entries(data, acl_at)) if acl_at else [(_ALLOW, _EVERYBODY)]
    return _from_entries(owner, group, entries)


def _windows_entries(data: bytes, acl_at: int) -> Iterator[tuple[int, str]]:
    [count], offset = struct.unpack_from("<H", data, acl_at + 4), acl_at + 8
    for _ in range(count):
        kind, flags, size, mask = struct.unpack_from("<BBHI", data, offset)
        if kind in (_ALLOW, _DENY) and mask & _WINDOWS_READ and not flags & _INHERIT_ONLY:
            sid = _sid(data, offset + 8)
            yield kind, _EVERYBODY if sid in _SIDS_OF_EVERYBODY else sid
        offset += size


def _sid(data: bytes, offset: int) -> str:
    count, authority = struct.unpack_from("xB6s", data, offset)
    numbers = int.from_bytes(authority), *struct.unpack_from(f"<{count}I", data, offset + 8)
    return "S-1-" + "-".join(map(str, numbers))


def _from_entries(owner: str, group: str, entries: list[tuple[int, str]]) -> Readers:
    allowed = frozenset(name for kind, name in entries if kind == _ALLOW)
    denied = frozenset(name for kind, name in entries if kind == _DENY)
    return Readers(owner, group, allowed, denied)


def _owner_and_group(status: os.stat_result) -> tuple[str, str]:
    return f"user {status.st_uid}", f"group {status.st_gid}"


_PARSERS: Final[Mapping[str, Callable[[bytes, os.stat_result], Readers]]] = {
    "system.cifs_acl": from_security_descriptor,
    "system.nfs4_acl": from_nfs_acl,
    "system.posix_acl_access": from_posix_acl,
}
