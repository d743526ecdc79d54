"""Approves, rejects and reopens the answers to a form that handles requests, such as expense claims.

A decision names the `version` of the answer that the editor has seen. It is stored by `Forms.change`, like
each edit of the answer. So either the edit finds the lock, or the decision finds another version.
"""

from __future__ import annotations

from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Number, tr
from penncloud.services.base.fields import clean_text
from penncloud.services.base.rights import Edit, Read
from penncloud.services.common import Common
from penncloud.services.forms.answers import AnswerChanged, Answers, NoSuchAnswer
from penncloud.services.forms.forms import Access, Change, Forms
from penncloud.services.forms.questions import BadForm
from penncloud.services.forms.rows import ANSWERS, ID_CHARS, UNDECIDED, Answer, Decision, Verdict
from penncloud.services.identity.accounts import find_identity

MAX_COMMENT_CHARS: Final = 2000
_SEARCHED_PAGES: Final = 40


@frozen
class Decisions:
    """Every method raises Unavailable."""

    _common: Common
    _forms: Forms
    _answers: Answers

    async def decide(
        self, access: Access[Edit], answer_id: str, version: int, verdict: Verdict, comment: str
    ) -> Answer:
        """Store a decision, and have the answer's author notified. A repeated call has no effect.

        Raises AnswerChanged, BadForm, NoSuchAnswer, NoSuchForm.
        """
        comment = clean_text(comment)
        if len(comment) > MAX_COMMENT_CHARS:
            limit = Number(MAX_COMMENT_CHARS)
            raise BadForm(tr("The comment is longer than {limit} characters.", limit=limit))
        await self._answers.get(access, answer_id)
        decider = await find_identity(self._common.table, access.user or access.form.owner)
        decision = Decision(verdict, comment, decider, int(self._common.environment.now()), version)

        async def apply(change: Change) -> Answer:
            stored, totals = await change.row.read(ANSWERS[answer_id]), change.totals
            if (old := stored.value) is None:
                raise NoSuchAnswer
            if old.decision and replace(old.decision, decided_s=decision.decided_s) == decision:
                return old
            if old.version != version:
                raise AnswerChanged(
                    tr("This response has changed since you opened it. Check it, and decide again.")
                )
            if not (change.form.design.needs_approval or old.is_locked):
                raise BadForm(tr("The responses to this form need no approval."))
            if verdict == "reopened" and not old.is_locked:
                raise BadForm(tr("Only an approved or rejected response can be reopened."))
            answer = replace(old, decision=decision, version=totals.changes)
            written = stored.column.put(answer)
            listed = UNDECIDED[answer.position]
            change.operations += [written, listed.delete() if answer.is_locked else listed.mark()]
            totals.size_bytes += len(written.value) - stored.size
            totals.decided += answer.is_locked - old.is_locked
            totals.tell_author(answer_id, has_moved_up=False)
            return answer

        return await self._forms.change(access.form.id, apply)

    async def pending(
        self, access: Access[Read], last: str, limit: int
    ) -> tuple[list[Answer], str]:
        """Return the answers that await a decision, like `Answers.page`. Raises NotAllowed.

        The page can have fewer than `limit` although more follow.
        """
        totals, row = access.totals, self._forms.row(access.form.id)
        if access.is_insider and totals.decided > limit:
            positions = await row.keys(UNDECIDED)
            if len(positions) == totals.answers - totals.decided:
                later = [each for each in positions if each > last]
                answers = await row.get_many([ANSWERS[each[-ID_CHARS:]] for each in later[:limit]])
                found = [each for each in answers if each and not each.is_locked]
                return found, later[limit - 1] if len(later) > limit else ""
        return await self._search_pending(access, last, limit)

    async def _search_pending(
        self, access: Access[Read], last: str, limit: int
    ) -> tuple[list[Answer], str]:
        """Like `pending`, without `UNDECIDED`, which lacks the answers from before the need for approval."""
        found: list[Answer] = []
        for _ in range(_SEARCHED_PAGES):
            answers, last = await self._answers.page(access, last, limit)
            found += (each for each in answers if not each.is_locked)
            if len(found) > limit:
                return found[:limit], found[limit - 1].position
            if not last:
                break
        return found, last
