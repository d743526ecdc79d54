"""Forms and polls: the pages for creating and answering them, their results, and the API endpoints."""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import NotAllowed
from penncloud.services.cooperation import CannotPlan
from penncloud.services.forms.answers import CannotAnswer, NoSuchAnswer
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.forms import NoSuchForm
from penncloud.services.forms.questions import BadAnswer, BadForm
from penncloud.services.forms.totals import NoPlace
from penncloud.web.core.application import Application, ErrorStatuses
from penncloud.web.core.context import WebContext
from penncloud.web.core.links import PasswordPage
from penncloud.web.forms._answering import MAX_BODY_BYTES, AnswerPages
from penncloud.web.forms._api import api, calendar_api, sheet_api
from penncloud.web.forms._dates import DatePages
from penncloud.web.forms._editor import EditorPages
from penncloud.web.forms._polls import PollPages
from penncloud.web.forms._requests import RequestPages
from penncloud.web.forms._results import FormTopic, ResultPages

_ERRORS: Final[ErrorStatuses] = {
    NoSuchForm: 404,
    NoSuchAnswer: 404,
    NotAllowed: 403,
    BadForm: 422,
    BadAnswer: 422,
    NoPlace: 409,
    CannotPlan: 409,
    CannotAnswer: 409,
}


def mount(app: Application, context: WebContext) -> None:
    feature = context.cloud.feature(FormsFeature)
    editor = EditorPages(context, feature.forms, feature.trash())
    answering = AnswerPages(
        context, feature.forms, feature.answers, feature.dates, PasswordPage(context)
    )
    results = ResultPages(context, feature)
    context.navigation.add(tr("Forms"), "/forms", icon="form")
    context.events.add("form", FormTopic(feature.forms), guests=True)
    context.link_previews.add("/forms/", answering.describe)
    api.mount(app, context)
    with context.gates.of("calendars"):
        calendar_api.mount(app, context)
    get = partial(app.route, errors=_ERRORS)
    post = partial(app.route, errors=_ERRORS, methods=["POST"])

    get("/forms")(editor.show_list)
    post("/forms")(editor.create)
    get("/forms/<address>/edit")(editor.show)
    post("/forms/<address>/edit")(editor.save)
    post("/forms/<address>/closed")(editor.set_closed)
    get("/forms/<address>/link")(editor.show_link)
    post("/forms/<address>/link")(editor.save_link)
    post("/forms/<address>/delete")(editor.delete)
    get("/forms/<address>", access="public")(answering.with_password(answering.show))
    submit = post(
        "/forms/<address>",
        access="public",
        streamed=True,
        csrf_in_body=True,
        max_body_bytes=MAX_BODY_BYTES,
    )
    submit(answering.submit)
    post("/forms/<address>/password", access="public")(answering.ask_password)
    post("/forms/<address>/withdraw", access="public")(answering.withdraw)
    get("/forms/<address>/results", access="public")(answering.with_password(results.show_summary))
    get("/forms/<address>/answers")(results.show_table)
    get("/forms/<address>/answers.csv")(results.send_table)
    get("/forms/<address>/answers.xlsx")(results.send_workbook)
    post("/forms/<address>/answers/<answer_id>/delete")(results.delete_answer)
    get("/forms/<address>/answers/<answer_id>/files/<question_id>")(results.send_file)
    get("/forms/<address>/files.zip")(results.send_archive)

    requests = RequestPages(context, feature)
    get("/forms/<address>/answers/<answer_id>")(requests.show_answer)
    post("/forms/<address>/answers/<answer_id>/decision")(requests.decide)
    with context.gates.of("spreadsheets"):
        get("/forms/<address>/sheet")(requests.show_sheet)
        post("/forms/<address>/sheet")(requests.change_sheet)
        sheet_api.mount(app, context)

    polls, dates = PollPages(context, feature), DatePages(context, feature)
    with context.gates.of("chat"):
        get("/polls/<poll_id>", guests=True)(polls.show)
        post("/polls/<poll_id>", guests=True)(polls.change)
    get("/forms/date")(dates.show_offer)
    post("/forms/date")(dates.offer)
    with context.gates.of("calendars"):
        get("/forms/<address>/date")(dates.show_choice)
        post("/forms/<address>/date")(dates.choose)
