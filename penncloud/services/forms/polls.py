"""Polls in an audience, such as a chat channel. Each poll is a form with the single question `VOTE`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import Base, EditConflict
from penncloud.services.base.fields import clean_line
from penncloud.services.base.rights import Read
from penncloud.services.cooperation import BadPoll, Poll, Polls
from penncloud.services.forms.answers import AnswerChanged, AnswerIsGone, Answers, Submission
from penncloud.services.forms.forms import Access, Forms
from penncloud.services.forms.merging import answer_base
from penncloud.services.forms.questions import BadForm, Design, Option, Question
from penncloud.services.forms.rows import POLL_ROW, POLLS
from penncloud.store.table import Conflict, Table

VOTE: Final = "vote"
_MIN_OPTIONS: Final = 2
_MAX_OPTIONS: Final = 20


@frozen
class AudiencePolls(Polls):
    _table: Table
    _forms: Forms

    async def create(self, user: str, audience: str, poll: Poll, token: str) -> str:
        labels = dict.fromkeys(filter(None, map(clean_line, poll.options)))
        if not _MIN_OPTIONS <= len(labels) <= _MAX_OPTIONS:
            raise BadPoll(tr("A poll needs 2 to {limit} different options.", limit=_MAX_OPTIONS))
        options = tuple(Option(label, str(number)) for number, label in enumerate(labels, 1))
        question = Question(
            "checkboxes" if poll.is_multiple else "choice",
            poll.question,
            options,
            VOTE,
            is_required=True,
        )
        design = Design(poll.question, (question,), shows_results=True)
        try:
            access = await self._forms.create(
                user, design, kind="poll", audience=audience, token=token
            )
        except BadForm as error:
            raise BadPoll(*error.args) from error
        return access.form.id

    async def delete(self, poll_id: str) -> None:
        if access := await self._forms.as_system(poll_id):
            await self._forms.delete(access)

    async def delete_all(self, audience: str) -> None:
        row = POLL_ROW.open(self._table)
        async for entry in row.scan(POLLS.under(audience)):
            await self.delete(entry.key)
            await row.delete(entry.column)


@retry_on_conflict
async def merge_vote(
    answers: Answers, access: Access[Read], ticked: Sequence[str], base: Base
) -> None:
    """Update a user's vote with the options ticked or cleared, keeping changes from other devices."""
    own = await answers.own(access)
    chosen = base.merge_members(VOTE, ticked, own.values[VOTE] if own else ())
    try:
        if chosen:
            vote = Submission({VOTE: chosen}, base=answer_base(access.form.design, own))
            await answers.submit(access, vote)
        else:
            await answers.withdraw(access, expected=own.values if own else {})
    except (AnswerChanged, AnswerIsGone, EditConflict) as error:
        raise Conflict(0, None) from error
