"""The maintenance job that runs after a form changes. It notifies people of their answers and places.

*Places* are the capacity of a form or an option. An author gets a message when the answer is confirmed, or
moves up from the waiting list, see `totals`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import Listed, tr
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.notifications import (
    Kind,
    Notification,
    Settings,
    Source,
    SourceNotifications,
)
from penncloud.services.base.parts import PAUSE_WHILE_OFF_S
from penncloud.services.base.records import name_of
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.common import Common
from penncloud.services.cooperation import CalendarMailer, CannotPlan, NoticeSender
from penncloud.services.forms.answers import Answers, has_changed_hands
from penncloud.services.forms.dates import DatePolls
from penncloud.services.forms.forms import Change, Forms, NoSuchForm
from penncloud.services.forms.rows import ANSWERS, DELETED, FLOW, SHEET_FLOW, Answer, Form
from penncloud.services.forms.totals import Totals
from penncloud.services.identity.accounts import find_account, find_identity
from penncloud.services.identity.groups import find_group

_PLACE: Final = Kind("place", tr("Spots from waiting lists"))
NEW_ANSWER: Final = Kind("form_answer", tr("Responses to your forms"))
_DECISION: Final = Kind("form_decision", tr("Decisions about your responses"))
_MAX_TOLD_MEMBERS: Final = 20
_TOLD_PER_RUN: Final = 100
_LIMITED_PAUSE_S: Final = 3600.0


@frozen
class FormNotifications(Source):
    name = "forms"
    kinds = (NEW_ANSWER, _DECISION, _PLACE)

    _forms: Forms

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        shown = [
            each
            for each in stored
            if (access := await self._forms.find(user, each.key.split("/")[1]))
            and (access.is_insider or each.kind != NEW_ANSWER.name)
        ]
        return SourceNotifications(shown, len(shown))


@frozen
class FormMaintenance:
    _common: Common
    _forms: Forms
    _answers: Answers
    _dates: DatePolls

    async def clean(self, form_id: str) -> None:
        """Complete an interrupted deletion of a form, and delete its unused files."""
        forms = self._forms
        row = self._forms.row(form_id)
        if await row.get(DELETED):
            await forms.erase(form_id)
        # Without a grace period, so that replacing a file again and again fills no disk.
        await forms.blobs.collect_now(row)

    async def run(self, form_id: str) -> float | None:
        forms = self._forms
        row = self._forms.row(form_id)
        await self.clean(form_id)
        found = await forms.as_system(form_id)
        retry_at: float | None = None
        if found and await forms.is_abandoned(found):
            await forms.delete(found)
        elif found and not self._common.parts.is_on("forms"):
            await forms.count(found.form)
            retry_at = self._common.environment.now() + PAUSE_WHILE_OFF_S
        elif found:
            await forms.count(found.form)
            if (flow := await row.get(FLOW)) and flow.is_behind(found.totals):
                await self._common.jobs.schedule(SHEET_FLOW, form_id)
            with suppress(CannotPlan, NoSuchForm):
                await self._dates.complete(found.form)
            if not await self._send_messages(found.form, found.totals):
                retry_at = self._common.environment.now() + _LIMITED_PAUSE_S
        collect_at = await forms.blobs.next_collection(row)
        return min(filter(None, (retry_at, collect_at)), default=None)

    async def _send_messages(self, form: Form, totals: Totals) -> bool:
        """Send a form's pending notifications to the respondents and to those responsible for the form.

        Return False if a rate limit delayed a mail.
        The notes are removed last. Each message has a key, so a run after a crash doubles none.
        """
        told: dict[str, tuple[int, bool]] = {}
        is_delayed = False
        for answer_id, (number, has_moved_up) in totals.untold.items():
            if len(told) == _TOLD_PER_RUN:
                break
            answer = await self._forms.row(form.id).get(ANSWERS[answer_id])
            if answer is not None and not await self._may_tell(form, answer):
                is_delayed = True
                continue
            told[answer_id] = number, has_moved_up
            if answer is None:
                continue
            is_waiting = answer_id in totals.waiting
            subject = _subject(form, answer, is_waiting=is_waiting, has_moved_up=has_moved_up)
            key = f"forms/{form.id}/{answer_id}/{number}"
            if answer.address:
                await self._mail_author(form, answer, subject, key)
            else:
                await self._notify_author(form, answer, subject, key)
        if totals.unannounced:
            for user in await self._responsible(form):
                await self._announce(user, form, totals.unannounced)
        if told or totals.unannounced:
            with suppress(NoSuchForm):
                await self._forms.change(form.id, partial(_forget, told, totals.unannounced))
        return not is_delayed

    async def _may_tell(self, form: Form, answer: Answer) -> bool:
        """Return whether the rate limits allow mailing a respondent that their answer was admitted.

        They are checked only if they have refused the author's confirmation mail.
        """
        if answer.address and not answer.is_mailed:
            try:
                await self._common.stranger_mail.admit_awaited(form.id, answer.address)
            except TooManyAttempts:
                return False
        return True

    async def _responsible(self, form: Form) -> Sequence[str]:
        """Return the users to notify of new answers."""
        table = self._common.table
        group = await find_group(table, form.owner)
        if group is None:
            return [form.owner] if await find_account(table, form.owner) else []
        creator = name_of(form.creator)
        if creator in group.members and await find_identity(table, creator) == form.creator:
            return [creator]
        return group.managers or group.users[:_MAX_TOLD_MEMBERS]

    async def _announce(self, user: str, form: Form, number: int) -> None:
        """Tell a user of new answers, unless an earlier notification is still unread."""
        notifications = self._common.notifications
        prefix = announcement_prefix(form)
        news = await notifications.news(user, [FormNotifications(self._forms)])
        if not any(each.key.startswith(prefix) for each in news.notifications):
            title = tr("New responses to “{title}”", title=form.design.title)
            await notifications.add(
                user,
                Notification(
                    f"{prefix}{number}", NEW_ANSWER.name, title, "", f"/forms/{form.id}/results"
                ),
            )

    async def _mail_author(self, form: Form, answer: Answer, subject: str, key: str) -> None:
        common = self._common
        if await has_changed_hands(common, answer):
            return
        # One mail to a group would become many. The page does not tell which addresses exist.
        if not await common.offered(CalendarMailer).is_personal(answer.address, form.owner):
            return
        receipt = await self._answers.signed_receipt(form, answer.id)
        url = f"{common.http.lb_url.rstrip('/')}/forms/{form.address}?receipt={receipt}"
        owner = await common.people.get(form.owner)
        users = tuple(await self._responsible(form))
        writer = users[0] if users else ""
        cause = MailCause(users, f"/forms/{form.id}/results", writer, answer.locale)
        paragraphs = (
            subject,
            *([answer.decision.comment] if answer.decision and answer.decision.comment else []),
            tr("Responses go to {name}.", name=owner.label),
            tr("You can view your response here:")
            if answer.is_locked
            else tr("You can view, edit or withdraw your response here:"),
            url,
            tr("If you did not respond to this form, you can ignore this email."),
        )
        await common.offered(NoticeSender).send(
            answer.address,
            subject,
            Listed.of(paragraphs, "\n\n"),
            key.replace("/", "-"),
            cause=cause,
        )

    async def _notify_author(self, form: Form, answer: Answer, subject: str, key: str) -> None:
        account = await find_account(self._common.table, name_of(answer.author))
        if account is None or account.identity != answer.author:
            return
        url = f"/forms/{form.id}"
        if form.design.allows_several or answer.decision:
            url += f"?receipt={answer.id}"
        if answer.decision:
            notification = Notification(key, _DECISION.name, subject, answer.decision.comment, url)
        else:
            notification = Notification(key, _PLACE.name, subject, "", url)
        await self._common.notifications.add(account.name, notification)


def announcement_prefix(form: Form) -> str:
    """Return the start of the keys of notifications about new answers."""
    return f"forms/{form.id}/new/"


async def _forget(told: Mapping[str, tuple[int, bool]], announced: int, change: Change) -> None:
    """Remove sent notifications from a form's pending ones, unless they were queued again meanwhile."""
    if change.totals.unannounced == announced:
        change.totals.unannounced = 0
    change.totals.untold = {k: v for k, v in change.totals.untold.items() if told.get(k) != v}


def _subject(form: Form, answer: Answer, *, is_waiting: bool, has_moved_up: bool) -> str:
    title = form.design.title
    match answer.decision and answer.decision.verdict:
        case "approved":
            return tr("Your response to “{title}” was approved", title=title)
        case "rejected":
            return tr("Your response to “{title}” was rejected", title=title)
        case "reopened":
            return tr("Your response to “{title}” was reopened", title=title)
    if is_waiting:
        return tr("You are on the waiting list of “{title}”", title=title)
    if has_moved_up:
        return tr("You now have a spot in “{title}”", title=title)
    return tr("Your response to “{title}” has been saved", title=title)
