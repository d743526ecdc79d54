"""The public links of forms, for listing, revoking and pausing them."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from functools import partial

from attrs import evolve
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import name_of
from penncloud.services.common import Common
from penncloud.services.forms.forms import ADDRESS, Change, Forms, NoSuchForm
from penncloud.services.forms.rows import FORM, FORM_LINK, FORM_ROWS, TRASHED, Form
from penncloud.services.identity.given_access import Given, given_id
from penncloud.services.identity.links.link import Linked, PublicLink
from penncloud.services.identity.links.sources import PublicLinks
from penncloud.store.table import Conflict, Table


async def find_link(table: Table, form_id: str) -> Linked[PublicLink] | None:
    """Return the link of a form, also in the trash."""
    form, trashed = await FORM_ROWS.open(table, form_id).read_many((FORM, TRASHED))
    if trashed.value and trashed.value.form.linked:
        return evolve(trashed.value.form.linked, is_trashed=True)
    return form.value.linked if form.value else None


class FormLinks(PublicLinks[PublicLink]):
    """The links of forms. Their shown results are paused with them, and also without a link."""

    kind = FORM_LINK
    page = "/forms"
    parts = ("forms",)

    def __init__(self, common: Common, forms: Forms) -> None:
        super().__init__(common)
        self._forms = forms

    async def owned_by(self, owner: str) -> list[Linked[PublicLink]]:
        return [each.form.linked async for each in self._forms.all_of(owner) if each.form.linked]

    async def load(self, owner: str, keys: Collection[str]) -> list[Linked[PublicLink]]:
        found = await gather(find_link(self._table, each) for each in keys)
        return [each for each in found if each and each.owner == owner]

    async def locate(self, text: str) -> Linked[PublicLink] | None:
        match = ADDRESS.fullmatch(text.rpartition("/forms/")[2].partition("?")[0])
        item = await find_link(self._table, match[1]) if match else None
        return item if match and item and item.link.has_token(match[2] or "") else None

    async def store(self, item: Linked[PublicLink], link: PublicLink | None) -> None:
        async def apply(change: Change) -> bool:
            if change.form.linked != item:
                return False
            change.form = replace(change.form.with_link(link), revision=change.form.revision + 1)
            return True

        with suppress(NoSuchForm):
            if await self._forms.change(item.item_id, apply):
                return
        raise Conflict(0, None)

    def label(self, item: Linked[PublicLink]) -> str:
        return tr("Public link to the form “{title}”", title=item.title)

    async def given(self, owner: str) -> list[Given]:
        forms = [each.form async for each in self._forms.all_of(owner)]
        return [self._given(each) for each in forms if each.is_shared]

    def _given(self, form: Form) -> Given:
        label: str = tr("Results of the form “{title}”", title=form.design.title)
        makers = {name_of(form.creator), *form.opened_by}
        opened_s = max(form.created_s, form.opened_s)
        if item := form.linked:
            label = self.label(item)
            makers.update(FORM_LINK.makers(None, item.link))
            opened_s = max(opened_s, item.link.created, item.link.widened)
        return Given(
            id=given_id(form.owner, form.id),
            label=label,
            makers=makers,
            opened_s=opened_s,
            is_paused=form.is_paused,
            pause=partial(self._pause_form, form.id),
            resume=partial(self._resume_form, form.id),
        )

    async def _pause_form(self, form_id: str) -> None:
        async def apply(change: Change) -> None:
            change.form = replace(change.form, is_paused=True)

        with suppress(NoSuchForm):
            await self._forms.change(form_id, apply)

    async def _resume_form(self, form_id: str, user: str) -> None:
        async def apply(change: Change) -> None:
            if old := change.form.linked:
                resumed = replace(old.link, is_paused=False)
                change.set_link(await FORM_LINK.change(self._services, user, old, resumed), user)
            opened = change.form.opened(user, self._services.environment.now())
            change.form = replace(opened, is_paused=False)

        with suppress(NoSuchForm):
            await self._forms.change(form_id, apply)
