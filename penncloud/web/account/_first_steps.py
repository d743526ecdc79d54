"""Hides a checklist of the home page, and shows the page about phones to which one of its steps leads."""

from __future__ import annotations

from urllib.parse import urlsplit

from penncloud.platform.addresses import is_loopback
from penncloud.platform.i18n import tr
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.joining.first_steps import CHECKLISTS
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest


class FirstStepPages(Pages):
    async def hide(self, request: WebRequest) -> bytes:
        """Hide the checklist of the form, or with `undo` show it again."""
        form = request.form()
        checklist = next((each for each in CHECKLISTS if each == form.text("checklist")), None)
        if checklist is None:
            raise WebError(400, tr("There is no such checklist."))
        first_steps = self._cloud.feature(JoiningFeature).first_steps
        await first_steps.hide(request.login.name, checklist, is_hidden=not form.text("undo", ""))
        if request.getHeader("x-csrf-token"):  # A script needs no page.
            request.setResponseCode(204)
            return b""
        return see_other(request, "/")

    def phone(self, request: WebRequest) -> bytes:
        import segno

        url = self._context.config.lb_url
        return self._context.page(
            request,
            "account/phone.html",
            url=url,
            is_local=is_loopback(urlsplit(url).hostname or ""),
            qr_code=segno.make(url, micro=False).svg_data_uri(scale=5, light="white"),
        )
