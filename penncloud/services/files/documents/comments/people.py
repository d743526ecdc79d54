"""The authors of comments, and the people whom they mention."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import SYSTEM
from penncloud.services.common import Common
from penncloud.services.files.documents.access import Guest, User, Visitor
from penncloud.services.files.documents.comments.rows import Author, Comment, Thread
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.shares.access_list import read_access_list
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.identity.accounts import (
    Account,
    find_person_account,
    get_account,
)
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import Table

# Thai, kana and Han are written without spaces, also around a name.
_UNSPACED: Final = r"\u0e00-\u0e7f\u3040-\u30ff\u3400-\u9fff"
_SIGNS: Final = r"""("'“„«»¿¡,;。、「」\uff01\uff08\uff09\uff0c\uff1a\uff1b\uff1f"""
# Not within a mail address or a URL.
MENTION: Final = re.compile(
    rf"(?<![^\s{_SIGNS}{_UNSPACED}])[@\uff20]"
    r"((?>_[0-9a-f]{12}|[a-zA-Z](?:[a-zA-Z0-9._-]{0,30}[a-zA-Z0-9_-])?))"
    rf"(?![@\uff20]|[^\W{_UNSPACED}])"
)
READS_AT_ONCE: Final = 8


def mentioned_names(text: str) -> list[str]:
    return list(dict.fromkeys(each.lower() for each in MENTION.findall(text)))


async def author_of(table: Table, visitor: Visitor, guest_secret: str) -> Author:
    if isinstance(visitor, Guest):
        key = guest_secret and hashlib.sha256(guest_secret.encode()).hexdigest()[:32]
        return Author(visitor.name, key, is_guest=True)
    account = await find_person_account(table, visitor.name)
    return _as_author(account or await get_account(table, visitor.name))


async def present_users(table: Table, names: Iterable[str]) -> set[Author]:
    """Return the users and guests who currently have these names."""
    found = await gather_limited(
        READS_AT_ONCE, (find_person_account(table, x) for x in sorted(set(names)))
    )
    return {_as_author(each) for each in found if each}


async def with_successors(common: Common, threads: list[Thread]) -> list[Thread]:
    """Reassign guests' comments to the users that they have become. Without guests, nothing is read."""
    authors = (comment.author for each in threads for comment in each.comments)
    guests = {each for each in authors if not each.is_guest and is_guest(each.name)}
    people = await common.people.get_many(sorted(each.name for each in guests))
    names = [each.name for each in people.values() if not each.is_guest]
    if not names:
        return threads
    users = {each.name: each for each in await present_users(common.table, names)}
    successors = {each: users.get(people[each.name].name, each) for each in guests}

    def passed_on(comment: Comment) -> Comment:
        return replace(comment, author=successors.get(comment.author, comment.author))

    return [replace(each, comments=tuple(map(passed_on, each.comments))) for each in threads]


def _as_author(account: Account) -> Author:
    return Author(account.name, str(account.created))


async def guests_of(trees: Trees, address: Address) -> set[str]:
    """Return the guests with whom a file is shared, also through a folder or a channel."""
    tree = trees.tree(address.owner)
    listed = await read_access_list(SYSTEM, tree, *await tree.find_id(address.entry_id))
    return set(filter(is_guest, await listed.candidates()))


async def readers_among(trees: Trees, address: Address, users: Iterable[str]) -> list[str]:
    """Return which of the given users may read a file."""

    async def if_reader(user: str) -> str:
        try:
            await User(user).find(trees, address)
        except FilesError:
            return ""
        return user

    return list(filter(None, await gather_limited(READS_AT_ONCE, map(if_reader, users))))
