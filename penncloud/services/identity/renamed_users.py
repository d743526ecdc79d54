"""Translates between the usernames of renamed users and the keys of their accounts.

The name under which an account was created is its *key*. Rows, grants, groups and sessions contain only keys,
and so does every `name`, `user` and `owner` in the services. Convert typed names with `parse`, and show a key
with `username` or `address`. For an account that was never renamed, both are the same string.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final, TypeVar, cast

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import Listed, Message, Wording
from penncloud.platform.stored import Stored
from penncloud.services.base.consequences import Consequence, Preview
from penncloud.services.identity.user_names import user_name, user_names

# The fields that hold keys, or lists of keys, in the JSON of the API and of commands.
_KEY_FIELDS: Final = frozenset(
    {
        *(
            "actor",
            "answered_by",
            "assignee",
            "assignees",
            "author",
            "creator",
            "grantee",
            "inviter",
        ),
        *("managers", "members", "mentions", "new_owner", "owner", "participants", "people"),
        *("readers", "recipient", "sent_by", "targets", "user", "users"),
    }
)

# The placeholders that hold keys in messages. A value is something else in quotes, after the # of a channel,
# and where the sentence is about the word itself: "The username {name} is taken."
_KEY_PLACEHOLDER: Final = re.compile(
    r"(?<![“#])(?<!name )(?<!address )(?<!application )(?<!already a user )"
    r"\{(new_owner|members|name|names|other_name|owner|user|users|who)\}"
)

_T = TypeVar("_T")


class AccountNames(Stored, frozen=True):
    """The names of a renamed account. `later` has all that it was ever given, without its key."""

    current: str
    later: tuple[str, ...]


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

    def with_key(self, key: str) -> str:
        """Return "USERNAME (KEY)" for a renamed account, so that a search for either finds it in a log."""
        username = self.username(key)
        return key if username == key else f"{username} ({key})"

    def all_names(self, key: str) -> list[str]:
        """Return all names of an account, the current one first."""
        names = self._accounts.get(key)
        return [key] if names is None else list(dict.fromkeys((names.current, key, *names.later)))

    def address(self, key: str) -> str:
        """Return the main mail address of a user or group."""
        return f"{self.username(key)}@{self._domains[0]}"

    def all_addresses(self, key: str) -> list[str]:
        """Return the addresses of all names of an account in all domains, the main one first."""
        return [f"{name}@{domain}" for name in self.all_names(key) for domain in self._domains]

    def with_usernames(self, document: _T) -> _T:
        """Return a response in which the fields that hold keys have the current usernames.

        The field `name` counts only in structs whose class sets `is_named_by_key`.
        """
        if not self._accounts:
            return document
        return cast("_T", self._in_fields(document, holds_keys=False))

    def in_message(self, text: _T) -> _T:
        """Return a result of `tr` with current usernames in place of keys. Anything else is unchanged."""
        if not (self._accounts and isinstance(text, Message)):
            return text
        return cast("_T", self._in_wording(text.wording, holds_keys=False).message())

    def in_preview(self, preview: Preview) -> Preview:
        """Return a preview that names users by their current usernames."""
        return replace(preview, consequences=tuple(map(self._in_consequence, preview.consequences)))

    def _in_consequence(self, consequence: Consequence) -> Consequence:
        text = self.in_message(consequence.text)
        # If the text names no renamed user, the subject is something else, such as a channel.
        if text == consequence.text:
            return consequence
        return replace(consequence, text=text, subject=self.username(consequence.subject))

    def _in_wording(self, value: Any, *, holds_keys: bool) -> Any:
        if isinstance(value, Listed):
            items = (self._in_wording(each, holds_keys=holds_keys) for each in value.items)
            return replace(value, items=tuple(items))
        if isinstance(value, Wording):
            with_keys = set(_KEY_PLACEHOLDER.findall(value.text))
            if holds_keys:
                with_keys.add("items")  # of `Listed.of`
            values = {
                name: self._in_wording(each, holds_keys=name in with_keys)
                for name, each in value.values.items()
            }
            return replace(value, values=values)
        return self.username(value) if holds_keys and isinstance(value, str) else value

    def _in_fields(self, value: Any, *, holds_keys: bool) -> Any:
        if isinstance(value, str):
            return self.username(value) if holds_keys else value
        if isinstance(value, list | tuple):
            return [self._in_fields(each, holds_keys=holds_keys) for each in value]
        if isinstance(value, dict):
            return {
                field: self._in_fields(each, holds_keys=field in _KEY_FIELDS)
                for field, each in value.items()
            }
        if isinstance(value, msgspec.Struct):
            fields = self._in_fields(msgspec.structs.asdict(value), holds_keys=False)
            if getattr(value, "is_named_by_key", False):
                fields["name"] = self.username(fields["name"])
            return replace(value, **fields)
        return value
