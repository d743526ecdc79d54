"""Keeps the shares and public links of files revoked after a restore."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.platform.stored import decode_json
from penncloud.services.base.access_rules import AccessRule, Comparison, Difference
from penncloud.services.files.shares.links import FILE_LINK, LINKS, Link
from penncloud.services.files.tree.cells import NODES, Node
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.identity.access_rules import carry_grant
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.links.access_rules import LinkRestore
from penncloud.services.identity.links.link import Linked
from penncloud.store.table import Table


async def _name_item(comparison: Comparison, owner: str, item: str) -> str:
    value = comparison.read_saved(FILE_ROWS.row(owner), NODES[item].name)
    return "" if value is None else decode_json(value, Node).name


async def _grant(cell: Difference[Grant]) -> Grant | None:
    return await carry_grant(cell, "files")


async def _find_link(table: Table, owner: str, token: str) -> Linked[Link] | None:
    link = await FILE_ROWS.open(table, owner).get(LINKS[token])
    return link.linked(owner) if link else None


_LINKS: Final = LinkRestore(FILE_LINK, _find_link, "the item", lambda item: item.link.token[:4])


async def _link(cell: Difference[Link]) -> Link | None:
    link = replace(cell.saved, token=cell.key)
    title = link.label or await _name_item(cell.comparison, cell.owner, link.entry_id) or "files"
    restored = await _LINKS.link(cell.comparison, link.linked(cell.owner, title))
    return cell.saved if restored == link else restored


ACCESS_RULES: Final = (
    AccessRule(FILE_ROWS, "grant/ITEM/GRANTEE", _grant, name_item=_name_item),
    AccessRule(FILE_ROWS, "link/TOKEN", _link),
)
