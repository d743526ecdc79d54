"""Admin page "Appearance": the organisation's name, logo and colour."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.identity.appearance import APPEARANCE_FIELDS, STANDARD, BadAppearance, Logo
from penncloud.services.identity.profiles import BadProfile
from penncloud.services.previews.portraits import make_logo
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest

_DONE: Final = {"saved": tr("Settings saved.")}
_LABELS: Final = {
    **conflict_labels(APPEARANCE_FIELDS),
    "logo_id": Shown(tr("Logo"), lambda logo_id: logo_id and tr("New logo")),
}


class AppearancePages(AdminPages):
    done = _DONE

    async def show(self, request: WebRequest, sent: Form | None = None, problem: str = "") -> bytes:
        await self._cloud.settings.stored()  # Another server may just have changed them.
        present = self._cloud.settings.appearance
        inputs = Inputs.of(APPEARANCE_FIELDS, present, sent)
        base = inputs.base.with_defaults({"logo_id": present.logo_id})
        return self._page(request, "appearance", problem, inputs=inputs, base=base)

    async def save(self, request: WebRequest) -> bytes:
        form, picture = request.form_with_file("logo")
        actor, values = request.login.name, APPEARANCE_FIELDS.parse(form.fields)
        if "standard_colour" in form.fields:
            values["colour"] = STANDARD.colour
        logo: Logo | None = None
        try:
            if "remove_logo" in form.fields:
                logo = {}
            elif picture:
                logo = await make_logo(self._context.renderer, actor, picture)
            with ask_on_conflict(_LABELS, form, has_file=bool(picture)):
                await self._cloud.settings.change_appearance(actor, values, logo, read_base(form))
        except (BadAppearance, BadProfile) as error:
            return await self.show(request, form, sentence(error))
        return see_other(request, "/admin/appearance?done=saved")
