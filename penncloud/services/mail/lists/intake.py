"""Receives the mail for a mailing list: posts, subscribe and unsubscribe requests, and bounces.

A post is stored for the job, or held for the managers. Its sender may be forged, so a refusal is a reply in
SMTP, and never a mail. Only a proven author is told later that a post was not sent.

Anybody can write any address into From. `Origin.author` is the author as far as a login or the checks of the
sender prove it. An unproven request only causes a mail that asks for confirmation.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from functools import partial
from typing import Final

from attrs import frozen
from msgspec.structs import replace
from twisted.logger import Logger

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.throttle import Limit, TooManyAttempts
from penncloud.services.common import Common
from penncloud.services.formats.addresses import Address, BadAddress, comparable
from penncloud.services.identity.stranger_mail import MailedLately
from penncloud.services.mail.addresses.destinations import Author, ListAddress, MembersOnly
from penncloud.services.mail.delivery.forwarding import MAX_HOPS, ListFull, ListReceiver, Origin
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.lists.leaving_posts import asks_to_leave
from penncloud.services.mail.lists.rewriting import has_passed
from penncloud.services.mail.lists.rows import (
    GUARD,
    POSTS,
    HoldReason,
    MailingList,
    Post,
    Posters,
    Request,
    find_list,
)
from penncloud.services.mail.lists.subscriptions import Subscriptions
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.message.automatic import is_automatic, is_automatic_reply
from penncloud.services.mail.message.summary import HEAD_BYTES
from penncloud.services.mail.queue.items import Item, Recipient
from penncloud.services.mail.settings.mail_settings import read_settings
from penncloud.services.mail.storage.bodies import TOMBSTONES, MessageExpired
from penncloud.services.mail.trace.recorder import Traced

# For the held posts, and again for those being sent. So strangers cannot keep subscribers from posting.
MAX_POSTS: Final = 100
MAX_BYTES: Final = 200_000_000
# These end a loop with a program that does not mark its replies.
PER_AUTHOR: Final = Limit("list-author", 20, 3600.0)
PER_LIST: Final = Limit("list-posts", 300, 86_400.0)
_STATUS: Final = re.compile(rb"(?im)^status:[ \t]*+([45]\.\d{1,3}\.\d{1,3})")

_HOLD_REASONS: Final = {
    "not_allowed": "the author may not post",
    "unproven": "the sender is not verified",
    "not_addressed": "the list is not in To or Cc",
    "automatic": "a program has sent it",
    "junk": "it looks like junk",
    "too_many": "too many posts",
}

_log = Logger()


@frozen
class Intake(ListReceiver):
    _common: Common
    _delivery: LocalDelivery
    _subscriptions: Subscriptions

    async def check_user(self, target: ListAddress, user: str) -> None:
        if not target.command:
            mailing_list = MailingList(self._common, target.group)
            author = Author(user)
            await self._check_author(mailing_list, author)
            settings = await mailing_list.settings()
            is_held = not await self._may_post(mailing_list, settings.posters, author)
            await self._check_room(mailing_list, target, 0, is_held=is_held)

    async def check(
        self, target: ListAddress, to: Address, entry: NewEntry, origin: Origin
    ) -> None:
        mailing_list = MailingList(self._common, target.group)
        if target.command or _is_loop_or_auto_reply(mailing_list, entry):
            return
        if await mailing_list.taken.find(_duplicate_key(entry, origin)):
            return
        if _is_request_to_leave(entry):
            return
        await self._check_author(mailing_list, origin.author)
        reason = await self._why_held(mailing_list, to, entry, origin)
        await self._check_room(mailing_list, target, entry.summary.size, is_held=bool(reason))

    async def take(
        self, target: ListAddress, to: Address, entry: NewEntry, origin: Origin, held: str
    ) -> bool:
        mailing_list = MailingList(self._common, target.group)
        record = partial(self._delivery.trace.record, message=Traced.of(entry), recipient=str(to))
        if target.command:
            record("accepted", detail=f"Request to a list: {target.command.partition('-')[0]}")
        if target.command.startswith("bounce"):
            await self._take_bounce(mailing_list, target.command, entry)
        elif target.command:
            await self._handle_request(mailing_list, target.command, to, entry, origin)
        elif _is_loop_or_auto_reply(mailing_list, entry):
            _log.info(
                "{id}: {list} drops a loop or automatic reply", id=entry.id, list=mailing_list.name
            )
            record("discarded", detail="A loop or an automatic reply to a list")
        elif _is_request_to_leave(entry):
            record("accepted", detail="Request to a list: unsubscribe")
            await self._handle_request(mailing_list, "unsubscribe", to, entry, origin)
        else:
            reason = await self._why_held(mailing_list, to, entry, origin)
            if reason is None and not await self._count_post(mailing_list, entry, origin):
                reason = "too_many"
            is_new = await self._store(mailing_list, target, entry, origin, reason, held=held)
            if not is_new:
                record("duplicate")
            elif reason:
                record(
                    "held", detail=f"For the list's managers: {_HOLD_REASONS.get(reason, reason)}"
                )
            else:
                record("accepted", detail="Post to a list")
            return True
        return False

    async def take_failure(self, item: Item, failed: Sequence[Recipient]) -> None:
        name, _, tag = item.sender.rpartition("@")[0].partition("+")
        if not item.is_deleted and (mailing_list := await find_list(self._common, name)):
            for each in failed:
                # If no server has ever replied, the fault may be in our own network.
                if each.status.startswith("5") or each.reply[:3].isdecimal():
                    await self._subscriptions.roster(mailing_list).count_bounce(tag, each.status)

    async def _take_bounce(self, mailing_list: MailingList, tag: str, entry: NewEntry) -> None:
        if entry.summary.report and entry.summary.report.failed:
            status = _STATUS.search(await self._delivery.bodies.read_all(entry.id, HEAD_BYTES))
            roster = self._subscriptions.roster(mailing_list)
            await roster.count_bounce(tag, status[1].decode() if status else "")

    async def _handle_request(
        self, mailing_list: MailingList, command: str, to: Address, entry: NewEntry, origin: Origin
    ) -> None:
        """Handle the command `subscribe` or `unsubscribe`, which can end in `-CODE`."""
        roster = self._subscriptions.roster(mailing_list)
        action, _, code = command.partition("-")
        # The code from List-Unsubscribe is proof enough, also if a program sends it.
        if code and (address := await roster.find_leaving(code)):
            await self._subscriptions.leave(mailing_list, address)
            return
        if _is_from_program(entry) or _fails_sender_check(entry):
            return
        try:
            if action == "unsubscribe":
                await self._unsubscribe(mailing_list, to, entry, origin)
            else:
                await self._subscribe(mailing_list, code, to, entry, origin)
        except BadAddress, MailedLately:
            pass  # The links in the earlier mails are still valid.
        except TooManyAttempts as error:  # The sender's server tries again later.
            raise ListFull(f"{mailing_list.address()} has had too many requests") from error

    async def _unsubscribe(
        self, mailing_list: MailingList, to: Address, entry: NewEntry, origin: Origin
    ) -> None:
        subscriptions = self._subscriptions
        if not self._is_proven_request(to, entry, origin):
            await subscriptions.request(
                mailing_list, "unsubscribe", _from_address(entry), origin.client
            )
            return
        address = self._address_of(origin.author)
        was_subscribed = await subscriptions.leave(mailing_list, address)
        if not was_subscribed:  # The author may get the posts at another address, and has to know.
            await subscriptions.request(mailing_list, "goodbye", address, origin.client)

    async def _subscribe(
        self, mailing_list: MailingList, code: str, to: Address, entry: NewEntry, origin: Origin
    ) -> None:
        address = _from_address(entry)
        if code and await self._subscriptions.take_reply(
            mailing_list, address, code, origin.client
        ):
            return
        # After a forged request, an unmarked automatic reply would subscribe the victim.
        is_proven = self._is_proven_request(to, entry, origin)
        request: Request = "subscribe_by_reply" if is_proven else "subscribe"
        await self._subscriptions.request(mailing_list, request, address, origin.client)

    def _is_proven_request(self, to: Address, entry: NewEntry, origin: Origin) -> bool:
        if not self._address_of(origin.author):
            return False
        if origin.is_submitted:
            return True
        # Any signed mail of the author can be sent here again, so its header has to name this address.
        return not origin.may_be_altered and _is_addressed(entry, ("to",), str(to))

    async def _why_held(
        self, mailing_list: MailingList, to: Address, entry: NewEntry, origin: Origin
    ) -> HoldReason | None:
        posters = (await mailing_list.settings()).posters
        author = origin.author
        if _is_from_manager(mailing_list, origin):
            return None
        if not origin.is_submitted and _is_from_program(entry):
            return "automatic"
        if _fails_sender_check(entry) or (author == Author() and posters != "anybody"):
            return "unproven"
        if not await self._may_post(mailing_list, posters, author):
            return "not_allowed"
        # Whoever has a signed mail can send it again, to any address.
        if posters == "managers" or (origin.may_be_altered and posters != "anybody"):
            return "unproven"
        if not (
            origin.is_submitted
            or _is_addressed(entry, ("to", "cc"), str(to), mailing_list.address())
        ):
            return "not_addressed"
        settings = await read_settings(self._delivery.mailbox(mailing_list.name))
        if await self._delivery.judge.why_junk(mailing_list.name, settings, entry):
            return "junk"
        try:
            for each in self._rate_limits(mailing_list, entry):
                await self._common.throttle.check(*each)
        except TooManyAttempts:
            return "too_many"
        return None

    async def _count_post(self, mailing_list: MailingList, entry: NewEntry, origin: Origin) -> bool:
        """Count a new post, or return False if simultaneous ones have used up a rate limit."""
        if await mailing_list.taken.find(_duplicate_key(entry, origin)):
            return True
        throttle = self._common.throttle
        count = throttle.add if _is_from_manager(mailing_list, origin) else throttle.take
        try:
            for each in self._rate_limits(mailing_list, entry):
                await count(*each)
        except TooManyAttempts:
            return False
        return True

    def _rate_limits(self, mailing_list: MailingList, entry: NewEntry) -> list[tuple[Limit, str]]:
        author = comparable(entry.author or _from_address(entry))
        return [(PER_AUTHOR, f"{mailing_list.name} {author}"), (PER_LIST, mailing_list.name)]

    def _verified_author(self, entry: NewEntry, origin: Origin, reason: HoldReason | None) -> str:
        """Return the proven address of a person at another server who has written a post, or ""."""
        if origin.is_submitted or reason == "junk" or _is_from_program(entry):
            return ""
        return self._address_of(origin.author)

    def _address_of(self, author: Author) -> str:
        return f"{author.user}@{self._delivery.domain}" if author.user else author.address

    async def _may_post(self, mailing_list: MailingList, posters: Posters, author: Author) -> bool:
        if posters == "managers":
            return author.user in mailing_list.group.managers
        if posters == "anybody" or author.is_member(mailing_list.group):
            return True
        if posters == "members" or not (address := self._address_of(author)):
            return False
        subscriber = await self._subscriptions.roster(mailing_list).find(address)
        return subscriber is not None and subscriber.state != "left"

    async def _check_author(self, mailing_list: MailingList, author: Author) -> None:
        if mailing_list.group.members_only and not await self._may_post(
            mailing_list, "subscribers", author
        ):
            raise MembersOnly([mailing_list.address()])

    async def _check_room(
        self, mailing_list: MailingList, target: ListAddress, size_bytes: int, *, is_held: bool
    ) -> None:
        """Raise ListFull unless another post fits. Held posts and the others are counted separately."""
        posts = await mailing_list.row.values(POSTS)
        sizes = [each.size for each in posts if (each.stage == "held") == is_held]
        total_bytes = sum(sizes) + size_bytes
        quota = mailing_list.group.quota
        if (
            len(sizes) >= MAX_POSTS
            or (sizes and total_bytes > MAX_BYTES)
            or not await self._common.quotas.can_store(mailing_list.name, quota, total_bytes)
            or not await self._delivery.has_space(target.behind, size_bytes)
        ):
            raise ListFull(f"{mailing_list.address()} has no room for more posts")

    @retry_on_conflict
    async def _store(
        self,
        mailing_list: MailingList,
        target: ListAddress,
        entry: NewEntry,
        origin: Origin,
        reason: HoldReason | None,
        *,
        held: str,
    ) -> bool:
        """Store a post, and return whether it is new. `held` is the caller's reference to its body."""
        key = _duplicate_key(entry, origin)
        summary, bodies = entry.summary, self._delivery.bodies
        guard, tombstone = await mailing_list.row.read_many((GUARD, TOMBSTONES[entry.id]))
        try:
            if await mailing_list.taken.find(key):
                await self._release_unused(mailing_list, entry.id)
                return False
            if not origin.is_submitted:  # A user has already been told that it is sent.
                await self._check_author(mailing_list, origin.author)
                await self._check_room(mailing_list, target, summary.size, is_held=bool(reason))
        except ListFull, MembersOnly:
            await self._release_unused(mailing_list, entry.id)
            raise
        if tombstone or not await bodies.share(entry.id, held, mailing_list.reference):
            raise MessageExpired
        post = Post(
            id=entry.id,
            stage="held" if reason else "local",
            sender=summary.sender,
            subject=summary.subject,
            size=summary.size,
            time=self._common.environment.now(),
            reason=reason,
            own_author=self._address_of(origin.author) if origin.is_submitted else "",
            verified_author=self._verified_author(entry, origin, reason),
        )
        authors = post.own_author, post.verified_author
        post = replace(post, bindings=await self._common.references.bind(authors))
        # The guard fails if another post was stored since the checks above.
        conditions = [*guard.replace(True), tombstone.if_unchanged()]
        await mailing_list.add_work(
            [*conditions, *mailing_list.taken.put(key, True), POSTS[post.id].put(post)]
        )
        return True

    async def _release_unused(self, mailing_list: MailingList, message_id: str) -> None:
        """Release the list's reference to a message body if no stored post uses it, as after a conflict."""
        if not await mailing_list.row.read(POSTS[message_id]):
            await self._delivery.bodies.release(message_id, mailing_list.reference)


