"""Translates between the usernames of renamed users and the keys of their accounts.

The name under which an account was created is its *key*. Rows, grants, groups and sessions contain only keys,
and so does every `name`, `user` and `owner` in the services. Convert typed names with `parse`, and show a key
with `username` or `address`. Responses convert the fields of the type `AccountKey`, and messages the values
from `account_name`. For an account that was never renamed, both are the same string.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextvars import Context
from functools import cache
from typing import Any, TypeVar, cast, get_args, get_origin

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import current_username
from penncloud.platform.stored import Stored
from penncloud.services.base.records import IS_ACCOUNT_KEY
from penncloud.services.identity.user_names import user_name, user_names

_T = TypeVar("_T")


def shown_name(key: str) -> str:
    """Return the current username, where `RenamedUsers` is not at hand. See `current_username`."""
    return current_username.get()(key)


def detached_context() -> Context:
    """Return a context for work that belongs to no request. It has only the `current_username`."""
    context = Context()
    context.run(current_username.set, current_username.get())
    return context


class AccountNames(Stored, frozen=True, omit_defaults=True):
    """The names of a renamed account.

    later: all that it was given and that have not been released, without its key.
    hides_old: logins and searches accept only the current name.
    """

    current: str
    later: tuple[str, ...]
    hides_old: bool = False


class RenamedUsers:
    """A process's copy of the names of all renamed accounts. `CloudSettings` keeps it up to date."""

    def __init__(self, domains: Sequence[str] = ()) -> None:
        self._domains = domains
        self._accounts: Mapping[str, AccountNames] = {}
        self._keys: Mapping[str, str] = {}
        self.version = 0  # changes with the names

    def update(self, accounts: Mapping[str, AccountNames]) -> None:
        if accounts != self._accounts:
            self._accounts = accounts
            self._keys = {name: key for key, names in accounts.items() for name in names.later}
            self.version += 1

    @property
    def keys_by_later_name(self) -> Mapping[str, str]:
        return self._keys

    def key(self, name: str) -> str:
        """Return the key of the account that has or had a name. Any other string is returned unchanged."""
        return self._keys.get(name, name)

    def parse(self, typed: str) -> str:
        """Return the key for a typed name or mail address, see `user_name`."""
        return self.key(user_name(typed, self._domains))

    def parse_accepted(self, typed: str) -> str:
        """Like `parse`, for logins and searches. A hidden name gives a string that no account has."""
        name = user_name(typed, self._domains)
        key = self.key(name)
        is_hidden = self.hides_old(key) and name != self.username(key)
        return f"#{name}" if is_hidden else key

    def parse_new(self, typed: str) -> str:
        """Return the name that somebody has typed for a new account. It is not converted to a key."""
        return user_name(typed, self._domains)

    def parse_list(self, typed: str) -> list[str]:
        """Return the distinct keys for a typed list, see `user_names`. Raises AmbiguousNames."""
        return self.keys(user_names(typed, self._domains))

    def keys(self, names: Sequence[str]) -> list[str]:
        return list(dict.fromkeys(map(self.key, names)))

    def username(self, key: str) -> str:
        """Return the current username of an account. Any other string is returned unchanged."""
        names = self._accounts.get(key)
        return key if names is None else names.current

    def hides_old(self, key: str) -> bool:
        return key in self._accounts and self._accounts[key].hides_old

    def with_key(self, key: str) -> str:
        """Return "USERNAME (KEY)" for a renamed account, so that a search for either finds it in a log."""
        username = self.username(key)
        return key if username == key else f"{username} ({key})"

    def all_names(self, key: str) -> list[str]:
        """Return all names of an account, the current one first."""
        names = self._accounts.get(key)
        return [key] if names is None else list(dict.fromkeys((names.current, key, *names.later)))

    def unused_names(self, key: str) -> list[str]:
        """Return the names that an account can give up: all but its key and its current name."""
        return [each for each in self.all_names(key)[1:] if each != key]

    def address(self, key: str) -> str:
        """Return the main mail address of a user or group."""
        return f"{self.username(key)}@{self._domains[0]}"

    def with_username(self, address: str) -> str:
        """Return a mail address with the current username, if it is a local one with a name of an account."""
        local, _, domain = address.rpartition("@")
        name, plus, tag = local.partition("+")
        key = self.key(name.lower())
        if key not in self._accounts or domain.lower() not in self._domains:
            return address
        return f"{self.username(key)}{plus}{tag}@{domain}"

    def all_addresses(self, key: str) -> list[str]:
        """Return the addresses of all names of an account in all domains, the main one first."""
        return [f"{name}@{domain}" for name in self.all_names(key) for domain in self._domains]

    def with_usernames(self, document: _T) -> _T:
        """Return a response with the current username in each field of the type `AccountKey`."""
        if not self._accounts:
            return document
        return cast("_T", self._converted(document, is_key=False))

    def _converted(self, value: Any, *, is_key: bool) -> Any:
        if isinstance(value, str):
            return self.username(value) if is_key else value
        if isinstance(value, list | tuple | set | frozenset):
            return [self._converted(each, is_key=is_key) for each in value]
        if isinstance(value, dict):
            return {name: self._converted(each, is_key=is_key) for name, each in value.items()}
        if isinstance(value, msgspec.Struct):
            keys = key_fields(type(value))
            fields = msgspec.structs.asdict(value).items()
            return replace(
                value, **{x: self._converted(each, is_key=x in keys) for x, each in fields}
            )
        return value


@cache
def key_fields(struct: type[msgspec.Struct]) -> frozenset[str]:
    """Return the fields of a struct that hold an `AccountKey`, alone or as the values of a collection."""
    return frozenset(each.name for each in msgspec.structs.fields(struct) if _has_keys(each.type))


def _has_keys(annotation: object) -> bool:
    parts = get_args(annotation)
    if get_origin(annotation) is dict:
        parts = parts[1:]
    return annotation is IS_ACCOUNT_KEY or any(map(_has_keys, parts))
