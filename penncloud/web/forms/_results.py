"""The results of a form: the summary, the table, the downloads, and their live updates."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from functools import partial
from typing import Any, Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.forms.answers import MAX_DATE_ANSWERS
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.forms import Access, Forms
from penncloud.services.forms.upkeep import announcement_prefix
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.sheets import model
from penncloud.services.sheets.spreadsheets import CannotOpen, Spreadsheets
from penncloud.web.core.application import see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import disposition
from penncloud.web.core.time_zones import time_zone
from penncloud.web.core.topics import Batch, Event, Feed
from penncloud.web.forms._pages import form_page, open_form, path_of, zone_for

_XLSX: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
_PAGE: Final = 50
_QUOTED_ANSWERS: Final = 20


@frozen
class ResultPages:
    _context: WebContext
    _feature: FormsFeature

    async def show_summary(self, request: WebRequest, address: str) -> bytes:
        access = await open_form(self._context, request, address)
        if not access.sees_totals:
            raise NotAllowed(tr("Only the owner can see the responses."))
        if access.is_sealed:
            return await self._page(request, "sealed.html", access, tab="/results")
        if access.form.kind == "date":
            return await self._show_times(request, access)
        quoted: dict[str, list[str]] = {}
        if access.is_insider and not all(x.is_tallied for x in access.form.design.questions):
            answers, _ = await self._feature.answers.page(access, "", _QUOTED_ANSWERS)
            for answer in (x for x in answers if x.id not in access.totals.waiting):
                for question_id, texts in answer.values.items():
                    quoted.setdefault(question_id, []).extend(texts)
        return await self._page(request, "summary.html", access, quoted=quoted)

    async def _show_times(self, request: WebRequest, access: Access[Read]) -> bytes:
        question, count = access.form.design.questions[0], access.totals.count
        answers, _ = await self._feature.answers.page(access, "", MAX_DATE_ANSWERS)
        people = await self._context.cloud.people.identify(x.author for x in answers if x.author)
        named: dict[str, list[str]] = {}
        for answer in answers:
            label = (
                people[answer.author].label
                if answer.author
                else tr("{name} (not logged in)", name=answer.name[:40])
            )
            for value in answer.values.get(question.id, ()):
                named.setdefault(value, []).append(label)
        # The best time is possible for the most people, and then suits the most.
        scores = {}
        for option in question.options:
            yes, maybe = (count(question.id, f"{option.id}:{x}") for x in ("yes", "maybe"))
            scores[option.id] = yes + maybe, yes
        return await self._page(
            request,
            "date_results.html",
            access,
            answers=answers,
            named=named,
            scores=scores,
            conflicts=await self._feature.dates.conflicts_in(
                access, zone_for(request, access.form)
            ),
        )

    async def show_table(self, request: WebRequest, address: str) -> bytes:
        access = await self._open(request, address)
        if access.is_sealed:
            return await self._page(request, "sealed.html", access, tab="/answers")
        is_filtered = bool(request.query.text("pending", "")) and access.has_decisions
        read = self._feature.decisions.pending if is_filtered else self._feature.answers.page
        answers, last = await read(access, request.query.text("after", ""), _PAGE)
        people = await self._context.cloud.people.identify(x.author for x in answers if x.author)
        return await self._page(
            request,
            "table.html",
            access,
            answers=answers,
            last=last,
            people=people,
            is_filtered=is_filtered,
        )

    async def delete_answer(self, request: WebRequest, address: str, answer_id: str) -> bytes:
        access = (await self._open(request, address)).require(Edit)
        if not request.form().text("confirmed", ""):
            return form_page(self._context, request, "delete.html", access, is_answer=True)
        await self._feature.answers.delete(access, answer_id)
        return see_other(request, f"{path_of(access)}/answers")

    async def send_table(self, request: WebRequest, address: str) -> None:
        access = await self._open(request, address)
        access.check_unsealed()
        self._begin_download(
            request, address, f"{access.form.design.title[:60]}.csv", "text/csv; charset=utf-8"
        )
        await request.send_all(self._feature.as_csv(access, time_zone(request)))

    async def send_workbook(self, request: WebRequest, address: str) -> bytes:
        access = await self._open(request, address)
        too_large = WebError(
            422, tr("The responses are too large for a spreadsheet. Download them as CSV.")
        )
        rows: list[list[model.Value | date]] = []
        characters, title = 0, access.form.design.title
        async for page in self._feature.as_rows(access, time_zone(request)):
            rows += (
                [float(x) if isinstance(x, Decimal) else x or None for x in row] for row in page
            )
            lengths = [len(x) for row in page for x in row if isinstance(x, str)]
            characters += sum(lengths)
            if (
                characters > model.MAX_FILE_BYTES
                or max(lengths, default=0) > model.MAX_TEXT_LENGTH
                or len(rows) * len(rows[0]) > model.MAX_CELLS
            ):
                raise too_large
        try:
            content = await Spreadsheets(self._context.renderer).create(
                request.login.name, title, rows
            )
        except CannotOpen as error:
            raise too_large from error
        self._begin_download(request, address, f"{title[:60]}.xlsx", _XLSX)
        return content

    async def send_file(
        self, request: WebRequest, address: str, answer_id: str, question_id: str
    ) -> None:
        file = await self._feature.answers.file(
            await self._open(request, address), answer_id, question_id
        )
        self._begin_download(request, address, file.name, "application/octet-stream")
        await request.send_all(self._feature.forms.blobs.read(file.blob))

    async def send_archive(self, request: WebRequest, address: str) -> None:
        access = await self._open(request, address)
        access.check_unsealed()
        name = f"{access.form.design.title[:60]}.zip"
        self._begin_download(request, address, name, "application/zip")
        await request.send_all(self._feature.archive.pieces(access, time_zone(request)))

    async def _page(
        self, request: WebRequest, template: str, access: Access[Read], **values: Any
    ) -> bytes:
        if access.user and access.is_insider:
            await self._context.cloud.notifications.clear(
                access.user, announcement_prefix(access.form)
            )
        room_bytes = await self._feature.answers.scarce_room(access)
        return form_page(self._context, request, template, access, room_bytes=room_bytes, **values)

    async def _open(self, request: WebRequest, address: str) -> Access[Read]:
        return await open_answers(self._feature.forms, request.login.name, address)

    def _begin_download(
        self, request: WebRequest, address: str, name: str, content_type: str
    ) -> None:
        request.rights.hold(partial(self._open, request, address))
        request.setHeader("content-type", content_type)
        request.setHeader("content-disposition", disposition("attachment", name.replace("/", "-")))


async def open_answers(forms: Forms, user: str, address: str) -> Access[Read]:
    """Open a form that the user or the user's group owns, to read its answers.

    Raises NoSuchForm, NotAllowed.
    """
    access = await forms.open(user, address)
    if not access.is_insider:
        raise NotAllowed(tr("Only the owner can see the responses."))
    return access


@frozen
class FormTopic:
    """The live update topic `form:ID`, for those who may see a form's totals.

    It has an event at the start and after each change.
    """

    _forms: Forms

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        access = await self._forms.find(session.name, parameter)
        if (
            access is None
            or not access.sees_totals
            or (session.is_guest and not access.form.audience)
        ):
            return None
        return _FormFeed(self._forms, access.form.id, access.form.owner)


@frozen
class _FormFeed:
    _forms: Forms
    _id: str
    _owner: str

    @property
    def rows(self) -> Sequence[bytes]:
        return *self._forms.watched_rows(self._id), USER_ROWS.row(self._owner)

    async def read(self, cursor: str, version: int) -> Batch:
        found = await self._forms.as_system(self._id)
        if found is None:
            return Batch([], stamp=AccessStamp("deleted"))
        changes = found.totals.changes
        events = [] if cursor == str(changes) else [Event(str(changes), {"changes": changes})]
        return Batch(events, stamp=await self._forms.stamp(found.form))
