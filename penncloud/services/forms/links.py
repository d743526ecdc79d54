"""The public links of forms, as administrators see them."""

from __future__ import annotations

from datetime import UTC

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.common import Common
from penncloud.services.formats.times import day_ending_at, utc_time
from penncloud.services.forms.forms import ADDRESS, Change, Forms
from penncloud.services.forms.rows import FORM, ID_CHARS, LINK_ROW, LINKS, TRASHED, Form
from penncloud.services.identity.public_links import LinkInfo, LinkSource, LinkState
from penncloud.store.table import Table


async def is_listed(table: Table, form: Form) -> bool:
    """Return whether a form is in the list of links. Revoking its link in the trash removes it from that."""
    return bool(await LINK_ROW.open(table).read(LINKS[form.link_position]))


@frozen
class FormLinks(LinkSource):
    """The public links of forms, for administrators. The id of a link is its `Form.address`."""

    _common: Common
    _forms: Forms

    async def following(self, position: str, limit: int, owner: str) -> list[LinkInfo]:
        span = LINKS.starting_with(f"{owner} ") if owner else LINKS
        links: list[LinkInfo] = []
        async for entry in LINK_ROW.open(self._common.table).scan(span.after(position)):
            form = await self._linked(entry.key[-ID_CHARS:])
            if form and form.link_position == entry.key:
                links.append(await self._describe(form))
            if len(links) == limit:
                break
        return links

    async def find(self, text: str) -> LinkInfo | None:
        match = ADDRESS.fullmatch(text.rpartition("/forms/")[2].partition("?")[0])
        if match is None or not match[2]:
            return None
        form = await self._linked(match[1])
        return await self._describe(form) if form and form.address == match[0] else None

    async def _linked(self, form_id: str) -> Form | None:
        """Return a form that has a link, or that is in the trash and can get its link back."""
        present, trashed = await self._forms.row(form_id).read_many((FORM, TRASHED))
        form = present.value
        if trashed.value and await is_listed(self._common.table, trashed.value.form):
            form = trashed.value.form
        return form if form and form.link_secret else None

    async def delete(self, link: LinkInfo) -> None:
        if trashed := await self._forms.row(link.id[:ID_CHARS]).get(TRASHED):
            await LINK_ROW.open(self._common.table).delete(LINKS[trashed.form.link_position])
            return

        async def apply(change: Change) -> None:
            old = change.form
            design = replace(old.design, is_public=False)
            change.form = replace(old, design=design, link_secret="", revision=old.revision + 1)

        await self._forms.change(link.id[:ID_CHARS], apply)

    async def _describe(self, form: Form) -> LinkInfo:
        closes_s = form.design.closes_s
        state: LinkState = "active"
        if not await self._forms.find(None, form.address):
            state = "paused" if form.is_paused else "suspended"
            if await self._forms.row(form.id).read(TRASHED):
                state = "deleted"
        return LinkInfo(
            id=form.address,
            kind="form",
            address=f"/forms/{form.address}",
            owner=form.owner,
            path=form.design.title,
            state=state,
            created=utc_time(form.created_s),
            last_day=day_ending_at(closes_s, UTC) if closes_s else None,
        )
