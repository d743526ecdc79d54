"""Previews the effects of an action on forms and their public links."""

from __future__ import annotations

from collections.abc import AsyncIterator

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.common import Common
from penncloud.services.forms.forms import Forms
from penncloud.services.forms.links import FormLinks
from penncloud.services.identity.consequences import link_consequences


async def form_consequences(
    common: Common, forms: Forms, links: FormLinks, action: Action
) -> AsyncIterator[Consequence]:
    async for each in link_consequences(common, links, action, are_transferred=True):
        yield each
    if action.verb == "remove":
        return
    async for access in forms.all_of(action.name):
        form = access.form
        # Only the members of its channel may read the question of a poll.
        title = tr("Poll") if form.audience else form.design.title
        if action.new_owner:
            text = tr(
                "The form “{title}” then belongs to {new_owner}.",
                title=title,
                new_owner=account_name(action.new_owner),
            )
            yield Consequence("change", "form", form.id, text)
        elif action.verb == "delete":
            text = tr("The form “{title}” is deleted with its responses.", title=title)
            yield Consequence("loss", "form", form.id, text)
        elif not form.audience:
            text = tr("The form “{title}” can no longer be opened.", title=title)
            yield Consequence("loss", "form", form.id, text)
