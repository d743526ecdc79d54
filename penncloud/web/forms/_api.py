"""The endpoints of the API for forms."""

from __future__ import annotations

from datetime import datetime
from functools import partial
from typing import Annotated, Final

import msgspec

from penncloud.platform.i18n import tr
from penncloud.platform.stored import known_fields
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.cooperation import CannotPlan, CannotWriteSheet, SheetIsBusy
from penncloud.services.formats.times import utc_time
from penncloud.services.forms.answers import AnswerChanged, CannotAnswer, NoSuchAnswer, Submission
from penncloud.services.forms.dates import DATE_POLL_FIELDS, offered_time
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.forms import Access, FormChanged, NoSuchForm
from penncloud.services.forms.questions import DESIGN_FIELDS, BadAnswer, BadForm, Design, Question
from penncloud.services.forms.rows import Answer, FormKind, Verdict
from penncloud.services.forms.totals import NoPlace
from penncloud.services.identity.links.link import LinkState
from penncloud.services.identity.profiles import Persons, find_zone
from penncloud.web.core.api import UPGRADE_PENDING, Call, Endpoints
from penncloud.web.core.endpoints import Body, FileResponse, IdempotencyKey, Page, Paging, Refusal
from penncloud.web.core.fields import with_fields
from penncloud.web.core.links import LinkLimits
from penncloud.web.forms._pages import sheet_url
from penncloud.web.forms._results import ResultPages, open_answers

api: Final = Endpoints("forms")
# Choosing a date writes to a calendar, and sends invitations.
calendar_api: Final = Endpoints("calendars")
sheet_api: Final = Endpoints("forms")

_MISSING: Final = Refusal(404, "no_such_form", NoSuchForm)
_NOT_ALLOWED: Final = Refusal(403, "not_allowed", NotAllowed)
_BAD_FORM: Final = Refusal(409, "bad_form", BadForm)
_CHANGED: Final = Refusal(409, "form_changed", FormChanged)
_CANNOT_ANSWER: Final = Refusal(409, "cannot_answer", CannotAnswer)
_NO_ANSWER: Final = Refusal(404, "no_such_answer", NoSuchAnswer)
_ANSWERING: Final = (
    _MISSING,
    _CANNOT_ANSWER,
    _CHANGED,
    Refusal(409, "bad_answer", BadAnswer),
    Refusal(409, "no_place", NoPlace),
)


@with_fields(DESIGN_FIELDS, "body", without=["closes_s"])
class FormDesign(Body, frozen=True):
    """The questions and settings of a form. It accepts no answers after the time `closes`."""

    questions: tuple[Question, ...] = ()
    closes: Annotated[datetime, msgspec.Meta(tz=True)] | None = None


class NewForm(Body, frozen=True):
    """A form to create. `owner` is one of your groups, or empty for yourself."""

    design: FormDesign
    owner: str = ""


class FormChange(Body, frozen=True):
    """Changes to a form.

    `design` replaces the whole design; with `revision`, only if the form is still at that revision.
    """

    design: FormDesign | None = None
    revision: int | None = None
    is_closed: bool | None = None


class FormResults(msgspec.Struct, frozen=True):
    """The totals of a form.

    `counts` has the keys `QUESTION` and `QUESTION/VALUE`. Like `answers`, it leaves out the answers on the
    waiting list.
    """

    answers: int
    waiting: int
    counts: dict[str, int]


class OfferedTime(Body, frozen=True):
    """An option of a date poll.

    `start` is a time such as 2030-01-31T09:00 that lasts `minutes`, or the first of a number of whole `days`.
    """

    start: str
    minutes: int = 60
    days: int = 1


@with_fields(DATE_POLL_FIELDS, "body")
class NewDatePoll(Body, frozen=True):
    """A date poll to create.

    `time_zone` applies to the event and to times without an offset, and defaults to your zone.
    """

    times: list[OfferedTime]
    time_zone: str = ""


class DateChoice(Body, frozen=True):
    """The chosen option of a date poll.

    `attendees` are the addresses to invite among those who answered without a login. The rest of them get
    only a copy of the event.
    """

    option: str
    attendees: list[str] = []


