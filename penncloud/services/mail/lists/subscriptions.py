"""Subscribing to and unsubscribing from a mailing list without a login.

No response reveals whether an address is subscribed.
"""

from __future__ import annotations

import hmac
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, tr
from penncloud.platform.i18n.locales import NEUTRAL, reader_locale
from penncloud.services.base.idempotency import day_of
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.common import Common
from penncloud.services.cooperation import NoticeSender
from penncloud.services.formats import base64url
from penncloud.services.formats.addresses import BadAddress, comparable
from penncloud.services.mail.lists.member_files import checked_address
from penncloud.services.mail.lists.roster import Roster, TooManySubscribers
from penncloud.services.mail.lists.rows import (
    LOCALES,
    REQUESTS,
    MailingList,
    NoSuchList,
    Request,
    find_list,
)
from penncloud.services.mail.message.typed_addresses import read_typed

CONFIRMATION_S: Final = 3 * 86_400
_IF_NOT_ASKED: Final = tr("If you did not request this, ignore this email. Nothing will change.")


class BadLink(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("this link is incomplete or has expired"))


class Subscriptions:
    def __init__(self, common: Common) -> None:
        self._common = common
        self._tokens = SignedTokens(common.table, common.environment)

    def roster(self, mailing_list: MailingList) -> Roster:
        return Roster(mailing_list, self._tokens)

    async def open(self, name: str) -> MailingList:
        """Return the mailing list with this name. Raises NoSuchList."""
        found = await find_list(self._common, name)
        if found is None or not found.group.is_list:
            raise NoSuchList
        return found

    async def request(
        self, mailing_list: MailingList, request: Request, typed: str, client_address: str
    ) -> None:
        """Queue a mail with a subscribe or unsubscribe link. Raises BadAddress, TooManyAttempts."""
        entries = read_typed(typed).entries
        if len(entries) != 1:
            raise BadAddress(tr("enter one email address, such as kim@example.org"))
        address = checked_address(entries[0].address)
        purpose = "unsubscribe" if request in ("unsubscribe", "goodbye") else "subscribe"
        await self._common.stranger_mail.admit(purpose, mailing_list.name, address, client_address)
        locale = reader_locale.get()
        column = LOCALES[address]
        language = column.delete() if locale == NEUTRAL else column.put(locale)
        await mailing_list.add_work([REQUESTS[address].put(request), language])

    async def confirm(self, mailing_list: MailingList, address: str, client_address: str) -> None:
        """Subscribe an address whose owner has confirmed the request. Raises TooManySubscribers."""
        roster = self.roster(mailing_list)
        is_new = await roster.find(address) is None
        await roster.subscribe(address)
        if is_new:  # A link works many times, but stands for one mail.
            mails = self._common.stranger_mail
            await mails.refund("subscribe", mailing_list.name, address, client_address)

    async def leave(self, mailing_list: MailingList, address: str) -> bool:
        """Unsubscribe an address whose owner has asked by mail, and send a confirmation.

        Return False if it was not subscribed.
        """
        roster = self.roster(mailing_list)
        found = await roster.find(address)
        if found is None or found.state == "left":
            return False
        await roster.unsubscribe(address)
        await mailing_list.add_work([REQUESTS[address].put("goodbye")])
        return True

    async def take_reply(
        self, mailing_list: MailingList, author: str, code: str, client_address: str
    ) -> bool:
        """Subscribe the author of a confirming reply. Return whether that worked. Raises BadAddress."""
        roster = self.roster(mailing_list)
        address = checked_address(author)
        now = self._common.environment.now()
        days = range(day_of(now - CONFIRMATION_S), day_of(now) + 1)
        codes = [await roster.joining_code(address, day) for day in days]
        is_valid = code.isascii() and any(hmac.compare_digest(code, each) for each in codes)
        if not (is_valid and await self._may_subscribe(mailing_list, address)):
            return False
        found = await roster.find(address)
        if found is None or found.state != "active":
            try:
                await self.confirm(mailing_list, address, client_address)
            except TooManySubscribers:  # The page behind the link tells the reason.
                return False
            await mailing_list.add_work([REQUESTS[address].put("welcome")])
        return True

    async def answer(
        self, mailing_list: MailingList, request: str, address: str, token: str
    ) -> None:
        """Mail the link or confirmation for a request to join or leave, if the address is eligible.

        Calls with the same `token` send only one mail.
        """
        if request == "goodbye":
            await self._say_goodbye(mailing_list, address, token)
        elif request in ("subscribe", "subscribe_by_reply"):
            may_reply = request == "subscribe_by_reply"
            await self._send_joining_link(mailing_list, address, token, may_reply=may_reply)
        else:
            is_welcome = request == "welcome"
            await self._send_leaving_link(mailing_list, address, token, is_welcome=is_welcome)

    async def _send_joining_link(
        self, mailing_list: MailingList, address: str, token: str, *, may_reply: bool
    ) -> None:
        if not await self._may_subscribe(mailing_list, address):
            return
        name = mailing_list.address()
        value = base64url.encode(f"{mailing_list.group.identity} {address}".encode())
        code = await self._tokens.create("subscribe", value, CONFIRMATION_S)
        if may_reply:
            today = day_of(self._common.environment.now())
            tag = await self.roster(mailing_list).joining_code(address, today)
            reply_to = comparable(mailing_list.address(f"subscribe-{tag}"))
            advice = tr(
                "To receive posts from {list}, reply to this email or open this link within three days:",
                list=name,
            )
        else:
            reply_to = ""
            advice = tr(
                "To receive posts from {list}, open this link within three days:", list=name
            )
        subject = tr("Confirm your subscription to {list}", list=name)
        text = Listed.of([advice, f"{mailing_list.url}/subscribe/{code}", _IF_NOT_ASKED], "\n\n")
        await self._send(mailing_list, address, subject, text, token, reply_to=reply_to)

    async def _send_leaving_link(
        self, mailing_list: MailingList, address: str, token: str, *, is_welcome: bool
    ) -> None:
        roster = self.roster(mailing_list)
        subscriber = await roster.find(address)
        if subscriber is None or subscriber.state == "left":
            return
        name = mailing_list.address()
        paragraphs = [
            tr("To stop receiving posts from {list}, open this link:", list=name),
            f"{mailing_list.url}/unsubscribe/{await roster.leaving_code(address)}",
        ]
        if is_welcome:
            subject = tr("You are subscribed to {list}", list=name)
        else:
            subject = tr("Unsubscribe from {list}", list=name)
            paragraphs.append(_IF_NOT_ASKED)
        await self._send(mailing_list, address, subject, Listed.of(paragraphs, "\n\n"), token)

    async def _say_goodbye(self, mailing_list: MailingList, address: str, token: str) -> None:
        found = await self.roster(mailing_list).find(address)
        name = mailing_list.address()
        if found is None:
            subject = tr("This address is not subscribed to {list}", list=name)
            text = tr(
                "If you receive its posts, they go to another address of yours. Write from "
                "that address, or reply to this email to reach the managers of the list."
            )
        elif found.state == "left":
            subject = tr("You have left {list}", list=name)
            text = tr(
                "You will no longer receive posts from {list}. Reply to contact its managers.",
                list=name,
            )
        else:
            return
        await self._send(mailing_list, address, subject, text, token)

    async def _send(
        self,
        mailing_list: MailingList,
        address: str,
        subject: str,
        text: str,
        token: str,
        *,
        reply_to: str = "",
    ) -> None:
        """Send a notice on behalf of a list. Its managers are notified if the delivery fails."""
        cause = MailCause(
            tuple(await mailing_list.moderators()),
            f"/account/groups/{mailing_list.name}/list",
            locale=await mailing_list.row.get(LOCALES[address]),
            is_recurring=True,
        )
        reply_to = reply_to or mailing_list.address("owner")
        await self._common.offered(NoticeSender).send(
            address, subject, text, token, cause=cause, reply_to=reply_to
        )

    async def subscribing(self, name: str, code: str) -> tuple[MailingList, str]:
        """Return the list and address of a subscribe link, changing nothing. Raises BadLink, NoSuchList."""
        mailing_list = await self.open(name)
        value = await self._tokens.read("subscribe", code) or ""
        identity, _, address = base64url.decode(value).decode().partition(" ")
        is_for_list = identity == mailing_list.group.identity
        if not (is_for_list and await self._may_subscribe(mailing_list, address)):
            raise BadLink
        return mailing_list, address

    async def unsubscribing(self, name: str, code: str) -> tuple[MailingList, str]:
        """Return the list and address of an unsubscribe link, and change nothing. Raises BadLink.

        This also works while the list is switched off.
        """
        found = await find_list(self._common, name)
        if found is None or (address := await self.roster(found).find_leaving(code)) is None:
            raise BadLink
        return found, address

    async def can_get_posts(self, mailing_list: MailingList, address: str) -> bool:
        """Return whether an address can receive posts: it is external, or belongs to a user.

        Other local addresses cannot, so our lists cannot form a loop.
        """
        user = self.roster(mailing_list).user_of(address)
        return not user or await self._common.accounts.exists(user)

    async def _may_subscribe(self, mailing_list: MailingList, address: str) -> bool:
        """Return whether an address may subscribe itself to a list.

        Whoever has left a closed list, or was suspended, can return until a manager removes them.
        """
        return await self.can_get_posts(mailing_list, address) and bool(
            (await mailing_list.settings()).public or await self.roster(mailing_list).find(address)
        )
