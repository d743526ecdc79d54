"""Converts LDAP entries to people and groups. No I/O."""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections import defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from attrs import frozen

# Those of Active Directory, 389 Directory Server and RFC 4530.
ID_ATTRIBUTES: Final = ("objectGUID", "nsUniqueId", "entryUUID")
_PASSWORD_TIMES: Final = (
    "pwdLastSet",
    "pwdChangedTime",
    "krbLastPwdChange",
    "pwdUpdateTime",
    "sambaPwdLastSet",
)
_ENTRY_TIMES: Final = ("entryCSN", "modifyTimestamp")
_LOGIN_TIMES: Final = ("authTimestamp", "pwdLastSuccess", "pwdFailureTime", "lastLoginTime")
_ENDS: Final = ("pwdEndTime", "krbPrincipalExpiration")
_ADDRESSES: Final = (
    "mail",
    "mailAlternateAddress",
    "mailLocalAddress",
    "mailPrimaryAddress",
    "mailAlternativeAddress",
)
PERSON_ATTRIBUTES: Final = (
    *ID_ATTRIBUTES,
    *_PASSWORD_TIMES,
    *_ENTRY_TIMES,
    *_LOGIN_TIMES,
    *_ENDS,
    *_ADDRESSES,
    *("proxyAddresses", "displayName", "cn", "uid", "gidNumber", "objectSid", "primaryGroupID"),
    *("givenName", "sn", "userPrincipalName"),
    *("userAccountControl", "accountExpires", "shadowExpire"),
    *("pwdAccountLockedTime", "nsAccountLock"),
)
GROUP_ATTRIBUTES: Final = (
    *ID_ATTRIBUTES,
    *_ADDRESSES,
    *("proxyAddresses", "cn", "member", "uniqueMember", "memberUid", "gidNumber", "objectSid"),
)
_ACCOUNT_DISABLED: Final = 2  # a bit of userAccountControl
_WINDOWS_EPOCH_S: Final = -11_644_473_600
_WINDOWS_TICKS_PER_S: Final = 10_000_000
_LOCKED_FOR_EVER: Final = "000001010000Z"
_OF_PASSWORD: Final = "password:"
_OF_ENTRY: Final = "entry:"
_MAX_NAME_CHARS: Final = 256


@frozen
class Entry:
    """An LDAP entry: its DN and its attribute `values`, by lower-case attribute name."""

    dn: str
    values: dict[str, list[bytes]]

    def first(self, attribute: str) -> bytes:
        return next(iter(self.values.get(attribute.lower(), ())), b"")

    def texts(self, *attributes: str) -> list[str]:
        found = (each for name in attributes for each in self.values.get(name.lower(), ()))
        return [each.decode(errors="replace").strip() for each in found]

    def number(self, attribute: str) -> int:
        value = self.first(attribute)
        return int(value) if re.fullmatch(rb"-?\d{1,20}", value) else 0

    def name(self, attribute: str) -> str:
        """Return one stable value of an attribute: the value in the DN, or else the smallest."""
        values = sorted(self.texts(attribute))
        if len(values) > 1:
            dn = comparable_dn(self.dn)
            values.sort(key=lambda each: not dn.startswith(comparable(f"{attribute}={each}\0")))
        return values[0][:_MAX_NAME_CHARS] if values else ""

    @property
    def id(self) -> str:
        """The entry's permanent id as `ATTRIBUTE:HEX`, or "". Renaming or moving does not change it."""
        return next((f"{x}:{self.first(x).hex()}" for x in ID_ATTRIBUTES if self.first(x)), "")


@frozen
class LdapPerson:
    """A person in the directory. `login` is the username there. `stamp` changes with the password.

    `entry_stamp` changes with any attribute. The first of `addresses` is the main one.
    """

    id: str
    dn: str
    login: str
    full_name: str
    addresses: Sequence[str]
    is_active: bool
    stamp: str
    given_name: str = ""
    family_name: str = ""
    principal_name: str = ""
    entry_stamp: str = ""