class ChosenDate(msgspec.Struct, frozen=True):
    """The result of choosing a date.

    `uid` is the event's UID. `unreached` has the ids of the answers whose authors were not notified.
    """

    option: str
    uid: str
    unreached: tuple[str, ...]


class PublicForm(msgspec.Struct, frozen=True):
    """A form or poll. People answer it at `path`. `results` is null unless you may see them.

    Nobody sees those of an anonymous form before it has closed, and then it cannot be reopened.
    Only its editors see the `link_state` of its public link.
    """

    id: str
    kind: FormKind
    owner: AccountKey
    path: str
    revision: int
    is_closed: bool
    is_paused: bool
    link_state: LinkState | None
    design: FormDesign
    results: FormResults | None
    chosen_option: str | None


class NewFormAnswer(Body, frozen=True):
    """An answer to submit.

    `values` maps each question's id to a list: one string, or the ids of the chosen options.

    An anonymous form needs a `receipt` of 20 to 64 random letters and digits, with which you can change it.
    """

    values: dict[str, list[str]]
    receipt: str = ""


class AnswerValues(Body, frozen=True):
    """The values of an answer, as in `NewFormAnswer`."""

    values: dict[str, list[str]]


class NewDecision(Body, frozen=True):
    """A decision about the `version` of an answer that you have read. "reopened" unlocks the answer."""

    verdict: Verdict
    version: int
    comment: str = ""


class FormDecision(msgspec.Struct, frozen=True):
    """The latest decision about an answer, by `user`. An answer that is approved or rejected is locked."""

    verdict: Verdict
    comment: str
    user: AccountKey
    decided: datetime


class NewFormSheet(Body, frozen=True):
    """The `link` of an xlsx file to fill, such as `/f/OWNER/ID`. Without it, a new file is created."""

    link: str = ""


class FormSheet(msgspec.Struct, frozen=True):
    """The spreadsheet that gets a form's answers with the rights of `user`.

    `link` is null if there is none. `problem` says why it is no longer updated, if that is so.
    """

    link: str | None = None
    user: AccountKey = ""
    is_up_to_date: bool = False
    problem: str | None = None


class FormAnswer(msgspec.Struct, frozen=True):
    """An answer to a form.

    `waiting` is its position on the waiting list, or 0. People without a login have no `user`.
    `version` changes with each edit and decision.
    """

    id: str
    values: dict[str, tuple[str, ...]]
    waiting: int
    user: AccountKey
    name: str
    address: str
    created: datetime | None
    edited: datetime | None
    version: int
    decision: FormDecision | None


@api.route("GET", "/forms", _NOT_ALLOWED)
async def list_forms(call: Call, paging: Paging, owner: str = "") -> Page[PublicForm]:
    """List your forms or those of a group, the newest first."""
    found, last = await _feature(call).forms.owned(
        call.user, call.name(owner or call.user), paging.after, paging.limit
    )
    return Page([_public(each) for each in found], last)


@api.route("POST", "/forms", _NOT_ALLOWED, _BAD_FORM, UPGRADE_PENDING, status=201)
async def create_form(
    call: Call, body: NewForm, idempotency_key: IdempotencyKey = ""
) -> PublicForm:
    """Create a form, only once for each Idempotency-Key."""
    owner, forms = call.name(body.owner or call.user), _feature(call).forms
    return _public(
        await forms.create(call.user, _design(body.design), owner=owner, token=idempotency_key)
    )


@api.route("POST", "/date-polls", _NOT_ALLOWED, _BAD_FORM, status=201)
async def create_date_poll(
    call: Call, body: NewDatePoll, idempotency_key: IdempotencyKey = ""
) -> PublicForm:
    """Create a poll for a date, only once for each Idempotency-Key. It is a form with the question `when`."""
    zone = (
        find_zone(body.time_zone)
        if body.time_zone
        else (await call.cloud.people.get(call.user)).zone
    )
    if zone is None:
        raise BadForm(f"The time zone “{body.time_zone[:100]}” is unknown.")
    settings = DATE_POLL_FIELDS.read(body)
    times = [offered_time(x.start, zone, x.minutes, x.days) for x in body.times]
    return _public(
        await _feature(call).dates.create(call.user, settings, times, zone, idempotency_key)
    )


