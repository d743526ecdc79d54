"""The public links and shown results of forms, for pausing them at a revocation."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.records import name_of
from penncloud.services.common import Common
from penncloud.services.forms.forms import Change, Forms, NoSuchForm
from penncloud.services.forms.rows import Form
from penncloud.services.identity.given_access import Given, GivenSource, given_id


@frozen
class GivenForms(GivenSource):
    """The `GivenSource` of forms. The link and the results of a form are paused together."""

    parts = ("forms",)

    _common: Common
    _forms: Forms

    async def given(self, owner: str) -> list[Given]:
        forms = [each.form async for each in self._forms.all_of(owner)]
        return [self._describe(each) for each in forms if each.is_shared]

    def _describe(self, form: Form) -> Given:
        label = tr("Results of the form “{title}”", title=form.design.title)
        if form.link_secret:
            label = tr("Public link to the form “{title}”", title=form.design.title)
        return Given(
            id=given_id(form.owner, form.id),
            label=label,
            makers={name_of(form.creator), *form.opened_by},
            opened_s=max(form.created_s, form.opened_s),
            is_paused=form.is_paused,
            pause=partial(self._pause, form.id),
            resume=partial(self._resume, form.id),
        )

    async def _pause(self, form_id: str) -> None:
        async def apply(change: Change) -> None:
            change.form = replace(change.form, is_paused=True)

        with suppress(NoSuchForm):
            await self._forms.change(form_id, apply)

    async def _resume(self, form_id: str, user: str) -> None:
        async def apply(change: Change) -> None:
            opened = change.form.opened(user, self._common.environment.now())
            change.form = replace(opened, is_paused=False)

        with suppress(NoSuchForm):
            await self._forms.change(form_id, apply)
