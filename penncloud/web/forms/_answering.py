"""The page on which people answer a form, and see, change and withdraw their answer.

The field of a question is `q-QUESTION`, and that of an offered time `q-QUESTION-OPTION`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial, wraps
from typing import Any, Final
from urllib.parse import SplitResult, urlencode

from attrs import define, evolve, field, frozen

from penncloud.platform.i18n import tr
from penncloud.platform.i18n.formats import plain_number
from penncloud.services.base.blobs import UploadExpired
from penncloud.services.base.rights import Read
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.base.virus_scanner import ScannerUnavailable, ScanRefused
from penncloud.services.forms.answers import (
    MAX_FILE_BYTES,
    AnswerIsGone,
    Answers,
    CannotAnswer,
    Submission,
    Upload,
    needs_receipt,
)
from penncloud.services.forms.dates import DatePolls
from penncloud.services.forms.forms import Access, FormChanged, Forms, NoSuchForm
from penncloud.services.forms.merging import answer_base
from penncloud.services.forms.questions import MAX_FILE_QUESTIONS, BadAnswer
from penncloud.services.forms.rows import Answer
from penncloud.services.forms.totals import NoPlace
from penncloud.web.core.application import see_other
from penncloud.web.core.context import LinkPreview, WebContext
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import (
    MAX_TEXT_BYTES,
    MultipartFormParser,
    PartBegins,
    PartData,
    parse_form,
    uid_of,
)
from penncloud.web.core.forms import Form as Fields
from penncloud.web.core.links import PasswordPage
from penncloud.web.core.request import WebRequest
from penncloud.web.forms._labels import answer_labels
from penncloud.web.forms._pages import NeedsPassword, form_page, open_form, path_of, zone_for

_Show = Callable[[WebRequest, str], Awaitable[bytes]]

MAX_BODY_BYTES: Final = (MAX_FILE_QUESTIONS + 1) * MAX_FILE_BYTES
# The receipt of the first answer that a browser without a login has given to one form.
_RECEIPT_COOKIE: Final = "penncloud_answer"
_RECEIPT_KEPT_S: Final = 365 * 86_400
_PAGE: Final = 20

_NOT_SAVED: Final = tr("Your response is not saved yet. Check the marked questions.")
_ANONYMITY_CHANGED: Final = tr(
    "The owner has changed whether this form is anonymous. Check that, and submit it again."
)
_TOO_MANY: Final = tr("Too many responses have come from your network. Try again in an hour.")


@frozen
class AnswerPages:
    _context: WebContext
    _forms: Forms
    _answers: Answers
    _dates: DatePolls
    _password: PasswordPage

    async def describe(self, request: WebRequest, url: SplitResult) -> LinkPreview:
        form = (await self._forms.open(request.login.name, url.path.split("/")[2])).form
        is_open = form.is_open(self._context.environment.now())
        return LinkPreview("form", form.design.title, "" if is_open else tr("Closed"))

    async def show(self, request: WebRequest, address: str) -> bytes:
        access = await open_form(self._context, request, address)
        receipt = request.query.text("receipt", "")
        if not (receipt or request.query.text("other", "")):
            receipt, _ = await self._earlier(request, access)
        is_for_new = access.form.design.allows_several and not receipt
        own = None if is_for_new else await self._answers.own(access, receipt)
        if own is None:
            problem = ""
            if receipt:
                problem = tr("This response was withdrawn or deleted, or the link is incomplete.")
            blank = Submission({}, base=answer_base(access.form.design, None))
            return await self._questions(request, access, blank, problem, 404)
        if own.author and (access.form.design.allows_several or receipt == own.id):
            receipt = own.id
        elif own.author:  # The login leads to this answer.
            receipt = ""
        if request.query.text("change", "") and not own.is_locked:
            base = answer_base(access.form.design, own)
            return await self._questions(
                request, access, Submission(own.values, receipt, own.name, own.address, base=base)
            )
        return form_page(
            self._context,
            request,
            "answered.html",
            access,
            own=own,
            receipt=receipt,
            people=await self._answers.people_of([own]) if own.decision else {},
            **await self._own_list(request, access, own),
        )

    async def _own_list(
        self, request: WebRequest, access: Access[Read], shown: Answer | None
    ) -> dict[str, Any]:
        """Return the template values that list the user's responses, unless there is only the shown one."""
        answers, last = await self._answers.all_own(access, request.query.text("after", ""), _PAGE)
        return {"own_answers": [] if answers == [shown] else answers, "own_last": last}

    def with_password(self, show: _Show) -> _Show:
        """Return a handler that asks for the password of the link first, if the visitor needs it."""

        @wraps(show)
        async def ask_first(request: WebRequest, address: str) -> bytes:
            try:
                return await show(request, address)
            except NeedsPassword:
                return await self.ask_password(request, address)

        return ask_first

    async def ask_password(self, request: WebRequest, address: str) -> bytes:
        access = await self._forms.find(None, address, is_unlocked=True)
        item = access.form.linked if access else None
        if item is None:
            raise NoSuchForm
        path = f"/forms/{address}"
        return await self._password.ask(request, item.link, path, f"{path}/password")

    async def _earlier(self, request: WebRequest, access: Access[Read]) -> tuple[str, str]:
        """Return the receipt and respondent name of this browser's earlier response to a form, if any.

        This is for respondents who have not logged in. Without an answer, both are "".
        """
        receipt = request.cookie(_cookie_of(access))
        if receipt and not (access.user or access.form.design.allows_several):
            own = await self._answers.own(access, receipt)
            if own:
                return receipt, own.name
        return "", ""

    async def submit(self, request: WebRequest, address: str) -> bytes:
        reader = _Reader(request, self._answers, await open_form(self._context, request, address))
        try:
            fields = await reader.read()
            await reader.scan()
            # The body can take long, and a login or a link can end meanwhile.
            if request.session and not await self._context.cloud.sessions.exists(request.session):
                raise WebError(401, tr("Please log in."))
            access = await open_form(self._context, request, address)
            return await self._store(request, access, fields, reader)
        finally:
            for upload in reader.uploads.values():
                await upload.close()

    async def withdraw(self, request: WebRequest, address: str) -> bytes:
        access = await open_form(self._context, request, address)
        fields = request.form()
        await self._answers.withdraw(access, fields.text("receipt", ""))
        return see_other(request, f"{path_of(access)}?withdrawn=1")

    async def _store(
        self, request: WebRequest, access: Access[Read], fields: Fields, reader: _Reader
    ) -> bytes:
        sent = _submission(request, access, fields, reader.uploads)
        receipt, name = await self._earlier(request, access)
        is_new = not (fields.text("receipt", "") or fields.text("other", ""))
        # The page may have been open since before that answer, or come from the browser's history.
        if is_new and receipt and name.casefold().split() == sent.name.casefold().split():
            sent = evolve(sent, receipt=receipt)
        ask_again = partial(self._questions, request, access, is_for_other="other" in fields.fields)
        design = access.form.design
        if design.is_anonymous != ("anonymous" in fields.fields):
            return await ask_again(sent, _ANONYMITY_CHANGED, 409, problems=reader.problems)
        if reader.problems:
            return await ask_again(
                sent, _NOT_SAVED, reader.problem_status, problems=reader.problems
            )
        labels = answer_labels(design, zone_for(request, access.form))
        try:
            with ask_on_conflict(labels, fields, has_file=bool(sent.uploads)):
                answer, _ = await self._answers.submit(access, sent)
        except AnswerIsGone as error:
            as_new = evolve(sent, base=answer_base(design, None))
            return await ask_again(as_new, sentence(error), 409)
        except BadAnswer as error:
            return await ask_again(sent, _NOT_SAVED, 422, problems=dict(error.problems))
        except (CannotAnswer, FormChanged, NoPlace, UploadExpired) as error:
            return await ask_again(sent, sentence(error), 409)
        except TooManyAttempts:
            return await ask_again(sent, _TOO_MANY, 429)
        if access.user is None and not receipt:
            request.set_cookie(_cookie_of(access), sent.receipt, _RECEIPT_KEPT_S, path_of(access))
        receipt = answer.id if answer.author and sent.receipt else sent.receipt
        query = f"?{urlencode({'receipt': receipt})}" if receipt else ""
        return see_other(request, path_of(access) + query)

    async def _questions(
        self,
        request: WebRequest,
        access: Access[Read],
        sent: Submission,
        problem: str = "",
        status: int = 422,
        *,
        problems: dict[str, str] | None = None,
        is_for_other: bool = False,
    ) -> bytes:
        form = access.form
        is_for_new = form.design.allows_several and not sent.receipt
        own = None if is_for_new else await self._answers.own(access, sent.receipt)
        author = own.author if own else access.user
        has_place = own is not None and own.id not in access.totals.waiting
        return form_page(
            self._context,
            request,
            "answer.html",
            access,
            problem,
            status=status,
            sent=sent,
            own=own,
            held=form.design.tallies(own.values) if own and has_place else (),
            problems=problems or {},
            asks_name=not form.design.is_anonymous and not author,
            has_voted=own is None and await self._answers.has_voted(access),
            owner=await self._context.cloud.people.get(form.owner),
            is_for_other=is_for_other or bool(request.query.text("other", "")),
            is_withdrawn=bool(request.query.text("withdrawn", "")),
            conflicts=await self._dates.conflicts_in(access, zone_for(request, form)),
            max_file_bytes=MAX_FILE_BYTES,
            **await self._own_list(request, access, own),
        )