@calendar_api.route(
    "PUT",
    "/date-polls/{form}/choice",
    _MISSING,
    _NOT_ALLOWED,
    _BAD_FORM,
    _CHANGED,
    Refusal(409, "cannot_choose", CannotPlan),
)
async def choose_poll_date(call: Call, form: str, body: DateChoice) -> ChosenDate:
    """Close a poll for a date, create its event, and invite those who have answered. This can be repeated."""
    access = (await _open(call, form)).require(Edit)
    chosen = await _feature(call).dates.choose(access, body.option, body.attendees)
    if chosen.event is None:
        raise FormChanged(tr("Somebody has changed this form in the meantime."))
    return ChosenDate(chosen.outcome, chosen.event.uid, chosen.event.unreached)


@api.route("GET", "/forms/{form}", _MISSING)
async def get_form(call: Call, form: str) -> PublicForm:
    """Return a form or poll that you can answer."""
    return _public(await _open(call, form))


@api.route("PATCH", "/forms/{form}", _MISSING, _NOT_ALLOWED, _BAD_FORM, _CHANGED, UPGRADE_PENDING)
async def change_form(call: Call, form: str, body: FormChange) -> PublicForm:
    """Change, close or reopen a form. Questions and options keep their answers by their ids."""
    access, forms = (await _open(call, form)).require(Edit), _feature(call).forms
    if body.design is not None:
        if access.form.kind != "form":
            raise NotAllowed(tr("The question of a poll cannot be changed."))
        await forms.revise(access, _design(body.design), body.revision)
    if body.is_closed is not None:
        await forms.set_closed(access, is_closed=body.is_closed)
    return _public(await _open(call, form))


@api.route("PATCH", "/forms/{form}/link", _MISSING, _NOT_ALLOWED, _BAD_FORM)
async def change_form_link(call: Call, form: str, body: LinkLimits) -> PublicForm:
    """Change the password or expiry of a form's public link, and take it over if its maker has left."""
    await _feature(call).forms.change_link((await _open(call, form)).require(Edit), body.limits)
    return _public(await _open(call, form))


@api.route("DELETE", "/forms/{form}", _MISSING, _NOT_ALLOWED)
async def delete_form(call: Call, form: str) -> None:
    """Move a form with its answers and files to the trash. The poll of a channel is deleted for good."""
    await _feature(call).trash().add((await _open(call, form)).require(Edit))


@api.route("PUT", "/forms/{form}/answer", *_ANSWERING)
async def answer_form(call: Call, form: str, body: NewFormAnswer) -> FormAnswer:
    """Submit or replace your answer to a form."""
    access = await _open(call, form)
    receipt = body.receipt if access.form.design.is_anonymous else ""
    return await _submit(call, access, Submission(body.values, receipt))


@api.route("GET", "/forms/{form}/own-answers", _MISSING, items="answers")
async def list_own_form_answers(call: Call, form: str, paging: Paging) -> Page[FormAnswer]:
    """List your own answers to a form that is not anonymous, with their decisions."""
    access = await _open(call, form)
    answers, last = await _feature(call).answers.all_own(access, paging.after, paging.limit)
    return Page(await _public_answers(call, access, answers), last)


@api.route("POST", "/forms/{form}/own-answers", *_ANSWERING, status=201)
async def add_form_answer(
    call: Call, form: str, body: AnswerValues, idempotency_key: IdempotencyKey = ""
) -> FormAnswer:
    """Submit another answer to a form that `allows_several`, only once for each Idempotency-Key."""
    access = await _open(call, form)
    if not access.form.design.allows_several:
        raise CannotAnswer("This form takes one answer from each person.")
    receipt = call.uid(idempotency_key) or call.context.environment.entropy(16).hex()
    if earlier := await _feature(call).answers.own(access, receipt):
        return (await _public_answers(call, access, [earlier]))[0]
    return await _submit(call, access, Submission(body.values, receipt))


