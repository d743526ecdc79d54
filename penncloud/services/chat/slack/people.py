"""Matches the people in a Slack export with accounts, which then get their private conversations.

So a match needs a mapping, an account's own address, or the address at which an administrator has invited it.
Names and recovery addresses do not count, because users choose them. Aliases do not count, because a new
owner has the address of a deleted user as an alias.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.services.chat.slack.export import SlackUser
from penncloud.services.common import Common
from penncloud.services.formats.csv_tables import decode_table, read_rows, unguarded
from penncloud.services.identity.user_names import bare_address

# Returns the user who was invited at an address, or "".
FindInvited = Callable[[str], Awaitable[str]]
_MAX_TITLE_ROWS: Final = 5


class BadMapping(PennCloudError):
    """The table of people cannot be used. The text names the line and the cause."""


async def match_people(
    common: Common,
    users: Mapping[str, SlackUser],
    find_invited: FindInvited,
    mapping: bytes,
    earlier: Mapping[str, str],
) -> dict[str, str]:
    """Return usernames by Slack's ids; "" means no account. Raises BadMapping, NotATable.

    `mapping` is a CSV file. `earlier` has the matches of earlier imports, which cannot change.
    """
    accounts = await _read_mapping(common, users, mapping)
    for slack_id, name in earlier.items():
        if accounts.setdefault(slack_id, name) != name:
            person = users[slack_id].name if slack_id in users else slack_id
            raise BadMapping(f"an earlier import has matched {person} with {name}, which stays so")
    for user in users.values():
        if user.id not in accounts and not user.is_bot and re.fullmatch(r".+@.+", user.address):
            name = common.renamed.parse(user.address)
            name = await find_invited(name) if "@" in name else name
            if await _is_account(common, name):
                accounts[user.id] = name
    return accounts


async def _read_mapping(
    common: Common, users: Mapping[str, SlackUser], data: bytes
) -> dict[str, str]:
    """Return the username for each Slack id; "" means no account."""
    ids: dict[str, list[str]] = {}
    names: dict[str, list[str]] = {}
    for user in users.values():
        if user.name.strip():
            names.setdefault(_comparable(user.name), []).append(user.id)
        for key in {user.id.lower(), user.handle.lower(), bare_address(user.address)} - {""}:
            ids.setdefault(key, []).append(user.id)
    accounts: dict[str, str] = {}
    for line, person, typed in _pairs(data):
        where = f"line {line} of the mapping"
        found = ids.get(bare_address(person).removeprefix("@")) or _outsider(person)
        if not found:
            found = names.get(_comparable(person), [])
            if len(found) > 1:
                raise BadMapping(
                    f"{where}: several people have the name “{person}”; use {' or '.join(found)}"
                )
        name = common.renamed.parse(typed)
        is_account = await _is_account(common, name)
        if not found and not is_account and not accounts:
            continue  # a title or the header
        if not found:
            raise BadMapping(
                f"{where}: nobody in the export has the id, name or address “{person}”"
            )
        if name and not is_account:
            raise BadMapping(f"{where}: there is no account “{typed}”")
        for slack_id in found:
            if accounts.setdefault(slack_id, name) != name:
                raise BadMapping(f"{where}: an earlier line gives “{person}” another account")
    if data.strip() and not any(accounts.values()):
        raise BadMapping(
            "the mapping matches nobody. Each line needs an id, name or address in Slack, a comma, and a"
            " username here"
        )
    return accounts


def _pairs(data: bytes) -> Iterator[tuple[int, str, str]]:
    """Yield line, person and account. They are the first two columns, unless a header names others."""
    rows = [row for row in read_rows(decode_table(data)) if not row.cells[0].startswith("#")]
    used = {index for row in rows for index, cell in enumerate(row.cells) if cell.strip()}
    columns = sorted(used)[:2] if len(used) > 1 else [0, 1]
    for row in rows[:_MAX_TITLE_ROWS]:
        kinds = [_heading(cell) for cell in row.cells]
        if "slack" in kinds and "here" in kinds:
            columns = [kinds.index("slack"), kinds.index("here")]
            break
    for row in rows:
        cells = dict(enumerate(row.cells))
        person, account = (unguarded(cells.get(index, "")).strip() for index in columns)
        yield row.line, person, account


def _heading(cell: str) -> str:
    words = set(re.split(r"[\s_-]+", cell.strip().lower()))
    if "slack" in words:
        return "slack"
    return "here" if words & {"user", "username", "account", "here", "penncloud"} else ""


def _comparable(name: str) -> str:
    return " ".join(unicodedata.normalize("NFC", name).casefold().split())


def _outsider(person: str) -> list[str]:
    """Return `[person]` if it looks like a Slack user id, else []. Outsiders are not in `users.json`."""
    return [person] if re.fullmatch(r"[UW](?=.*[0-9])[A-Z0-9]{6,20}", person) else []


async def _is_account(common: Common, name: str) -> bool:
    account = await common.accounts.get(name)
    return account is not None and not account.is_leaving
