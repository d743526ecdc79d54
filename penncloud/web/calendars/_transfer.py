"""The page that imports and exports calendars."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from urllib.parse import quote

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import NotAllowed, Right
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.calendar_files import MAX_FILE_BYTES
from penncloud.services.calendars.importing import BadImport, calendar_readings, import_file
from penncloud.services.calendars.leaving import as_file, file_name
from penncloud.services.calendars.view import BusyTimes, CalendarView
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.collections.file_ledger import FileLedger
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.web.calendars._sidebar import read_sidebar
from penncloud.web.core.application import FORM_BYTES, Application
from penncloud.web.core.context import Pages
from penncloud.web.core.encodings import TextUpload
from penncloud.web.core.errors import sentence
from penncloud.web.core.request import WebRequest


class TransferPages(Pages):
    def mount(self, app: Application) -> None:
        route = partial(app.route, errors={NoSuchCollection: 404})
        limit = MAX_FILE_BYTES + FORM_BYTES
        upload = route(
            "/calendar/import", methods=["POST"], csrf_in_body=True, max_body_bytes=limit
        )
        upload(self.import_file)
        route("/calendar/import")(self.show)
        route("/calendar/<key>/export", guests=True)(self.export)

    async def show(
        self,
        request: WebRequest,
        problem: str = "",
        ledger: FileLedger | None = None,
        titles: Sequence[str] = (),
    ) -> bytes:
        views = await self._cloud.calendars.of(request.login.name)
        return self._context.page(
            request,
            "calendars/import.html",
            problem,
            sidebar=await read_sidebar(self._context, request, views),
            views=views,
            ledger=ledger,
            titles=titles,
            max_bytes=MAX_FILE_BYTES,
        )

    async def import_file(self, request: WebRequest) -> bytes:
        form, file = request.form_with_file("file")
        upload = await TextUpload.read(self._context, form, file, calendar_readings)
        calendars, user, key = self._cloud.calendars, request.login.name, form.text("calendar", "")
        target = await calendars.open(user, key) if key else None
        if upload.needs_question:
            return upload.ask(self._context, request, "/calendar/import")
        ledger = FileLedger()
        try:
            titles = await import_file(
                calendars, user, upload.data, ledger, target, codec=upload.codec
            )
        except (BadImport, NotAllowed) as error:
            return await self.show(request, sentence(error))
        except QuotaExceeded as error:
            problem = tr(
                "{problem} Import the file again to add the remaining events.",
                problem=sentence(error),
            )
            return await self.show(request, problem)
        return await self.show(request, ledger=ledger, titles=titles)

    async def export(self, request: WebRequest, key: str) -> None:
        await send_calendar(request, self._cloud.calendars, key)


def hold_view(
    request: WebRequest,
    view: CalendarView[BusyTimes],
    reopen: Callable[[], Awaitable[CalendarView[BusyTimes]]],
) -> None:
    """Recheck calendar access during a download, and abort it if access is lost or reduced."""

    async def confirm() -> None:
        if (await reopen()).right < min(view.right, Right.READ):
            raise NotAllowed(tr("only free/busy information is shared"))

    request.rights.hold(confirm)


async def send_calendar(request: WebRequest, calendars: Calendars, key: str) -> None:
    view = await calendars.open(request.login.name, key)
    hold_view(request, view, partial(calendars.open, request.login.name, key))
    request.setHeader("content-type", "text/calendar; charset=utf-8")
    name = quote(file_name(view), safe="")
    request.setHeader("content-disposition", f"attachment; filename*=UTF-8''{name}")
    await request.send_all(as_file(view))