@api.route("PUT", "/forms/{form}/own-answers/{answer}", *_ANSWERING, _NO_ANSWER)
async def change_own_form_answer(
    call: Call, form: str, answer: str, body: AnswerValues
) -> FormAnswer:
    """Replace one of your answers, unless it is locked."""
    access = await _open(call, form)
    own = await _feature(call).answers.own(access, answer)
    if own is None or own.id != answer:
        raise NoSuchAnswer
    return await _submit(call, access, Submission(body.values, answer))


@api.route("DELETE", "/forms/{form}/own-answers/{answer}", _MISSING, _CANNOT_ANSWER)
async def withdraw_own_form_answer(call: Call, form: str, answer: str) -> None:
    """Withdraw one of your answers, if it exists and is not locked."""
    await _feature(call).answers.withdraw(await _open(call, form), answer)


@api.route("DELETE", "/forms/{form}/answer", _MISSING, _CANNOT_ANSWER)
async def withdraw_form_answer(call: Call, form: str, receipt: str = "") -> None:
    """Withdraw your answer, if there is one. An anonymous answer needs its `receipt`."""
    await _feature(call).answers.withdraw(await _open(call, form), receipt)


@api.route("GET", "/forms/{form}/answers", _MISSING, _NOT_ALLOWED)
async def list_form_answers(call: Call, form: str, paging: Paging) -> Page[FormAnswer]:
    """List the answers, the oldest first. Anonymous ones have a random order."""
    access = await _open(call, form)
    answers, last = await _feature(call).answers.page(access, paging.after, paging.limit)
    return Page(await _public_answers(call, access, answers), last)


@api.route(
    "PUT",
    "/forms/{form}/answers/{answer}/decision",
    _MISSING,
    _NOT_ALLOWED,
    _NO_ANSWER,
    _BAD_FORM,
    Refusal(409, "answer_changed", AnswerChanged),
)
async def decide_form_answer(call: Call, form: str, answer: str, body: NewDecision) -> FormAnswer:
    """Approve, reject or reopen an answer that still has the given version, and notify its author."""
    access = (await _open(call, form)).require(Edit)
    decided = await _feature(call).decisions.decide(
        access, answer, body.version, body.verdict, body.comment
    )
    return (await _public_answers(call, access, [decided]))[0]


@api.route("GET", "/forms/{form}/files", _MISSING, _NOT_ALLOWED)
async def download_form_files(call: Call, form: str) -> FileResponse:
    """Download the files of all answers as a zip file."""
    (await open_answers(_feature(call).forms, call.user, form)).check_unsealed()
    send = ResultPages(call.context, _feature(call)).send_archive
    return FileResponse(partial(send, address=form))


@sheet_api.route("GET", "/forms/{form}/sheet", _MISSING, _NOT_ALLOWED)
async def get_form_sheet(call: Call, form: str) -> FormSheet:
    """Return the spreadsheet that gets the answers to a form."""
    access = (await _open(call, form)).require(Edit)
    flow = await _feature(call).flows.find(access)
    if flow is None:
        return FormSheet()
    people = await call.cloud.people.identify([flow.user])
    is_up_to_date = not (flow.problem or flow.is_behind(access.totals))
    return FormSheet(sheet_url(flow), people[flow.user].name, is_up_to_date, flow.problem or None)


@sheet_api.route(
    "PUT",
    "/forms/{form}/sheet",
    _MISSING,
    _NOT_ALLOWED,
    _BAD_FORM,
    UPGRADE_PENDING,
    Refusal(409, "cannot_write_sheet", (CannotWriteSheet, SheetIsBusy)),
)
async def connect_form_sheet(call: Call, form: str, body: NewFormSheet) -> FormSheet:
    """Let a spreadsheet get all present and future answers. This also needs the scope `files`."""
    access = (await _open(call, form)).require(Edit)
    if "files" not in call.rights.scopes:
        raise NotAllowed("This also needs the scope “files”.")
    zone = (await call.cloud.people.get(call.user)).zone
    await _feature(call).flows.start(access, body.link, zone)
    return await get_form_sheet(call, form)


