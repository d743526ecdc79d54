"""Admin pages for the list of guests and for a single guest."""

from __future__ import annotations

from datetime import date
from typing import Final

from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.edits import Base
from penncloud.services.identity.accounts import BadName, NameTaken
from penncloud.services.identity.cloud_settings import CLOUD_FIELDS, GUEST_MODES
from penncloud.services.identity.guests.guests import CannotInvite
from penncloud.services.identity.profiles import name_message
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.joining.guests import GuestAdministration
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section

PER_PAGE: Final = 25
_LABELS: Final = {**conflict_labels(CLOUD_FIELDS), "last_day": Shown(tr("Last day"))}


class GuestAdminPages(AdminPages):
    tab = "guests"
    done = {"mode": tr("Settings saved."), "saved": tr("Saved."), "removed": tr("Guest removed.")}
    sections = (
        Section("all", tr("All guests")),
        Section("inviting", tr("Settings"), ("mode", "add")),
    )

    @property
    def _admin(self) -> GuestAdministration:
        return self._cloud.feature(JoiningFeature).guests

    async def show_all(self, request: WebRequest, problem: str = "", address: str = "") -> bytes:
        search = request.query.text("q", "")
        guests = await self._admin.following(request.query.text("after", ""), PER_PAGE + 1, search)
        settings = await self._cloud.settings.stored()
        return self._page(
            request,
            "guests",
            problem,
            guests=guests[:PER_PAGE],
            next=guests[PER_PAGE - 1].position if len(guests) > PER_PAGE else "",
            name_message=name_message,
            search=search,
            address=address,
            inputs=Inputs.of(CLOUD_FIELDS, settings),
        )

    async def set_mode(self, request: WebRequest) -> bytes:
        form = request.form()
        if (mode := form.text("guests")) not in GUEST_MODES:
            raise WebError(400, tr("Choose one of the available options."))
        with ask_on_conflict(_LABELS, form):
            await self._cloud.settings.change(request.login.name, read_base(form), guests=mode)
        return see_other(request, "/admin/guests?done=mode")

    async def add(self, request: WebRequest) -> bytes:
        address = request.form().text("address")
        try:
            guest = await self._admin.add(request.login.name, address)
        except CannotInvite as error:
            return await self.show_all(request, message_of(error), address)
        return see_other(request, f"/admin/guests/{guest.name}?done=saved")

    async def show(
        self, request: WebRequest, name: str, problem: str = "", username: str = ""
    ) -> bytes:
        guest = await self._admin.get(name)
        base = Base.of({"last_day": guest.last_day})
        return self._page(
            request,
            "guest",
            problem,
            base=base,
            guest=guest,
            username=username,
            sections=(),
            access_warning=await self._access_warning(guest.name),
        )

    async def limit(self, request: WebRequest, name: str) -> bytes:
        form = request.form()
        typed = form.text("last_day").strip()
        try:
            day = date.fromisoformat(typed) if typed else None
        except ValueError:
            return await self.show(request, name, tr("Enter a date such as 2030-12-31."))
        with ask_on_conflict(_LABELS, form):
            guest = await self._admin.set_last_day(request.login.name, name, day, read_base(form))
        return see_other(request, f"/admin/guests/{guest.name}?done=saved")

    async def promote(self, request: WebRequest, name: str) -> bytes:
        typed, site = request.form().text("username"), self._context.config.lb_url
        try:
            promotion = await self._admin.promote(request.login.name, name, typed, site)
        except (BadName, NameTaken) as error:
            return await self.show(request, name, message_of(error), typed)
        return see_other(request, f"/admin/users/{promotion.username}")

    async def remove(self, request: WebRequest, name: str) -> bytes:
        if not request.form().text("confirm", ""):
            raise WebError(400, tr("Invalid request."))
        await self._admin.remove(request.login.name, name)
        return see_other(request, "/admin/guests?done=removed")
