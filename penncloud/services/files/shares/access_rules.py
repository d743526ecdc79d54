"""Keeps the shares and public links of files revoked after a restore."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.platform.stored import decode_json
from penncloud.services.base.access_rules import AccessRule, Comparison, Difference, earlier
from penncloud.services.files.shares.links import Link
from penncloud.services.files.tree.cells import NODES, Node
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.identity.access_rules import carry_grant, was_deleted
from penncloud.services.identity.grants import Grant


async def _name_item(comparison: Comparison, owner: str, item: str) -> str:
    value = comparison.read_saved(FILE_ROWS.row(owner), NODES[item].name)
    return "" if value is None else decode_json(value, Node).name


async def _grant(cell: Difference[Grant]) -> Grant | None:
    return await carry_grant(cell, "files")


async def _link(cell: Difference[Link]) -> Link | None:
    saved, present = cell.saved, cell.present
    if await was_deleted(cell.comparison, cell.owner):
        return saved
    title = saved.label or await _name_item(cell.comparison, cell.owner, saved.entry_id) or "files"
    link = f"The public link to “{title}” of {cell.owner}"
    name = f"{cell.owner}/{cell.key[:4]}"
    if present is None:
        return cell.choose(None, "link", name, f"{link} stays revoked.")
    has_other_password = saved.password_hash and present.password_hash not in (
        "",
        saved.password_hash,
    )
    is_distrusted = has_other_password and not cell.comparison.choices.trusts_new_secrets
    if is_distrusted or saved.can_upload != present.can_upload:
        return cell.choose(None, "link", name, f"{link} has another password or use, and ends.")
    limited = replace(
        saved,
        expires=earlier(saved.expires, present.expires),
        password_hash=present.password_hash or saved.password_hash,
        is_paused=saved.is_paused or present.is_paused,
        can_add=saved.can_add and present.can_add,
        can_edit=saved.can_edit and present.can_edit,
        can_edit_xlsx=saved.can_edit_xlsx and present.can_edit_xlsx,
        can_edit_docx=saved.can_edit_docx and present.can_edit_docx,
        hides_download=saved.hides_download or present.hides_download,
    )
    return cell.choose(limited, "link", name, f"{link} keeps its present limits.")


ACCESS_RULES: Final = (
    AccessRule(FILE_ROWS, "grant/ITEM/GRANTEE", _grant, name_item=_name_item),
    AccessRule(FILE_ROWS, "link/TOKEN", _link),
)
