"""Admin page "Rooms": rooms and instruments."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.collections.collections import BadCollection, NoSuchCollection
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

_DONE: Final = {
    "create": tr("Created."),
    "save": tr("Saved."),
    "delete": tr("Deleted with its bookings."),
}


class RoomPages(AdminPages):
    done = _DONE

    async def show(
        self, request: WebRequest, problem: str = "", entered: Mapping[str, str] | None = None
    ) -> bytes:
        rooms = await self._cloud.scheduling.rooms.all()
        return self._page(request, "rooms", problem, rooms=rooms, entered=entered or {})

    async def change(self, request: WebRequest, action: str) -> bytes:
        if action not in _DONE:
            raise WebError(404, tr("There is no page at this address."))
        form, rooms, actor = request.form(), self._cloud.scheduling.rooms, request.login.name
        entered = {key: form.text(key, "") for key in ("name", "title", "description", "kind")}
        name = entered["name"].strip().lower()
        try:
            if action == "delete":
                await rooms.delete(actor, name)
            else:
                await rooms.put(
                    actor,
                    name,
                    entered["title"],
                    entered["description"],
                    "instrument" if entered["kind"] == "instrument" else "room",
                    is_new=action == "create",
                )
        except (BadCollection, NoSuchCollection) as error:
            return await self.show(request, sentence(error), entered if action == "create" else {})
        return see_other(request, f"/admin/rooms?done={action}")
