"""Keeps forms closed, and their public links revoked, after a restore."""

from __future__ import annotations

from typing import Final

from attrs import evolve
from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Difference
from penncloud.services.forms.links import find_link
from penncloud.services.forms.rows import FORM, FORM_LINK, FORM_ROWS, TRASHED, Form, TrashedForm
from penncloud.services.identity.access_rules import was_deleted
from penncloud.services.identity.links.access_rules import LinkRestore

_LINKS: Final = LinkRestore(FORM_LINK, lambda table, _, key: find_link(table, key), "the form")


async def _closed(cell: Difference[Form] | Difference[TrashedForm], form: Form) -> Form:
    """Return a form of the backup without the link, results and answering that have ended since."""
    comparison, owner = cell.comparison, form.owner
    row = FORM_ROWS.open(comparison.present, cell.owner)
    trashed = await row.get(TRASHED)
    present = trashed.form if trashed else await row.get(FORM)
    if present and not await was_deleted(comparison, owner):
        name = f"the form “{form.design.title}” of {owner}"
        texts = {
            "shows_results": f"The results of {name} stay hidden.",
            "closes_s": f"The earlier deadline of {name} stays.",
            "is_closed": f"Nobody can answer {name}.",
            "is_paused": f"Sharing {name} stays paused.",
        }
        design = comparison.restrict(form.design, present.design, "form", owner, texts, owner)
        form = comparison.restrict(form, present, "form", owner, texts, owner, is_paused="link")
        form = replace(form, design=design)
    if form.linked:
        item = evolve(form.linked, is_trashed=isinstance(cell.saved, TrashedForm))
        form = form.with_link(await _LINKS.link(comparison, item))
    return form


async def _form(cell: Difference[Form]) -> Form:
    return await _closed(cell, cell.saved)


async def _trashed_form(cell: Difference[TrashedForm]) -> TrashedForm:
    return replace(cell.saved, form=await _closed(cell, cell.saved.form))


ACCESS_RULES: Final = (
    AccessRule(FORM_ROWS, "form", _form),
    AccessRule(FORM_ROWS, "trashed", _trashed_form),
    _LINKS.index_rule,
)