@frozen
class LdapGroup:
    """A group in the directory. `members` has the ids of its people, including those in subgroups."""

    id: str
    title: str
    members: frozenset[str]
    addresses: Sequence[str] = ()


@frozen
class Snapshot:
    """The people and groups that the LDAP filters select, with warnings for administrators."""

    people: Sequence[LdapPerson]
    groups: Sequence[LdapGroup]
    warnings: Sequence[str]


def person_of(entry: Entry, name_attribute: str, now: float) -> LdapPerson:
    return LdapPerson(
        id=entry.id,
        dn=entry.dn,
        login=entry.name(name_attribute),
        full_name=entry.name("displayName") or entry.name("cn"),
        addresses=_addresses(entry),
        is_active=not _is_disabled(entry) and not _has_expired(entry, now),
        stamp=_stamp(entry),
        given_name=entry.name("givenName"),
        family_name=entry.name("sn"),
        principal_name=comparable(entry.name("userPrincipalName")),
        entry_stamp=_entry_stamp(entry) if entry.texts(*_ENTRY_TIMES) else "",
    )


def _addresses(entry: Entry) -> list[str]:
    """Return an entry's addresses, the main one first. Exchange marks that with `SMTP:` in capitals."""
    proxies = [each for each in entry.texts("proxyAddresses") if each.lower().startswith("smtp:")]
    main = [each[5:] for each in proxies if each.startswith("SMTP:")]
    names = {each.lower() for each in entry.texts("uid", "cn")}

    def rank(address: str) -> tuple[bool, str]:
        # Values have no order (RFC 4511 4.1.7), so two servers may list them differently.
        return address.partition("@")[0].lower() not in names, address.lower()

    attributes = ("mailPrimaryAddress", *_ADDRESSES)
    listed = (each for name in attributes for each in sorted(entry.texts(name), key=rank))
    found = (*main, *listed, *(x[5:] for x in proxies))
    return list(dict.fromkeys(each.lower() for each in found))


def _is_disabled(entry: Entry) -> bool:
    """Return whether the directory has disabled an account.

    A lockout after wrong passwords does not count, because any stranger can cause it.
    """
    return (
        bool(entry.number("userAccountControl") & _ACCOUNT_DISABLED)
        or _LOCKED_FOR_EVER in entry.texts("pwdAccountLockedTime")
        or entry.first("nsAccountLock").lower() == b"true"
    )


def _has_expired(entry: Entry, now: float) -> bool:
    present = f"{datetime.fromtimestamp(now, UTC):%Y%m%d%H%M%S}"
    return (
        0 < entry.number("accountExpires") <= (now - _WINDOWS_EPOCH_S) * _WINDOWS_TICKS_PER_S
        or 0 < entry.number("shadowExpire") <= now / 86400
        or any(each[:14] <= present for each in entry.texts(*_ENDS))
    )


def _stamp(entry: Entry) -> str:
    """Return a string that changes when an entry's password may have changed.

    If the entry has no password timestamp, any change of the entry may be a password change.
    """
    times = entry.texts(*_PASSWORD_TIMES)
    if not times and entry.texts(*_LOGIN_TIMES):
        return "unknown"  # Each login changes the entry, and would end all others.
    return _OF_PASSWORD + _digest(times) if times else _entry_stamp(entry)


def _entry_stamp(entry: Entry) -> str:
    return _OF_ENTRY + _digest(entry.texts(*_ENTRY_TIMES))


def _digest(times: Sequence[str]) -> str:
    return hashlib.sha256(" ".join(times).encode()).hexdigest()[:16]


def has_new_password(person: LdapPerson, old_stamp: str) -> bool:
    """Return whether the directory says that a password has changed since `old_stamp`.

    If the entry is as it was, the cloud has only been allowed to read the time of the password.
    """
    return is_of_password(person.stamp) and old_stamp not in (person.stamp, person.entry_stamp)