def _is_from_manager(mailing_list: MailingList, origin: Origin) -> bool:
    return origin.is_submitted and origin.author.user in mailing_list.group.managers


def _duplicate_key(entry: NewEntry, origin: Origin) -> str:
    """Return a key that is equal for all deliveries of a post, even if a recipient resends it."""
    summary, key = entry.summary, entry.token
    is_proven = origin.author != Author() and not origin.may_be_altered
    if is_proven and not origin.is_submitted and summary.sent and summary.message_id:
        key = ascii((_from_address(entry), summary.sent, summary.message_id, summary.subject))
    return hashlib.sha256(key.encode()).hexdigest()[:32]


def _from_address(entry: NewEntry) -> str:
    return next((x.address for x in entry.summary.headers.addresses("from", 4) if x.address), "")


def _is_addressed(entry: NewEntry, fields: Sequence[str], *addresses: str) -> bool:
    headers = entry.summary.headers
    named = {comparable(x.address) for name in fields for x in headers.addresses(name)}
    return not named.isdisjoint(map(comparable, addresses))


def _fails_sender_check(entry: NewEntry) -> bool:
    return bool(entry.evidence and entry.evidence.failed_check)


def _is_from_program(entry: NewEntry) -> bool:
    summary = entry.summary
    return not entry.return_path or summary.report is not None or is_automatic(summary.headers)


def _is_request_to_leave(entry: NewEntry) -> bool:
    """Return whether a post should be handled as a request to unsubscribe.

    A request that would be ignored stays a post, which is held for the managers.
    """
    return asks_to_leave(entry.summary) and not (
        _is_from_program(entry) or _fails_sender_check(entry)
    )


def _is_loop_or_auto_reply(mailing_list: MailingList, entry: NewEntry) -> bool:
    headers = entry.summary.headers
    return (
        has_passed(mailing_list, headers)
        or sum(name == "received" for name, _ in headers.fields) > MAX_HOPS
        or (is_automatic_reply(headers) and entry.summary.report is None)
    )
