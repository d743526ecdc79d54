"""Keeps forms closed, and their public links revoked, after a restore."""

from __future__ import annotations

from typing import Any, Final, TypeVar

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Difference, earlier
from penncloud.services.forms.links import is_listed
from penncloud.services.forms.rows import (
    FORM,
    FORM_ROWS,
    ID_CHARS,
    LINK_ROW,
    TRASHED,
    Form,
    TrashedForm,
)
from penncloud.services.identity.access_rules import was_deleted

_V = TypeVar("_V")


async def _closed(cell: Difference[Any], saved: Form) -> Form:
    """Return a form of the backup without the link, results and answering that have ended since."""
    comparison = cell.comparison
    if await was_deleted(comparison, saved.owner):
        return saved
    row = FORM_ROWS.open(comparison.present, cell.owner)
    trashed = await row.get(TRASHED)
    present = trashed.form if trashed else await row.get(FORM)
    form, name = saved, f"the form “{saved.design.title}” of {saved.owner}"
    has_link = present is not None and present.link_secret == saved.link_secret
    if trashed and not await is_listed(comparison.present, trashed.form):
        has_link = False
    if (
        saved.link_secret
        and not has_link
        and comparison.keeps_closed(
            "link", saved.owner, f"The public link to {name} stays revoked."
        )
    ):
        form = replace(form, design=replace(form.design, is_public=False), link_secret="")
    if (
        present
        and saved.design.shows_results
        and not present.design.shows_results
        and comparison.keeps_closed("form", saved.owner, f"The results of {name} stay hidden.")
    ):
        form = replace(form, design=replace(form.design, shows_results=False))
    if (
        present
        and present.is_closed
        and not saved.is_closed
        and comparison.keeps_closed("form", saved.owner, f"Nobody can answer {name}.")
    ):
        form = replace(form, is_closed=True)
    if (
        present
        and present.is_paused
        and not saved.is_paused
        and comparison.keeps_closed("link", saved.owner, f"Sharing {name} stays paused.")
    ):
        form = replace(form, is_paused=True)
    closes_s = earlier(saved.design.closes_s, present.design.closes_s if present else None)
    text = f"The earlier deadline of {name} stays."
    if closes_s != saved.design.closes_s and comparison.keeps_closed("form", saved.owner, text):
        form = replace(form, design=replace(form.design, closes_s=closes_s))
    return form


async def _form(cell: Difference[Form]) -> Form:
    return await _closed(cell, cell.saved)


async def _trashed_form(cell: Difference[TrashedForm]) -> TrashedForm:
    return replace(cell.saved, form=await _closed(cell, cell.saved.form))


async def _listed_link(cell: Difference[_V]) -> _V | None:
    """Keep a link unlisted whose form is in both trashes, where `_trashed_form` sees no difference."""
    form_id, comparison = cell.key[-ID_CHARS:], cell.comparison
    saved = await FORM_ROWS.open(comparison.saved, form_id).get(TRASHED)
    if saved is None or saved != await FORM_ROWS.open(comparison.present, form_id).get(TRASHED):
        return cell.saved
    form = saved.form
    text = f"The public link to the form “{form.design.title}” of {form.owner} stays revoked."
    return cell.choose(None, "link", form.owner, text)


ACCESS_RULES: Final = (
    AccessRule(FORM_ROWS, "form", _form),
    AccessRule(FORM_ROWS, "trashed", _trashed_form),
    AccessRule(LINK_ROW, "POSITION", _listed_link),
)