@sheet_api.route("DELETE", "/forms/{form}/sheet", _MISSING, _NOT_ALLOWED)
async def disconnect_form_sheet(call: Call, form: str) -> None:
    """Stop updating the form's spreadsheet, which keeps its rows."""
    await _feature(call).flows.stop((await _open(call, form)).require(Edit))


@api.route("GET", "/forms/{form}/export", _MISSING, _NOT_ALLOWED)
async def export_form_answers(call: Call, form: str) -> FileResponse:
    """Download the answers as CSV."""
    (await open_answers(_feature(call).forms, call.user, form)).check_unsealed()
    return FileResponse(partial(ResultPages(call.context, _feature(call)).send_table, address=form))


@api.route("DELETE", "/forms/{form}/answers/{answer}", _MISSING, _NOT_ALLOWED)
async def delete_form_answer(call: Call, form: str, answer: str) -> None:
    """Delete an answer, if it exists. Any places that it held go to people on the waiting list."""
    await _feature(call).answers.delete((await _open(call, form)).require(Edit), answer)


@api.route(
    "GET",
    "/forms/{form}/answers/{answer}/files/{question}",
    _MISSING,
    _NOT_ALLOWED,
    _NO_ANSWER,
)
async def download_form_file(call: Call, form: str, answer: str, question: str) -> FileResponse:
    """Download the file with which somebody has answered a question."""
    await _feature(call).answers.file(await _open(call, form), answer, question)
    send = ResultPages(call.context, _feature(call)).send_file
    return FileResponse(partial(send, address=form, answer_id=answer, question_id=question))


def _feature(call: Call) -> FormsFeature:
    return call.cloud.feature(FormsFeature)


async def _open(call: Call, address: str) -> Access[Read]:
    return await _feature(call).forms.open(call.user, address)


def _design(sent: FormDesign) -> Design:
    if any(each.kind == "times" for each in sent.questions):
        raise BadForm("Only a poll for a date can offer times.")
    fields = msgspec.structs.asdict(sent)
    closes = fields.pop("closes")
    return Design(**fields, closes_s=closes.timestamp() if closes else None)


def _public(access: Access[Read]) -> PublicForm:
    form, totals = access.form, access.totals
    fields = known_fields(form.design)
    closes_s = fields.pop("closes_s")
    counts = {name: count for name, count in totals.counts.items() if name}
    return PublicForm(
        id=form.id,
        kind=form.kind,
        owner=form.owner,
        path=f"/forms/{form.address if access.is_insider else form.id}",
        revision=form.revision,
        is_closed=form.is_closed,
        is_paused=form.is_paused and form.is_shared,
        link_state=access.link_state,
        design=FormDesign(**fields, closes=None if closes_s is None else utc_time(closes_s)),
        results=FormResults(totals.count(), len(totals.waiting), counts)
        if access.sees_totals and not access.is_sealed
        else None,
        chosen_option=form.outcome or None,
    )


async def _submit(call: Call, access: Access[Read], sent: Submission) -> FormAnswer:
    if unknown := sent.values.keys() - {each.id for each in access.form.design.questions}:
        raise BadAnswer({min(unknown): "The form has no question with this id."}, min(unknown)[:40])
    answer, waiting = await _feature(call).answers.submit(access, sent)
    return _public_answer(answer, waiting, await _feature(call).answers.people_of([answer]))


async def _public_answers(
    call: Call, access: Access[Read], answers: list[Answer]
) -> list[FormAnswer]:
    people = await _feature(call).answers.people_of(answers)
    return [_public_answer(each, access.totals.position(each.id), people) for each in answers]


def _public_answer(answer: Answer, waiting: int, people: Persons) -> FormAnswer:
    decision = None
    if made := answer.decision:
        decider = people[made.decider].name
        decision = FormDecision(made.verdict, made.comment, decider, utc_time(made.decided_s))
    created = utc_time(answer.created_s) if answer.created_s else None
    return FormAnswer(
        id=answer.id,
        values=answer.values,
        waiting=waiting,
        user=people[answer.author].name,
        name=answer.name,
        address=answer.address,
        created=created,
        edited=utc_time(answer.edited_s) if answer.edited_s else None,
        version=answer.version,
        decision=decision,
    )
