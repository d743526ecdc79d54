"""Submits, changes, withdraws and reads the answers to forms.

The id of a user's answer follows from the user. Without a login, and in an anonymous form, it is the digest
of a *receipt*: a random string that only the author has. So a repeated request replaces its own answer.
If a form `allows_several`, a user gives each further answer a receipt, and can then also open it by its id.

Invariants:

- An answer, its files and the form's totals change in one mutation, see `Forms.change`.
- That change is repeated after a conflict. A request still counts only once against each rate limit.
- An anonymous answer has no author, time or position in `ORDER`. `VOTERS` tells only who has answered.
"""

from __future__ import annotations

import hmac
import re
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, Literal

from attrs import define, evolve, field, frozen
from msgspec.structs import replace

from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Size, tr
from penncloud.platform.i18n.locales import NEUTRAL, reader_locale
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.blobs import BlobWriter
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.fields import clean_line
from penncloud.services.base.records import UNKNOWN, Column, Identity, name_of
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.base.throttle import Limit, TooManyAttempts
from penncloud.services.common import Common
from penncloud.services.forms.forms import Access, Change, FormChanged, Forms, NoSuchForm, digest_of
from penncloud.services.forms.merging import EXISTS_FIELD, merge_answers
from penncloud.services.forms.questions import (
    MAX_ANSWERS,
    MAX_LINE_CHARS,
    BadAnswer,
    BadForm,
    Design,
    Values,
    checked_address,
    checked_values,
)
from penncloud.services.forms.rows import (
    ANSWERED,
    ANSWERS,
    FILES,
    FURTHER,
    ID_CHARS,
    ORDER,
    OWNED,
    OWNER_ROWS,
    UNDECIDED,
    UPKEEP,
    VOTERS,
    Answer,
    AnswerFile,
    Form,
)
from penncloud.services.forms.totals import NoPlace
from penncloud.services.identity.accounts import find_account, find_identity
from penncloud.services.identity.profiles import Persons
from penncloud.services.identity.rows import is_guest

MAX_FILE_BYTES: Final = 25_000_000
MAX_FORM_BYTES: Final = 1_000_000_000
MAX_ANSWER_BYTES: Final = 100_000
MAX_DATE_ANSWERS: Final = 500  # the attendees that an event can have
# All people in a lecture hall can have one address.
PER_CLIENT: Final = Limit("form-answers", 600, 3600.0)
UPLOADS_PER_CLIENT: Final = Limit("form-uploads", 600, 3600.0)
_RECEIPT: Final = re.compile(r"[A-Za-z0-9_-]{20,64}")
_ID: Final = re.compile(f"[0-9a-f]{{{ID_CHARS}}}")
_REWRITTEN_ANSWERS: Final = 7
_MAX_FILE_NAME_CHARS: Final = 200
_PAGE: Final = 100


class CannotAnswer(PennCloudError):
    """The form is closed, or does not take this answer. The message tells why."""


class AnswerIsGone(CannotAnswer):
    def __init__(self) -> None:
        super().__init__(
            tr(
                "This response was withdrawn or deleted in the meantime. Submit it again to "
                "create a new one."
            )
        )


class AnswerChanged(PennCloudError):
    """Another request has changed an answer since the caller read it."""


class NoSuchAnswer(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("This response does not exist."))


@define
class Upload:
    """A file that is being uploaded for an answer. Call `close` in the end.

    unfinished: the bytes of this process's open uploads, by the owners of their forms.
    """

    name: str
    writer: BlobWriter
    _room_bytes: int
    _owner: str
    _unfinished: Counter[str]
    _size_bytes: int = 0
    has_passed_scan: bool = False

    async def write(self, data: bytes) -> None:
        """Append data to the uploaded file. Raises CannotAnswer, NoPlace."""
        self._size_bytes += len(data)
        self._unfinished[self._owner] += len(data)
        if self._size_bytes > MAX_FILE_BYTES:
            raise CannotAnswer(
                tr("“{name}” is larger than {limit}.", name=self.name, limit=Size(MAX_FILE_BYTES))
            )
        if self._unfinished[self._owner] > self._room_bytes:
            raise _no_room()
        await self.writer.write(data)

    async def close(self) -> None:
        """Delete the file, unless a stored answer has it. This can be repeated."""
        self._unfinished.subtract({self._owner: self._size_bytes})
        self._size_bytes = 0
        if not self._unfinished[self._owner]:
            del self._unfinished[self._owner]
        await self.writer.abort()


