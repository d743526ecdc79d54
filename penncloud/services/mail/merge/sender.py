"""The job that sends a user's mail merges, one row after the other, and deletes old ones.

1. Claim the next row in the merge's state. That fails if the user has stopped the merge.
2. Send the row's message, with a token that follows from the merge and the row, and sends only once.
3. Store the row's result and the next position, in one mutation.

The outbox remembers a token for two days. A claim that is older than one day is not sent again, and its
result is "unknown".
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Listed, Number, message_of, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.idempotency import day_of
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_account, find_unrevoked, revocation_id
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.merge.merges import Merges
from penncloud.services.mail.merge.records import MERGES, ROWS, Merge, MergeRow, NoSuchMerge, Result
from penncloud.services.mail.sending.delayed import DISABLED, REVOKED, changed_hands
from penncloud.services.mail.sending.outbox import TooLarge
from penncloud.services.mail.sending.sending import REFUSALS, ForeignSender
from penncloud.services.mail.sending_limits import SendingLimits, TooManyToday
from penncloud.store.table import Conflict

_DAY_S: Final = 86_400.0
KEPT_DAYS: Final = 30
_CLAIM_S: Final = _DAY_S
_INCOMPLETE_S: Final = 3600.0
_ROWS_PER_RUN: Final = 100
# A merge leaves one in so many of the day's recipients for the user's other mail.
_RESERVE_DIVISOR: Final = 10
_UNCONFIRMED: Final = tr(
    "sending was interrupted for more than a day; look for the message in Sent"
)


@frozen
class MergeSender:
    _common: Common
    _mail: MailFeature
    _merges: Merges

    async def run(self, user: str) -> float | None:
        merges = sorted(await self._merges.row(user).values(MERGES), key=lambda x: x.changed_s)
        times = []
        for each in merges:
            with suppress(NoSuchMerge):  # The user has just deleted it.
                times.append(await self._continue(user, each))
        return min(filter(None, times), default=None)

    async def _continue(self, user: str, merge: Merge) -> float | None:
        """Do some of a merge's work. Return when there is more."""
        now = self._common.environment.now
        for _ in range(_ROWS_PER_RUN):
            if merge.state != "sending":
                return await self._rest(user, merge)
            if merge.waits_until_s > now():
                return merge.waits_until_s
            with suppress(Conflict):
                await self._step(user, merge)
            merge = await self._merges.get(user, merge.id)
        return now()

    async def _rest(self, user: str, merge: Merge) -> float | None:
        """Record a message that has left while its merge was stopped, and delete an expired merge."""
        if merge.claimed_s is not None and await self._was_sent(user, merge):
            await self._record(user, merge, "sent")
        kept_s = _INCOMPLETE_S if merge.state == "incomplete" else KEPT_DAYS * _DAY_S
        timeline = await self._common.jobs.retention.timeline()
        if (ends := timeline.end(merge.changed_s, kept_s)) > timeline.now:
            return ends
        await self._merges.erase(user, merge.id)
        return None

    async def _step(self, user: str, merge: Merge) -> None:
        """Handle the row at the merge's position. Raises Conflict if the merge has changed."""
        now = self._common.environment.now()
        if merge.position == merge.row_count:
            await self._finish(user, merge)
            return
        row = await self._merges.one_row(user, merge, merge.position)
        if not merge.wants(row):
            await self._replace(user, merge, replace(merge, position=merge.position + 1))
        elif merge.claimed_s is not None and await self._was_sent(user, merge):
            await self._record(user, merge, "sent")
        elif merge.claimed_s is not None and merge.claimed_s < now - _CLAIM_S:
            await self._record(user, merge, "unknown", _UNCONFIRMED)
        elif reason := await self._lost_right(user, merge):
            await self._stop(user, merge, reason)
        elif await self._common.references.ended([row.address], row.bindings, merge.created_s):
            await self._record(user, merge, "failed", changed_hands(row.address))
        else:
            await self._send(user, merge, row)

    async def _send(self, user: str, merge: Merge, row: MergeRow) -> None:
        now, limit = self._common.environment.now(), self._mail.outbox.max_recipients_per_day
        try:
            limits = SendingLimits(self._mail.mailbox(user))
            await limits.check_recipients(1 + limit // _RESERVE_DIVISOR, limit)
            claimed = replace(merge, claimed_s=merge.claimed_s or now, waits_until_s=0.0)
            await self._replace(user, merge, claimed)
            merge = claimed
            await self._merges.messages.send(user, _token(merge), merge, row, row.address)
        except TooManyToday:
            tomorrow_s = (day_of(now) + 1) * _DAY_S
            await self._replace(
                user, merge, replace(merge, claimed_s=None, waits_until_s=tomorrow_s)
            )
        except (ForeignSender, QuotaExceeded, TooLarge) as error:  # All other rows would fail too.
            await self._stop(user, merge, message_of(error))
        except REFUSALS as error:
            await self._record(user, merge, "failed", message_of(error))
        else:
            await self._record(user, merge, "sent")

    async def _was_sent(self, user: str, merge: Merge) -> bool:
        return await self._mail.outbox.was_sent(user, _token(merge))

    async def _lost_right(self, user: str, merge: Merge) -> str:
        """Return why the user may no longer send a merge, or "". `Sending` checks the sender's address."""
        table = self._common.table
        account = await find_unrevoked(table, user)
        if account is None or await revocation_id(table, user) != merge.revocation:
            return REVOKED
        return DISABLED if account.is_suspended(self._common.environment.now()) else ""

    async def _replace(self, user: str, old: Merge, new: Merge) -> None:
        """Raises Conflict if the stored state is no longer `old`."""
        slot = await self._merges.row(user).read(MERGES[old.id])
        if slot.value != old:
            raise Conflict(0, None)
        await self._merges.row(user).mutate(slot.replace(new))

    @retry_on_conflict
    async def _record(self, user: str, seen: Merge, result: Result, reason: str = "") -> None:
        """Store the result of the row at the position of `seen`, even if the merge has been stopped since."""
        cells = self._merges.row(user)
        slot, row = await cells.read_many((MERGES[seen.id], ROWS[seen.id, seen.position]))
        merge = slot.value
        if merge is None or row.value is None or merge.position != seen.position:
            return
        done = replace(row.value, result=result, reason=reason)
        merge = replace(
            merge,
            position=merge.position + 1,
            claimed_s=None,
            sent=merge.sent + (result == "sent"),
            failed=merge.failed + (result != "sent"),
        )
        await cells.mutate([*slot.replace(merge), *row.replace(done)])

    async def _stop(self, user: str, merge: Merge, reason: str) -> None:
        """Stop a merge whose next row has not been sent."""
        text = tr("Your mail merge has stopped: {reason}.", reason=reason)
        await self._tell(user, merge, text)
        stopped = self._merges.in_state(merge, "stopped", reason)
        await self._replace(user, merge, replace(stopped, claimed_s=None))

    async def _finish(self, user: str, merge: Merge) -> None:
        if merge.failed:
            text = tr(
                "Your mail merge has finished. Sent: {sent}. Failed: {failed}.",
                sent=Number(merge.sent),
                failed=Number(merge.failed),
            )
            await self._tell(user, merge, text)
        await self._replace(user, merge, self._merges.in_state(merge, "done"))

    async def _tell(self, user: str, merge: Merge, text: str) -> None:
        account = await find_account(self._common.table, user)
        if account is None or account.disabled:
            return
        url = f"{self._common.http.lb_url.rstrip('/')}/mail/merges/{merge.id}"
        await self._mail.notices.send(
            self._common.renamed.address(user),
            tr("Not sent to all rows: {subject}", subject=merge.subject),
            Listed.of((text, url), "\n\n"),
            f"{_token(merge)} notice {merge.changed_s}",
            cause=MailCause((user,)),
        )


def _token(merge: Merge) -> str:
    return f"merge {merge.id} {merge.position}"