def _cookie_of(access: Access[Read]) -> str:
    return f"{_RECEIPT_COOKIE}_{access.form.id}"


def _submission(
    request: WebRequest, access: Access[Read], fields: Fields, uploads: dict[str, Upload]
) -> Submission:
    values: dict[str, list[str]] = {}
    for key, texts in fields.fields.items():
        if key.startswith("q-"):
            values.setdefault(key.split("-")[1], []).extend(texts)
    for each in access.form.design.asked:
        if each.kind == "number" and each.id in values:
            values[each.id] = [plain_number(x) for x in values[each.id]]
    receipt, name, address = (fields.text(each, "") for each in ("receipt", "name", "address"))
    if not receipt and access.user and access.form.design.is_anonymous:
        receipt = uid_of(fields)
    elif not receipt and (needs_receipt(access) or access.form.design.allows_several):
        files = [(each.name, each.writer.size) for each in uploads.values()]
        receipt = uid_of(fields, values, name, address, files)
    return Submission(
        values=values,
        receipt=receipt,
        name=name,
        address=address,
        client=request.client_address,
        uploads=uploads,
        base=read_base(fields),
    )


@define
class _Reader:
    """Parses the request in which a respondent submits a form, and stores the uploaded files.

    It continues after a rejected file, so that the typed text is kept.
    """

    _request: WebRequest
    _answers: Answers
    _access: Access[Read]
    uploads: dict[str, Upload] = field(factory=dict)
    problems: dict[str, str] = field(factory=dict)
    _texts: dict[str, list[bytearray]] = field(factory=dict)
    _text_bytes: int = 0
    problem_status: int = 422

    async def read(self) -> Fields:
        """Read the request body, check its CSRF token, and return its fields. Raises WebError."""
        kind = self._request.getHeader("content-type") or ""
        if kind.lower().startswith("multipart/"):
            await self._read_parts(MultipartFormParser(kind))
            fields = self._fields()
        else:
            data = bytearray()
            async for piece in self._request.body:
                self._count(len(piece))
                data += piece
            fields = parse_form(bytes(data))
        self._check_csrf(fields)
        return fields

    async def scan(self) -> None:
        """Scan the uploaded files for viruses. A failing file is reported as an error of its question."""
        for question, upload in self.uploads.items():
            if question in self.problems:
                continue
            try:
                await self._answers.scan(upload, self._request.client_address)
            except (ScanRefused, UploadExpired) as error:
                self.problems[question] = sentence(error)
            except ScannerUnavailable as error:
                self.problems[question] = sentence(error)
                self.problem_status = 503
                return

    async def _read_parts(self, parser: MultipartFormParser) -> None:
        wanted = {f"q-{x.id}": x.id for x in self._access.form.design.asked if x.kind == "file"}
        # The current part is a text, the file for a question, or else skipped.
        text: bytearray | None = None
        question = ""
        async for piece in self._request.body:
            for event in parser.feed(piece):
                try:
                    match event:
                        case PartBegins(name, None):
                            self._count(len(name))
                            text = bytearray()
                            self._texts.setdefault(name, []).append(text)
                        case PartBegins(name, filename):
                            text = None
                            question = wanted.pop(name, "") if filename else ""
                            if question:
                                self._check_csrf(self._fields())
                                self.uploads[question] = await self._answers.begin_upload(
                                    self._access, filename or "", self._request.client_address
                                )
                        case PartData(data) if text is not None:
                            self._count(len(data))
                            text += data
                        case PartData(data) if question:
                            await self.uploads[question].write(data)
                except (CannotAnswer, NoPlace, UploadExpired) as error:
                    self.problems[question] = sentence(error)
                    if question in self.uploads:
                        await self.uploads[question].close()
                    question = ""
        if not parser.is_complete:
            raise WebError(400, tr("The form is incomplete."))

    def _fields(self) -> Fields:
        return Fields(
            {
                name: [x.decode("utf-8", "replace").replace("\r\n", "\n") for x in texts]
                for name, texts in self._texts.items()
            }
        )

    def _check_csrf(self, fields: Fields) -> None:
        self._request.check_csrf(self._request.getHeader("x-csrf-token") or fields.text("csrf", ""))

    def _count(self, size_bytes: int) -> None:
        self._text_bytes += size_bytes
        if self._text_bytes > MAX_TEXT_BYTES:
            raise WebError(413, tr("The form has too much text."))
