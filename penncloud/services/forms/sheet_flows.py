"""Keeps a spreadsheet up to date with the answers to a form.

The job writes with the rights of the user who has set the flow up, and ends the flow when one is missing.
Each answer has one row, which is found by its key. So a run can be repeated, and people can sort the sheet.
Only the rows of answers that have changed are written, so that other edits of the sheet stay.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, date, datetime, tzinfo
from decimal import Decimal
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import message_of, tr, translate, trc
from penncloud.platform.i18n.locales import reader_locale, speaking
from penncloud.platform.scheduling.wall_clock import is_pending
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.notifications import Notification
from penncloud.services.base.parts import PAUSE_WHILE_OFF_S
from penncloud.services.base.records import name_of
from penncloud.services.base.rights import Edit
from penncloud.services.common import Common
from penncloud.services.cooperation import (
    CannotWriteSheet,
    SheetIsBusy,
    SheetRows,
    SheetValue,
    SheetWriter,
)
from penncloud.services.forms.answers import Answers
from penncloud.services.forms.forms import Access, Change, Forms
from penncloud.services.forms.questions import BadForm
from penncloud.services.forms.rows import (
    FLOW,
    SHEET_COLUMNS,
    SHEET_FLOW,
    Answer,
    Form,
    SheetColumn,
    SheetColumns,
    SheetFlow,
)
from penncloud.services.forms.sheet_columns import plan_columns
from penncloud.services.forms.upkeep import NEW_ANSWER
from penncloud.services.identity.accounts import find_account, find_identity, revocation_id
from penncloud.services.identity.profiles import Persons, find_zone
from penncloud.store.table import Conflict

_BATCH_CHARS: Final = 120_000  # With 6 bytes of JSON for each, they still fit into one change.
_CELL_OVERHEAD_CHARS: Final = 4
_BUSY_PAUSE_S: Final = 60.0
# A run reads all answers and rows. With a pause in proportion, a busy form takes about 1% of a core.
_ANSWERS_PER_PAUSE_S: Final = 40
_MAX_PAUSE_S: Final = 120.0
_KEY: Final = tr("Response ID")
_STATUS: Final = tr("Status")
_HEADINGS: Final = (
    _KEY,
    tr("Time"),
    tr("Edited"),
    trc("of a person", "Name"),
    tr("Username"),
    tr("Mail address"),
    _STATUS,
)
DECISION_HEADINGS: Final = (tr("Decided by"), tr("Comment"))
_NO_RIGHT: Final = tr("the person who connected the spreadsheet can no longer edit this form")
_REVOKED: Final = tr("the password of the person who connected the spreadsheet was reset")
_RESTORED: Final = tr("the cloud was restored from a backup")


@frozen
class SheetFlows:
    """Every method raises Unavailable."""

    _common: Common
    _forms: Forms
    _answers: Answers

    async def find(self, access: Access[Edit]) -> SheetFlow | None:
        return await self._forms.row(access.form.id).get(FLOW)

    async def start(self, access: Access[Edit], link: str, zone: tzinfo, token: str = "") -> None:
        """Connect the spreadsheet behind a link, or else a new one, which is created once for each `token`.

        Raises BadForm, CannotWriteSheet, NoSuchForm, UpgradePending.
        """
        common, form, user = self._common, access.form, access.user or access.form.owner
        await common.migrations.require_finalized(NEW_FORMATS)
        if form.design.is_anonymous or form.kind != "form":
            raise BadForm(tr("An anonymous form or a poll cannot fill a spreadsheet."))
        revocation = await revocation_id(common.table, user)
        writer = common.offered(SheetWriter)
        if link:
            link = await writer.check(user, link, translate(_KEY))
        else:
            headings = [each.heading for each in plan_columns(_titles(access), {}, {}).values()]
            link = await writer.create(user, form.design.title, headings, token)
        identity = await find_identity(common.table, user)
        flow = SheetFlow(identity, revocation, link, str(zone), reader_locale.get())

        async def apply(change: Change) -> None:
            change.operations.append(FLOW.put(flow))

        await self._forms.change(form.id, apply)
        await common.jobs.schedule(SHEET_FLOW, form.id)

    async def stop(self, access: Access[Edit]) -> None:
        """Disconnect the spreadsheet, which keeps its rows."""
        await self._forms.row(access.form.id).delete(FLOW)

    async def end_after_restore(self, form_id: str) -> None:
        """End a flow that may have been stopped since the backup."""
        if (flow := await self._forms.row(form_id).get(FLOW)) and not flow.problem:
            await self._replace(form_id, flow, replace(flow, problem=_RESTORED))

    async def run(self, form_id: str) -> float | None:
        common = self._common
        flow = await self._forms.row(form_id).get(FLOW)
        found = await self._forms.as_system(form_id)
        if flow is None or found is None or not flow.is_behind(found.totals):
            return None
        if not (common.parts.is_on("forms") and common.parts.is_on("spreadsheets")):
            return common.environment.now() + PAUSE_WHILE_OFF_S
        pause_s = min(found.totals.answers / _ANSWERS_PER_PAUSE_S, _MAX_PAUSE_S)
        if is_pending(flow.written_s + pause_s, common.environment.now(), pause_s):
            return flow.written_s + pause_s
        try:
            with speaking(flow.locale):
                await self._write(found, flow)
        except SheetIsBusy:
            return common.environment.now() + _BUSY_PAUSE_S
        except CannotWriteSheet as error:
            await self._end(found.form, flow, message_of(error))
        else:
            # What has changed during the run has a higher version, and has requested another run.
            totals, now = found.totals, common.environment.now()
            written = replace(
                flow, changes=totals.changes, waiting=(*totals.waiting,), written_s=now
            )
            await self._replace(form_id, flow, written)
        return None

    async def _write(self, access: Access[Edit], flow: SheetFlow) -> None:
        if access.form.design.is_anonymous:
            raise CannotWriteSheet(tr("the form has become anonymous"))
        form, columns = access.form, await self._columns(access, flow)
        headings = [each.heading for each in columns.values()]
        former = {x.heading: x.former_heading for x in columns.values() if x.former_heading}
        moved = set(flow.waiting) ^ access.totals.waiting.keys()
        keys: set[str] = set()
        rows: list[list[SheetValue]] = []
        size_chars = 0
        async for page in self._answers.pages(access):
            keys.update(_key(form, each) for each in page)
            changed = [x for x in page if x.version > flow.changes or x.id in moved]
            people = await self._answers.people_of(changed)
            for answer in changed:
                row = self._row(access, answer, people, find_zone(flow.zone) or UTC)
                row_chars = sum(len(str(each)) + _CELL_OVERHEAD_CHARS for each in row)
                if rows and size_chars + row_chars > _BATCH_CHARS:
                    await self._put(form, flow, SheetRows(headings, rows, former_headings=former))
                    rows, size_chars = [], 0
                rows.append(row)
                size_chars += row_chars

        def is_deleted(key: str) -> bool:
            return key.startswith(_key_prefix(form)) and key not in keys

        deleted = {columns[str(_STATUS)].heading: translate(tr("Deleted"))}
        await self._put(form, flow, SheetRows(headings, rows, is_deleted, deleted, former))
        if former:
            renamed = {id_: replace(each, former_heading="") for id_, each in columns.items()}
            await self._store_columns(form, flow, renamed)

    async def _columns(self, access: Access[Edit], flow: SheetFlow) -> dict[str, SheetColumn]:
        """Return the columns in the order of `_row`. A change is stored before the spreadsheet has it."""
        form, titles = access.form, _titles(access)
        stored = await self._forms.row(form.id).get(SHEET_COLUMNS)
        known = stored.columns if stored and stored.link == flow.link else {}
        if known and known[str(_KEY)].title != titles[str(_KEY)]:
            known = {}  # It was connected again in another language.
        if {id_: each.title for id_, each in known.items()} == titles:
            return {each: known[each] for each in titles}
        present: dict[str, bool] = {}
        if known:  # The first run takes the columns that have its headings.
            await self._check_rights(form, flow)
            writer = self._common.offered(SheetWriter)
            present = await writer.columns(name_of(flow.user), flow.link, translate(_KEY))
        columns = plan_columns(titles, known, present)
        await self._store_columns(form, flow, columns)
        return columns

    async def _store_columns(
        self, form: Form, flow: SheetFlow, columns: Mapping[str, SheetColumn]
    ) -> None:
        row = self._forms.row(form.id)
        slot = await row.read(FLOW)
        if slot.value != flow:
            raise SheetIsBusy
        written = SHEET_COLUMNS.put(SheetColumns(flow.link, dict(columns)))
        try:
            await row.mutate([slot.if_unchanged(), written])
        except Conflict as error:
            raise SheetIsBusy from error

    async def _put(self, form: Form, flow: SheetFlow, rows: SheetRows) -> None:
        await self._check_rights(form, flow)
        await self._common.offered(SheetWriter).put(name_of(flow.user), flow.link, rows)

    async def _check_rights(self, form: Form, flow: SheetFlow) -> None:
        """Check that the flow still exists, and that its user still has the rights."""
        table, user = self._common.table, name_of(flow.user)
        if await self._forms.row(form.id).get(FLOW) != flow:
            raise SheetIsBusy
        account, access = await find_account(table, user), await self._forms.find(user, form.id)
        is_active = (
            account is not None
            and account.identity == flow.user
            and not account.is_suspended(self._common.environment.now())
        )
        if not (is_active and access and access.can_edit):
            raise CannotWriteSheet(_NO_RIGHT)
        if await revocation_id(table, user) != flow.revocation:
            raise CannotWriteSheet(_REVOKED)

    def _row(
        self, access: Access[Edit], answer: Answer, people: Persons, zone: tzinfo
    ) -> list[SheetValue]:
        form, author, decision = access.form, people[answer.author], answer.decision
        status = answer.status(form.design)
        if answer.id in access.totals.waiting:
            status = tr("Waiting list")
        row: list[SheetValue] = [
            _key(form, answer),
            _time_text(answer.created_s, zone),
            _time_text(answer.edited_s, zone),
            answer.name or author.label,
            author.username,
            answer.address,
            translate(status),
        ]
        if access.has_decisions:
            row += [people[decision.decider].label, decision.comment] if decision else ["", ""]
        url = f"{self._common.http.lb_url.rstrip('/')}/forms/{form.id}/answers/{answer.id}/files"
        for question in form.design.questions:
            if question.kind == "file" and question.id in answer.values:
                row.append(f"{url}/{question.id}")
            else:
                row.append(_cell(question.table_value(answer.values, zone)))
        return row

    async def _end(self, form: Form, flow: SheetFlow, reason: str) -> None:
        account = await find_account(self._common.table, name_of(flow.user))
        if account and account.identity == flow.user:
            title = tr("“{title}” no longer fills its spreadsheet", title=form.design.title)
            key, url = f"forms/{form.id}/sheet/{flow.changes}", f"/forms/{form.id}/sheet"
            notification = Notification(key, NEW_ANSWER.name, title, "", url)
            await self._common.notifications.add(account.name, notification)
        await self._replace(form.id, flow, replace(flow, problem=reason))

    async def _replace(self, form_id: str, old: SheetFlow, new: SheetFlow) -> None:
        row = self._forms.row(form_id)
        slot = await row.read(FLOW)
        if slot.value == old:
            with suppress(Conflict):  # An editor has just replaced or stopped the flow.
                await row.mutate(slot.replace(new))


def _titles(access: Access[Edit]) -> dict[str, str]:
    """Return the titles of the columns by their IDs. Unlike those of questions, ours have capital letters."""
    own = [*_HEADINGS, *(DECISION_HEADINGS if access.has_decisions else ())]
    questions = {each.id: each.title for each in access.form.design.questions}
    return {str(each): translate(each) for each in own} | questions


def _key_prefix(form: Form) -> str:
    return f"{form.id[:6]}-"


def _key(form: Form, answer: Answer) -> str:
    return _key_prefix(form) + answer.short_id


def _time_text(unix_s: int, zone: tzinfo) -> str:
    return f"{datetime.fromtimestamp(unix_s, zone):%Y-%m-%d %H:%M}" if unix_s else ""


def _cell(value: str | Decimal | date) -> SheetValue:
    return float(value) if isinstance(value, Decimal) else str(value)
