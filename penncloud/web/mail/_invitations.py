"""Handles calendar attachments in mail: answering invitations and proposed times, and applying updates."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.scheduling.mailed import MailedEvents, Review
from penncloud.services.calendars.scheduling.participants import Answer
from penncloud.services.calendars.view import NoSuchObject, ObjectChanged
from penncloud.services.cloud import Cloud
from penncloud.services.collections.collections import BadObject
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.mailbox.folders import DRAFTS, JUNK, SENT
from penncloud.services.mail.message.invitation import calendar_text
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.mail._messages import MessagePages, ParsedMessage
from penncloud.web.mail._places import MailboxRouter, place_of

_ERRORS: Final = dict.fromkeys(
    (BadObject, NoSuchObject, NotAllowed, ObjectChanged, QuotaExceeded), 409
)
_ANSWERS: Final[dict[str, Answer]] = {"yes": "ACCEPTED", "maybe": "TENTATIVE", "no": "DECLINED"}


async def review_event(cloud: Cloud, request: WebRequest, parsed: ParsedMessage) -> Review | None:
    """Compare the invitation or other iCalendar data in a mail with the user's calendars.

    Return None if the mail has no such data, or calendars are switched off.
    """
    if not cloud.parts.is_on("calendars") or not (text := _calendar_part(parsed)):
        return None
    return await _events(cloud).review(
        request.login.name, text, _sender(parsed), time_zone(request)
    )


class InvitationPages(MessagePages):
    def mount(self, places: MailboxRouter) -> None:
        path = "/<folder_id>/<int:uid>/event"
        places.route(path, methods=["POST"], errors=_ERRORS, is_for_readers=True)(self.confirm)

    async def confirm(self, request: WebRequest, folder_id: str, uid: int) -> bytes:
        """Apply the invitation or event update in a mail to the user's own calendar.

        The form can have an `answer` to an invitation, or a `decision` about a proposed time.
        """
        place, answer = place_of(request), _ANSWERS.get(request.form().text("answer", ""))
        parsed = await self._messages.open(self._mailbox(request), folder_id, uid)
        if not (text := _calendar_part(parsed)):
            raise WebError(400, tr("This message has no event for your calendar."))
        events, user = _events(self._cloud), request.login.name
        if proposal := request.form().text("proposal", ""):
            if (decision := request.form().text("decision")) not in ("accept", "decline"):
                raise WebError(400, tr("Accept or decline the proposed time."))
            await events.decide(user, text, _sender(parsed), proposal, accepts=decision == "accept")
        else:
            recipient = parsed.message.entry.delivered_to
            await events.confirm(user, text, _sender(parsed), answer, recipient=recipient)
        return see_other(request, f"{place.url}/{folder_id}/{uid}")


def _events(cloud: Cloud) -> MailedEvents:
    return MailedEvents(cloud.environment, cloud.calendars, cloud.scheduling)


def _calendar_part(parsed: ParsedMessage) -> str:
    return "" if parsed.message.folder in (DRAFTS, JUNK, SENT) else calendar_text(parsed.contents)


def _sender(parsed: ParsedMessage) -> str:
    return next((each.address for each in parsed.addresses["from"]), "")
