"""Previews the effects of an action on the shares and public links of files."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from functools import partial

from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.common import Common
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.public_links import FileLinks
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.identity.consequences import ShareConsequences, link_consequences


async def file_consequences(
    common: Common, trees: Trees, links: FileLinks, action: Action
) -> AsyncIterator[Consequence]:
    shares = ShareConsequences(common, "files", partial(_names, trees), partial(_enclosing, trees))
    for found in (
        shares.given(action, lambda _: True),
        shares.received(action),
        link_consequences(common, links, action, are_transferred=True),
    ):
        async for each in found:
            yield each


async def _names(trees: Trees, owner: str, ids: Collection[str]) -> dict[str, str]:
    entries = await Locator(trees.tree(owner)).entries(set(ids))
    return {entry.id: entry.name for _, entry in entries}


async def _enclosing(trees: Trees, owner: str, ids: Collection[str]) -> dict[str, list[str]]:
    entries = await Locator(trees.tree(owner)).entries(set(ids))
    return {entry.id: [*folder.ids, entry.id] for folder, entry in entries}