@frozen
class Submission:
    """An answer to a form as it was submitted, before validation.

    values: see `Values`. For a file, any value keeps the one of the earlier answer.
    receipt: 20 to 64 random letters and digits, if the access `needs_receipt`.
    name, address, client: of somebody without a login; `client` is the network address.
    """

    values: Mapping[str, Sequence[str]]
    receipt: str = ""
    name: str = ""
    address: str = ""
    client: str = ""
    uploads: Mapping[str, Upload] = field(factory=dict)
    base: Base = NO_BASE


@define
class _Request:
    """The state of one submission, which is kept between its attempts.

    seen: the form as it was when the request began.
    is_counted, is_mail_admitted: the results of the rate limits, which only the first attempt asks.
    """

    seen: Form
    sent: Submission
    answer_id: str
    author: Identity
    files: Mapping[str, AnswerFile]
    max_form_bytes: int
    is_counted: bool = False
    is_mail_admitted: bool | None = None


def needs_receipt(access: Access[Read]) -> bool:
    return access.user is None or access.form.design.is_anonymous


class Answers:
    """Stores, reads and deletes the answers to forms.

    Every method raises Unavailable. Those that write also raise NoSuchForm.
    """

    def __init__(self, common: Common, forms: Forms) -> None:
        self._common = common
        self._table = common.table
        self._forms = forms
        self._unfinished: Counter[str] = Counter()

    async def own(self, access: Access[Read], receipt: str = "") -> Answer | None:
        """Return the caller's own answer, identified by a receipt or else by the user, or None."""
        answer_id, _ = await self._identify(access, receipt)
        return await self._forms.row(access.form.id).get(ANSWERS[answer_id]) if answer_id else None

    async def all_own(
        self, access: Access[Read], last: str, limit: int
    ) -> tuple[list[Answer], str]:
        """Return a page of the answers that the user has given by name, and the next cursor.

        The newest is first, except that the answer without a receipt is last.
        """
        if needs_receipt(access):
            return [], ""
        row = self._forms.row(access.form.id)
        person = id_for(access.form, await find_identity(self._table, access.user or ""))
        keys = (await row.take(FURTHER.under(person).after(last), limit + 1)).keys()
        ids = [each[-ID_CHARS:] for each in keys[:limit]]
        has_more = len(keys) > limit
        found = await row.get_many([ANSWERS[x] for x in (ids if has_more else [*ids, person])])
        return [each for each in found if each], keys[limit - 1] if has_more else ""

    async def has_voted(self, access: Access[Read]) -> bool:
        """Return whether the user has answered an anonymous form."""
        if access.user is None or not access.form.design.is_anonymous:
            return False
        voter = id_for(access.form, await find_identity(self._table, access.user))
        return voter in (await self._forms.row(access.form.id).get(VOTERS) or ())

    async def begin_upload(self, access: Access[Read], name: str, client: str) -> Upload:
        """Start a file upload for an answer. `client` is the network address. Raises CannotAnswer."""
        form = access.form
        self._check_open(form)
        try:
            # The limit of answers does not count those that are refused or never completed.
            if access.user is None:
                await self._common.throttle.take(UPLOADS_PER_CLIENT, client_key(client))
        except TooManyAttempts as error:
            raise CannotAnswer(
                tr("Too many files have come from your network. Try again in an hour.")
            ) from error
        room_bytes = await self._max_bytes(form, leaves_reserve=True) - access.totals.size_bytes
        await self._common.jobs.expect_change(UPKEEP, form.id)
        writer = await self._forms.blobs.create(self._forms.row(form.id))
        return Upload(_file_name(name), writer, room_bytes, form.owner, self._unfinished)

    async def scan(self, upload: Upload, client: str) -> None:
        """Check a complete file for viruses, unless that is done. Raises as `VirusScanner.check`.

        That can take long, so call it before the last check of a right. Otherwise `submit` does it.
        """
        scanner = self._common.virus_scanner
        if scanner is not None and not upload.has_passed_scan:
            blob = await upload.writer.finish()
            content = partial(self._forms.blobs.read, blob)
            await scanner.check(content, blob.size, name=upload.name, client=client)
            upload.has_passed_scan = True

    async def scarce_room(self, access: Access[Read]) -> int | None:
        """Return an open form's free bytes if another answer may not fit, else None. Only for its owner."""
        form = access.form
        if not (access.is_insider and form.is_open(self._common.environment.now())):
            return None
        has_files = any(each.kind == "file" for each in form.design.asked)
        max_bytes = await self._max_bytes(form, leaves_reserve=has_files or form.design.is_public)
        room_bytes = max(0, max_bytes - access.totals.size_bytes)
        needed_bytes = MAX_FILE_BYTES if has_files else MAX_ANSWER_BYTES
        return room_bytes if room_bytes < needed_bytes else None

    async def submit(self, access: Access[Read], sent: Submission) -> tuple[Answer, int]:
        """Store or replace an answer. Return it with its position on the waiting list, or 0.

        Raises BadAnswer, CannotAnswer, EditConflict, FormChanged, NoPlace, TooManyAttempts, and the
        errors of `scan`.
        """
        form = access.form
        self._check_audience(access)
        answer_id, author = await self._identify(access, sent.receipt)
        if not answer_id:
            raise CannotAnswer(
                tr("This response needs a receipt of 20 to 64 random letters and digits.")
            )
        for upload in sent.uploads.values():
            await self.scan(upload, sent.client)
        files = {
            key: AnswerFile(x.name, await x.writer.finish()) for key, x in sent.uploads.items()
        }
        # A form that strangers have filled must not stop the votes of members.
        max_bytes = await self._max_bytes(form, leaves_reserve=bool(files) or not author)
        request = _Request(
            seen=form,
            sent=sent,
            answer_id=answer_id,
            author=author,
            files=files,
            max_form_bytes=max_bytes,
        )
        if is_guest(author) and not form.design.is_anonymous:
            # The mark is first, so that `pass_on` finds every answer.
            await OWNER_ROWS.open(self._table, author).mark(ANSWERED[form.position])
        answer, position = await self._forms.change(form.id, partial(self._put, request=request))
        if answer.author and await find_account(self._table, name_of(author)):
            await OWNER_ROWS.open(self._table, name_of(author)).mark(ANSWERED[form.position])
        return answer, position

    async def withdraw(
        self, access: Access[Read], receipt: str = "", *, expected: Values | None = None
    ) -> None:
        """Delete the caller's own answer, if there is one.

        Raises CannotAnswer, and AnswerChanged if it has other values than the `expected` ones.
        """
        self._check_audience(access)
        answer_id, author = await self._identify(access, receipt)
        own = await self.own(access, receipt)
        # A repeated request with a receipt must not go on to the answer that the user has given by name.
        if own is None or (own.author and receipt not in ("", own.id)):
            return

        async def apply(change: Change) -> None:
            # A place can be given back after the last day.
            if not change.form.design.limits:
                self._check_open(change.form)
            stored = await change.row.get(ANSWERS[answer_id])
            _check_unlocked(stored)
            if stored and expected not in (None, stored.values):
                raise AnswerChanged
            if await self._remove(change, answer_id) and change.form.design.is_anonymous and author:
                voters = set(await change.row.get(VOTERS) or ()) - {id_for(change.form, author)}
                change.operations.append(VOTERS.put(sorted(voters)))

        await self._forms.change(access.form.id, apply)

    async def delete(self, access: Access[Edit], answer_id: str) -> None:
        """Delete anybody's answer, if it exists. Raises NotAllowed for a vote in a poll."""
        if access.form.kind == "poll":
            raise NotAllowed(tr("Only people who have voted can withdraw their votes."))
        if _ID.fullmatch(answer_id):
            await self._forms.change(access.form.id, lambda change: self._remove(change, answer_id))

    async def pass_on(self, guest: str, user: str) -> None:
        """Transfer a guest's answers to the user that the guest becomes. The user's own answer wins."""
        author = await find_identity(self._table, user)

        async def apply(change: Change) -> None:
            form, totals = change.form, change.totals
            old = await change.row.get(ANSWERS[id_for(form, Identity(guest))])
            if old is None:
                return
            await self._remove(change, old.id)
            new = replace(old, id=id_for(form, author), author=author)
            if not await change.row.get(ANSWERS[new.id]):
                # Guests answer by their names only in polls, which have no places and no files.
                totals.put(form.design, new.id, (), form.design.tallies(new.values))
                totals.size_bytes += len(ANSWERS.encode(new))
                change.operations += [ANSWERS[new.id].put(new), ORDER[new.position].mark()]

        async for mark in OWNER_ROWS.open(self._table, guest).scan(ANSWERED):
            with suppress(NoSuchForm):
                await self._forms.change(mark.key[-ID_CHARS:], apply)
                await OWNER_ROWS.open(self._table, user).mark(mark.column)

    async def page(self, access: Access[Read], last: str, limit: int) -> tuple[list[Answer], str]:
        """Return a page of answers after `last`, oldest first, and the next cursor. Raises NotAllowed."""
        _check_sees_answers(access.sees_answers)
        access.check_unsealed()
        row = self._forms.row(access.form.id)
        if access.form.design.is_anonymous:
            answers = (await row.take(ANSWERS.after(last[-ID_CHARS:]), limit + 1)).values()
            keys, answers = [each.position for each in answers], answers[:limit]
        else:
            keys = (await row.take(ORDER.after(last), limit + 1)).keys()
            found = await row.get_many([ANSWERS[each[-ID_CHARS:]] for each in keys[:limit]])
            answers = [each for each in found if each]
            if not access.is_insider:
                answers = [replace(each, address="") for each in answers]
        next_last = keys[limit - 1] if len(keys) > limit else ""
        return answers, next_last

    async def pages(self, access: Access[Read]) -> AsyncIterator[list[Answer]]:
        """Yield all answers, like `page`."""
        last = ""
        while True:
            answers, last = await self.page(access, last, _PAGE)
            yield answers
            if not last:
                return

    async def get(self, access: Access[Read], answer_id: str) -> Answer:
        """Return anybody's answer. Raises NotAllowed, NoSuchAnswer."""
        _check_sees_answers(access.is_insider)
        access.check_unsealed()
        row = self._forms.row(access.form.id)
        answer = await row.get(ANSWERS[answer_id]) if _ID.fullmatch(answer_id) else None
        if answer is None:
            raise NoSuchAnswer
        return answer

    async def people_of(self, answers: Sequence[Answer]) -> Persons:
        """Return the authors of some answers, and those who have decided about them."""
        deciders = [each.decision.decider for each in answers if each.decision]
        return await self._common.people.identify(
            [*(x.author for x in answers if x.author), *deciders]
        )

    async def file(self, access: Access[Read], answer_id: str, question_id: str) -> AnswerFile:
        """Return a file that was uploaded with an answer.

        The uploader may not read it, because forms could otherwise be used to publish files.
        Raises NotAllowed, NoSuchAnswer.
        """
        _check_sees_answers(access.is_insider)
        is_valid = _ID.fullmatch(answer_id) and any(
            x.id == question_id for x in access.form.design.questions
        )
        if not is_valid:
            raise NoSuchAnswer
        file = await self._forms.row(access.form.id).get(FILES[answer_id, question_id])
        if file is None:
            raise NoSuchAnswer
        return file

    async def signed_receipt(self, form: Form, answer_id: str) -> str:
        """Return a signed receipt that gives access to an answer, for use in a mail.

        The author's own receipt is not known when the mail is written.
        """
        return f"{answer_id}.{digest_of(await self._forms.tokens.sign(f'answer {form.id} {answer_id}'))}"

    async def _identify(self, access: Access[Read], receipt: str) -> tuple[str, Identity]:
        """Return the id of the answer, or "" if the receipt is invalid, and the user who gives it."""
        form = access.form
        user = await find_identity(self._table, access.user) if access.user else UNKNOWN
        if not receipt and needs_receipt(access):
            return "", user
        if not receipt:
            return id_for(form, user), user
        answer_id = digest_of(f"receipt {form.id} {receipt}") if _RECEIPT.fullmatch(receipt) else ""
        if form.design.is_anonymous:
            return answer_id, user
        if not answer_id and await self._is_signed(form, receipt):
            answer_id = receipt[:ID_CHARS]
        # A user can open what they have answered before the login.
        if user and not await self._forms.row(form.id).get(ANSWERS[answer_id]):
            return await self._id_by_name(form, user, receipt), user
        return answer_id, UNKNOWN

    async def _id_by_name(self, form: Form, user: Identity, receipt: str) -> str:
        """Return the id of the user's answer that has a receipt as its id, or else that of a new answer."""
        if _ID.fullmatch(receipt):
            named = await self._forms.row(form.id).get(ANSWERS[receipt])
            if named and named.author == user:
                return receipt
        if form.design.allows_several:
            return digest_of(f"further {form.id} {user} {receipt}")
        return id_for(form, user)

    async def _is_signed(self, form: Form, receipt: str) -> bool:
        expected = await self.signed_receipt(form, receipt[:ID_CHARS])
        return hmac.compare_digest(expected.encode(), receipt.encode())

    async def _put(self, change: Change, request: _Request) -> tuple[Answer, int]:
        """Make one attempt of `submit`. An error discards the whole change."""
        form, totals = change.form, change.totals
        self._check_open(form)
        # The author may rely on the anonymity that the page showed. It also decides the answer's id.
        if form.design.is_anonymous != request.seen.design.is_anonymous:
            raise FormChanged(tr("Somebody has changed this form in the meantime."))
        stored = await change.row.read(ANSWERS[request.answer_id])
        old = stored.value
        _check_unlocked(old)
        merged = self._merged(form, request, old)
        answer = self._checked(form, merged, old)

        if old is None:
            _check_number_of_answers(change)
            if _is_further(form, answer) and not form.design.allows_several:
                raise FormChanged(tr("Somebody has changed this form in the meantime."))
        if form.design.is_anonymous:
            await self._hide_author(change, request, is_new=old is None)
        else:
            answer = self._versioned(change, answer, old, has_upload=bool(merged.files))
            is_new_request = form.design.needs_approval and answer.version == totals.changes
            _list_answer(change, answer, is_new=old is None or is_new_request)
        begins_to_wait = _take_places(change, answer, old)

        # A form that is over its limit still takes a change that does not enlarge it.
        max_bytes = max(totals.size_bytes, request.max_form_bytes)
        answer = await self._bound(answer, old)
        await self._attach_uploads(change, answer, merged)
        if totals.size_bytes + len(ANSWERS.encode(answer)) - stored.size > max_bytes:
            raise _no_room()

        # The rate limits come last, so that a refused answer does not count.
        await self._count_client(request)
        if answer.address and (begins_to_wait or not answer.is_mailed):
            answer = await self._request_confirmation(change, answer, request)

        written = stored.column.put(answer)
        change.operations.append(written)
        totals.size_bytes += len(written.value) - stored.size
        return answer, totals.position(answer.id)

    def _versioned(
        self, change: Change, answer: Answer, old: Answer | None, *, has_upload: bool
    ) -> Answer:
        """Return an answer with its version and the time of its edit. Saving it unchanged is no edit."""
        if old is None:
            return replace(answer, version=change.totals.changes)
        is_same = (old.values, old.name, old.address) == (
            answer.values,
            answer.name,
            answer.address,
        )
        if is_same and not has_upload:
            return replace(
                answer, edited_s=old.edited_s, version=old.version, decision=old.decision
            )
        change.totals.has_edits = True
        edited_s = int(self._common.environment.now())
        return replace(answer, edited_s=edited_s, version=change.totals.changes)

    def _merged(self, form: Form, request: _Request, old: Answer | None) -> _Request:
        """Merge a submission with changes made elsewhere to its answer. Raises AnswerIsGone, EditConflict."""
        base = request.sent.base
        if old is None and base.has_seen(EXISTS_FIELD, True):
            raise AnswerIsGone
        if old is None or not base:
            return request
        typed = self._checked(form, request, old)
        for key, file in request.files.items():
            if old.values.get(key) != (file.name,):
                # An upload is a change, also with the name of the file that its author has seen.
                typed.values[key] = (file.name, "")
        merged = merge_answers(base, form.design, typed, old)
        files = {k: x for k, x in request.files.items() if x.name in merged.values.get(k, ())}
        sent = evolve(request.sent, values=merged.values, name=merged.name, address=merged.address)
        return evolve(request, sent=sent, files=files)

    def _checked(self, form: Form, request: _Request, old: Answer | None) -> Answer:
        """Validate a submission, and return the answer to store. Raises BadAnswer, CannotAnswer."""
        design = form.design
        earlier = old.values if old else {}
        values, problems = checked_values(design, _with_file_names(design, request, earlier))
        # The page no longer shows a removed question, but the results do.
        values |= {
            x.id: earlier[x.id] for x in design.questions if x.is_removed and x.id in earlier
        }
        answer = keep_unknown(old, Answer(request.answer_id, values))
        if not design.is_anonymous:
            created_s = old.created_s if old else int(self._common.environment.now())
            answer = replace(answer, author=request.author, created_s=created_s)
            if not request.author:
                name, address, contact_problems = _checked_contact(design, request.sent)
                problems |= contact_problems
                answer = _with_contact(answer, name, address, old)
        if problems:
            titles = {
                "-name": tr("Your name"),
                "-address": tr("Your email address"),
                **{x.id: x.title for x in design.asked},
            }
            raise BadAnswer(problems, titles[next(iter(problems))])
        if len(ANSWERS.encode(answer)) > MAX_ANSWER_BYTES:
            raise CannotAnswer(tr("The combined text is too long. Shorten some of the fields."))
        return answer

    async def _bound(self, answer: Answer, old: Answer | None) -> Answer:
        if old is not None and old.address == answer.address:
            return replace(answer, bindings=old.bindings)
        return replace(answer, bindings=await self._common.references.bind([answer.address]))

    async def _hide_author(self, change: Change, request: _Request, *, is_new: bool) -> None:
        """Record that a user has answered an anonymous form, without linking the user to the answer.

        Neither the stored order nor a cell's version may reveal the link.
        """
        voters = await change.row.get(VOTERS) or []
        if request.author and is_new:
            voter = id_for(change.form, request.author)
            if voter in voters:
                raise CannotAnswer(tr("You have already responded."))
            change.operations.append(VOTERS.put(sorted([*voters, voter])))
        # A cell's version tells roughly when it was written. So other answers get the same one.
        start = self._common.environment.entropy(ID_CHARS // 2).hex()
        others = list(await change.row.take(ANSWERS.since(start), _REWRITTEN_ANSWERS))
        others += await change.row.take(ANSWERS.before(start), _REWRITTEN_ANSWERS - len(others))
        change.operations += [each.column.put(each.value) for each in others]

    async def _count_client(self, request: _Request) -> None:
        """Count an answer without a login against its network address. Raises TooManyAttempts."""
        if not request.author and not request.is_counted:
            await self._common.throttle.take(PER_CLIENT, client_key(request.sent.client))
            request.is_counted = True

    async def _request_confirmation(
        self, change: Change, answer: Answer, request: _Request
    ) -> Answer:
        """Ask the job to mail the author, unless a rate limit forbids it. Set `is_mailed` accordingly."""
        is_admitted = await self._admit_mail(request, answer.address)
        if is_admitted:
            change.totals.tell_author(answer.id, has_moved_up=False)
        return replace(answer, is_mailed=is_admitted)

    async def _admit_mail(self, request: _Request, address: str) -> bool:
        if request.is_mail_admitted is None:
            request.is_mail_admitted = False
            with suppress(TooManyAttempts):
                await self._common.stranger_mail.admit(
                    "forms", request.seen.id, address, request.sent.client
                )
                request.is_mail_admitted = True
        return request.is_mail_admitted

    async def _attach_uploads(self, change: Change, answer: Answer, request: _Request) -> None:
        await self._replace_files(change, answer, request.files)
        for question_id in request.files:
            if question_id in answer.values:
                writer = request.sent.uploads[question_id].writer
                await writer.check_not_expired()
                change.operations += writer.publish_operations()

    async def _replace_files(
        self, change: Change, answer: Answer, new: Mapping[str, AnswerFile]
    ) -> None:
        """Store the new files, and delete the answer's replaced and removed files."""
        if new or any(each.kind == "file" for each in change.form.design.questions):
            async for old in change.row.scan(FILES.under(answer.id)):
                if old.key in new or old.key not in answer.values:
                    change.operations += [
                        old.delete(),
                        *self._forms.blobs.delete_operations(old.value.blob),
                    ]
                    change.totals.size_bytes -= old.value.blob.size
                    change.leaves_garbage = True
        for key in (each for each in new if each in answer.values):
            change.operations.append(FILES[answer.id, key].put(new[key]))
            change.totals.size_bytes += new[key].blob.size

    async def _remove(self, change: Change, answer_id: str) -> bool:
        stored = await change.row.read(ANSWERS[answer_id])
        design = change.form.design
        if stored.value is None:
            return False
        change.totals.remove(design, answer_id, design.tallies(stored.value.values))
        change.totals.size_bytes -= stored.size
        change.totals.decided -= stored.value.is_locked
        change.operations.append(stored.column.delete())
        change.operations += [each.delete() for each in index_entries(change.form, stored.value)]
        if not design.needs_approval:  # It may have needed that before.
            change.operations.append(UNDECIDED[stored.value.position].delete())
        if design.is_anonymous and not change.totals.answers:
            change.operations.append(VOTERS.delete())
        await self._replace_files(change, Answer(answer_id, {}), {})
        return True

    async def _max_bytes(self, form: Form, *, leaves_reserve: bool) -> int:
        """Return the size to which a form may grow within its owner's quota."""
        counted = await OWNER_ROWS.open(self._table, form.owner).get(OWNED[form.position], 0)
        usage = await self._common.quotas.room(form.owner)
        max_bytes = counted + usage.free
        if leaves_reserve:
            # Others must not fill the account, whose mail would bounce. A nearly full one gets answers.
            max_bytes -= min(usage.quota // 10, (usage.free + usage.parts["forms"]) // 2)
        return min(MAX_FORM_BYTES, max_bytes)

    def _check_audience(self, access: Access[Read]) -> None:
        """Refuse a vote in a poll whose audience, such as a chat channel, has been archived.

        Such a poll is marked as closed only in `access`, not in the store.
        """
        if access.form.audience:
            self._check_open(access.form)

    def _check_open(self, form: Form) -> None:
        if not form.is_open(self._common.environment.now()):
            raise CannotAnswer(tr("This form is no longer accepting responses."))


async def has_changed_hands(common: Common, answer: Answer) -> bool:
    """Return whether the address in an answer was that of a user or group who has been deleted."""
    return bool(await common.references.ended([answer.address], answer.bindings, answer.created_s))


def id_for(form: Form, user: Identity) -> str:
    """Return the id of a user's answer; in an anonymous form, the user's entry in `VOTERS`."""
    return digest_of(f"user {form.id} {user}")


def index_entries(form: Form, answer: Answer) -> list[Column[Literal[True]]]:
    """Return the columns that list an answer of a form that is not anonymous."""
    entries = [ORDER[answer.position]]
    if form.design.needs_approval and not answer.is_locked:
        entries.append(UNDECIDED[answer.position])
    if _is_further(form, answer):
        newest_first = f"{10**12 - answer.created_s:013d}{answer.id}"
        entries.append(FURTHER[id_for(form, answer.author), newest_first])
    return entries


def _is_further(form: Form, answer: Answer) -> bool:
    return bool(answer.author) and answer.id != id_for(form, answer.author)


def _check_unlocked(answer: Answer | None) -> None:
    if answer and answer.is_locked:
        raise CannotAnswer(tr("This response is locked, because it has been approved or rejected."))


def _file_name(sent: str) -> str:
    """Return the name of an upload without its folders. A long one keeps its end, with the extension."""
    last_part = re.split(r"[/\\]", sent)[-1]
    return clean_line(last_part)[-_MAX_FILE_NAME_CHARS:].strip(". ") or "file"


def _with_file_names(
    design: Design, request: _Request, earlier: Values
) -> dict[str, Sequence[str]]:
    """Return the submitted values, with each file question set to the name of its uploaded or kept file."""
    values = dict(request.sent.values)
    for key in (each.id for each in design.asked if each.kind == "file"):
        if key in request.files:
            values[key] = (request.files[key].name,)
        elif any(values.get(key, ())):
            values[key] = earlier.get(key, ())
        else:
            values[key] = ()
    return values


def _checked_contact(design: Design, sent: Submission) -> tuple[str, str, dict[str, str]]:
    """Return the name and mail address of somebody without a login, and their problems."""
    problems: dict[str, str] = {}
    name = clean_line(sent.name)[:MAX_LINE_CHARS]
    if not name:
        problems["-name"] = tr("Enter your name.")
    address = ""
    # Those who wait learn of their place only by mail.
    if sent.address.strip() or design.has_waiting_list:
        try:
            address = checked_address(sent.address)
        except BadForm as error:
            problems["-address"] = error.args[0]
    return name, address, problems


def _with_contact(answer: Answer, name: str, address: str, old: Answer | None) -> Answer:
    is_mailed = old is not None and old.is_mailed and old.address == address
    answer = replace(answer, name=name, address=address, is_mailed=is_mailed)
    if address and reader_locale.get() != NEUTRAL:
        answer = replace(answer, locale=reader_locale.get())
    return answer


def _check_number_of_answers(change: Change) -> None:
    limit = MAX_DATE_ANSWERS if change.form.kind == "date" else MAX_ANSWERS
    if change.totals.answers >= limit:
        raise _no_room()


def _list_answer(change: Change, answer: Answer, *, is_new: bool) -> None:
    """Add a non-anonymous answer to the order of arrival, and have the owner notified if it is new."""
    form = change.form
    change.operations += [each.mark() for each in index_entries(form, answer)]
    is_by_creator = name_of(answer.author) == (name_of(form.creator) or form.owner)
    if is_new and not is_by_creator and not form.audience:
        change.totals.unannounced = change.totals.changes


def _take_places(change: Change, answer: Answer, old: Answer | None) -> bool:
    """Count an answer in the totals. Return whether it has joined the waiting list. Raises NoPlace."""
    design, totals = change.form.design, change.totals
    was_waiting = answer.id in totals.waiting
    old_tallies = design.tallies(old.values) if old else ()
    totals.put(design, answer.id, old_tallies, design.tallies(answer.values))
    return answer.id in totals.waiting and not was_waiting


def _check_sees_answers(is_allowed: bool) -> None:
    if not is_allowed:
        raise NotAllowed(tr("Only the owner can see the responses."))


def _no_room() -> NoPlace:
    return NoPlace(tr("This form has no space left for your response. Please tell its owner."))