def may_have_new_password(person: LdapPerson, old_stamp: str) -> bool:
    """Return whether an entry that has no time of its password has changed since `old_stamp`."""
    is_comparable = person.stamp.startswith(_OF_ENTRY) and old_stamp.startswith(_OF_ENTRY)
    return is_comparable and person.stamp != old_stamp


def is_of_password(stamp: str) -> bool:
    """Return whether an LDAP entry's change marker (`stamp`) changes only when its password does."""
    return stamp.startswith(_OF_PASSWORD)


def comparable(text: str) -> str:
    return " ".join(unicodedata.normalize("NFKC", text).lower().split())


def comparable_dn(dn: str) -> str:
    """Normalize a DN, so that spellings that differ in case, spaces or escapes are equal (RFC 4514)."""
    parts = []
    for part in re.findall(rb"(?:[^,\\]|\\.)+", dn.encode()):
        plain = re.sub(rb"\\([0-9A-Fa-f]{2}|.)", _unescape, part).decode(errors="replace")
        parts.append("=".join(map(comparable, plain.split("=", 1))))
    return "\0".join(parts)


def first_component(dn: str) -> tuple[str, bytes] | None:
    """Return the attribute and the value with which a DN begins, or None if it is no DN (RFC 4514)."""
    found = re.match(rb" *([A-Za-z][A-Za-z0-9-]*) *= *((?:[^,+\\]|\\.)+)", dn.encode())
    if found is None:
        return None
    return found[1].decode(), re.sub(rb"\\([0-9A-Fa-f]{2}|.)", _unescape, found[2]).strip()


def member_dns(group: Entry) -> list[str]:
    # RFC 4517, 3.3.21: a uniqueMember can end with a string of bits.
    unique = [re.sub("#'[01]*'B$", "", each) for each in group.texts("uniqueMember")]
    return [*group.texts("member"), *unique]


def _unescape(escape: re.Match[bytes]) -> bytes:
    return bytes.fromhex(escape[1].decode()) if len(escape[1]) == 2 else escape[1]


class Memberships:
    """Resolves LDAP groups to their members. Add all people first, and then all groups."""

    def __init__(self) -> None:
        # Ids of people, by the kind and value of what a group can refer to.
        self._people: defaultdict[tuple[str, object], set[str]] = defaultdict(set)
        self._direct: dict[str, set[str]] = {}  # by the DN of a group
        self._other_members: dict[str, list[str]] = {}

    def add_person(self, entry: Entry) -> None:
        keys: list[tuple[str, object]] = [("dn", comparable_dn(entry.dn))]
        keys += [("uid", comparable(each)) for each in entry.texts("uid")]
        # A primary group does not list its members. Its SID ends with its number in the person's domain.
        if sid := entry.first("objectSid"):
            number = entry.number("primaryGroupID") % 2**32
            keys.append(("sid", sid[:-4] + number.to_bytes(4, "little")))
        elif gid := entry.first("gidNumber"):
            keys.append(("gid", gid))
        for key in keys:
            self._people[key].add(entry.id)

    def add_group(self, entry: Entry) -> None:
        dns = [comparable_dn(each) for each in member_dns(entry)]
        keys: list[tuple[str, object]] = [("dn", each) for each in dns]
        keys += [("uid", comparable(each)) for each in entry.texts("memberUid")]
        keys += [("sid", entry.first("objectSid")), ("gid", entry.first("gidNumber"))]
        own = comparable_dn(entry.dn)
        self._direct[own] = {each for key in keys for each in self._people.get(key, ())}
        self._other_members[own] = [each for each in dns if ("dn", each) not in self._people]

    def group(self, entry: Entry) -> LdapGroup:
        members: set[str] = set()
        seen: set[str] = set()
        waiting = [comparable_dn(entry.dn)]
        while waiting:
            dn = waiting.pop()
            if dn in self._direct and dn not in seen:
                seen.add(dn)
                members |= self._direct[dn]
                waiting += self._other_members[dn]
        return LdapGroup(entry.id, entry.name("cn"), frozenset(members), _addresses(entry))
