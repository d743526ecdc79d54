"""A mailing list's background job: sends its posts and confirmation links, and announces held posts.

A post goes to the archive and the users first, and then to the queue, with an item for each other
subscriber. `Post.after` is stored after each batch. Deliveries and items have ids that follow from the post
and the subscriber, so a batch that is repeated after a crash duplicates nothing.

At most `WINDOW` items of a list wait for their first attempt, so that the queue stays quick to scan.

A post is "held" (managers decide), "local" (users get it), "outside" (it is queued) or "done".
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing, suppress
from typing import Final
from zlib import crc32

from attrs import evolve
from msgspec.structs import replace

from penncloud.platform.i18n import speaking
from penncloud.services.base.idempotency import day_of
from penncloud.services.base.records import Record
from penncloud.services.formats.addresses import Address, BadAddress, parse_address
from penncloud.services.mail.addresses.destinations import Author, old_targets, owners_of
from penncloud.services.mail.delivery.forwarding import Origin
from penncloud.services.mail.delivery.local_delivery import LocalDelivery, RecipientsLeft
from penncloud.services.mail.lists.notifications import announce, clear_announcements
from penncloud.services.mail.lists.rewriting import copy_header, unsubscribe_fields
from penncloud.services.mail.lists.rows import (
    LOCALES,
    PACE,
    POSTS,
    REQUESTS,
    SUBSCRIBERS,
    WAITING_DAYS,
    MailingList,
    Pace,
    Post,
)
from penncloud.services.mail.lists.subscriptions import Subscriptions
from penncloud.services.mail.lists.unsent_posts import hand_to_moderators, tell_author
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import SEEN
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.compose import BadHeader
from penncloud.services.mail.message.headers import MAX_HEADER_BYTES, parse_headers
from penncloud.services.mail.message.summary import HEAD_BYTES, summarize
from penncloud.services.mail.queue.items import Item, Queue, Recipient, submission_id
from penncloud.services.mail.storage.bodies import (
    TOMBSTONES,
    MessageExpired,
    delete_old_tombstones,
)
from penncloud.services.mail.trace.steps import Event
from penncloud.store.table import Conflict, Unavailable

WINDOW: Final = 100
MAX_COPIES_PER_DAY: Final = 50_000
_BATCH: Final = 100
# The shortest and the longest wait for room in the window.
_MIN_PAUSE_S: Final = 0.5
_MAX_PAUSE_S: Final = 60.0
_SOON_S: Final = 2.0
_DAY_S: Final = 86_400.0

_Stored = Record[str, Post]


class Distribution:
    """One run of a mailing list's distribution job."""

    def __init__(
        self,
        mailing_list: MailingList,
        subscriptions: Subscriptions,
        delivery: LocalDelivery,
        queue: Queue,
    ) -> None:
        self._list = mailing_list
        self._row = mailing_list.row
        self._environment = mailing_list.common.environment
        self._subscriptions = subscriptions
        self._roster = subscriptions.roster(mailing_list)
        self._delivery = delivery
        self._bodies = delivery.bodies
        self._queue = queue

    async def run(self) -> float | None:
        """Advance the moderation or sending of each of the list's posts; return when to run again."""
        now = self._environment.now()
        times: list[float | None] = []
        failures: list[Exception] = []
        is_next = True  # Other servers get the posts in their order.
        posts = [each async for each in self._row.scan(POSTS)]
        for each in sorted(posts, key=lambda x: x.value.time):
            try:
                times.append(await self._step(each, is_next=is_next))
                if each.value.stage not in ("held", "done"):
                    is_next = False
            except Conflict:  # A manager has decided meanwhile.
                times.append(now)
            except Exception as error:  # noqa: BLE001 - raised after the other posts have had their turn
                failures.append(error)
                can_expire = each.value.stage != "done" and not isinstance(error, Unavailable)
                if can_expire and now > await self._expiry(each.value):
                    await self._give_up(each)
        if await self._answer_requests():
            times.append(now)
        soonest = min(filter(None, times), default=None)
        # A failed job backs off, so a failure is raised only when no other work is due.
        if soonest is not None and soonest <= now + _SOON_S:
            return soonest
        if failures:
            raise failures[0]
        await self._list.taken.delete_expired()
        await delete_old_tombstones(self._row, now)
        return soonest or await self._list.taken.next_expiry()

    async def _answer_requests(self) -> bool:
        """Answer a batch of requests to join or leave. Return whether there were any."""
        requests = list(await self._row.take(REQUESTS, _BATCH))
        for request in requests:
            token = f"list {self._list.name} {request.key} {request.version}"
            with suppress(BadAddress, BadHeader):
                await self._subscriptions.answer(self._list, request.value, request.key, token)
            with suppress(Conflict):  # A newer request of this address stays.
                await self._row.mutate([*request.replace(None), LOCALES[request.key].delete()])
        return bool(requests)

    async def _step(self, stored: _Stored, *, is_next: bool) -> float | None:
        """Do a post's next piece of work (notify, send a batch or delete), and return when to continue.

        is_next: no earlier post is being sent, so this one may go to other servers.
        """
        post = stored.value
        now = self._environment.now()
        if post.stage == "done":
            await self._delete(stored)
            return None
        if post.stage == "held" and not self._list.common.parts.is_on("lists"):
            return await self._keep_held(stored)
        digest = crc32(" ".join(self._list.group.managers).encode())
        if post.stage == "held" and not (post.is_announced and post.managers_digest == digest):
            await announce(self._list, post)
            told = replace(post, is_announced=True, managers_digest=digest)
            await self._row.mutate(stored.replace(told))
        elif post.stage == "held" or not self._list.group.is_list:
            expiry = await self._expiry(post)
            if now < expiry:
                return min(expiry, now + _DAY_S)  # The managers may change.
            await self._give_up(stored)
        elif not post.copy:
            await self._roster.follow_group()
            await self._write_copy(stored)
        else:
            try:
                if post.stage == "outside":
                    return await self._queue_batch(stored) if is_next else None
                await self._deliver_batch(stored)
            except MessageExpired:  # The garbage collector has given up an interrupted batch.
                await self._row.mutate(stored.replace(replace(post, copy="")))
                await self._bodies.collect_later(post.copy)
        return now

    async def _expiry(self, post: Post) -> float:
        timeline = await self._list.common.jobs.retention.timeline()
        return timeline.end(post.time, WAITING_DAYS * _DAY_S)

    async def _give_up(self, stored: _Stored) -> None:
        expired = replace(stored.value, stage="done", has_expired=True)
        await self._row.mutate(stored.replace(expired))

    async def _record(self, event: Event, post: Post, detail: str) -> None:
        trace = self._delivery.trace
        trace.record(event, await trace.identify(post.id, ""), self._list.address(), detail)

    async def _delete(self, stored: _Stored) -> None:
        post = stored.value
        if post.has_expired:
            await hand_to_moderators(self._list, self._delivery, post)
        if post.has_expired or not post.copy:
            await tell_author(self._list, post)
            detail = "Not sent in time" if post.has_expired else "Discarded by a manager"
            await self._record("discarded", post, detail)
        await release_bodies(self._delivery, self._list.reference, post)
        if post.reason:  # It was held, so the managers have notifications about it.
            await clear_announcements(self._list, post)
        await self._row.mutate(stored.replace(None))

    async def _keep_held(self, stored: _Stored) -> float:
        """Keep a held post from expiring while lists are off. Return the time of the next check.

        Nobody can moderate it meanwhile, so half of the moderation period is kept in reserve.
        """
        now = self._environment.now()
        if now > stored.value.time + WAITING_DAYS * _DAY_S / 2:
            await self._row.mutate(stored.replace(replace(stored.value, time=now)))
        return now + _DAY_S

    async def _write_copy(self, stored: _Stored) -> None:
        post = stored.value
        settings = await self._list.settings()
        head = await self._bodies.read_all(post.id, MAX_HEADER_BYTES)
        headers, body_start = await self._environment.run_in_thread(parse_headers, head)
        with speaking(await self._list.common.locales.default()):
            header = copy_header(self._list, settings, post, headers)
        writer = await self._bodies.open()
        await writer.write(header)
        async with aclosing(self._bodies.read(post.id, body_start)) as pieces:
            async for piece in pieces:
                await writer.write(piece)
        await writer.finish([self._list.reference])
        written = replace(post, copy=writer.message_id)
        await self._row.mutate([TOMBSTONES[written.copy].if_missing(), *stored.replace(written)])
        await writer.settle()
        await self._record("distributed", post, f"To the subscribers, as {written.copy}")

    async def _next_batch(self, post: Post, limit: int) -> tuple[list[str], Post]:
        """Return the next recipients in a post's current stage, and the post advanced past them."""
        addresses: list[str] = []
        is_local = post.stage == "local"
        async for each in self._row.scan(SUBSCRIBERS.after(post.after)):
            subscriber = each.value
            is_in_stage = bool(self._roster.user_of(subscriber.address)) == is_local
            if (
                is_in_stage
                and subscriber.state == "active"
                and await self._roster.is_valid(subscriber)
            ):
                addresses.append(subscriber.address)
                if len(addresses) == limit:
                    return addresses, replace(post, after=each.key)
        return addresses, replace(post, stage="outside" if is_local else "done", after="")

    async def _deliver_batch(self, stored: _Stored) -> None:
        post, local = stored.value, self._delivery.addresses
        addresses, advanced = await self._next_batch(post, _BATCH)
        users = [x for x in map(self._roster.user_of, addresses) if await local.is_enabled(x)]
        routes = {to: await local.route(to) for to in (Address(x, local.domain) for x in users)}
        head = await self._bodies.read_all(post.copy, HEAD_BYTES)
        size = (await self._bodies.find(post.copy)).size
        summary = await self._environment.run_in_thread(summarize, head, size)
        entry = NewEntry(
            f"list-{submission_id(self._list.name, post.id)}",
            post.copy,
            evolve(summary, is_external=False),
            self._list.address("bounce"),
            author=post.own_author,
            named=frozenset(),
            delivered_to=dict.fromkeys(users, self._list.address()),
        )
        origin = Origin(Author(), is_own=True)
        if self._list.group.has_mailbox and not post.after:
            await self._deliver([self._list.name], evolve(entry, flags=frozenset({SEEN})), origin)
        await self._deliver(owners_of(routes.values()), entry, origin)
        old = old_targets(routes)
        await self._delivery.pass_to_old_server(old, entry, origin, self._list.reference)
        await self._row.mutate(stored.replace(advanced))

    async def _deliver(self, owners: Sequence[str], entry: NewEntry, origin: Origin) -> None:
        await self._share(entry.id, [mailbox_reference("inbox", each) for each in owners])
        with suppress(RecipientsLeft):  # `release_bodies` has their references collected.
            await self._delivery.receive(owners, entry, origin)

    async def _queue_batch(self, stored: _Stored) -> float:
        """Queue a post for the next batch of subscribers, and return when to continue.

        `WINDOW` and the daily limit determine the size of the batch.
        """
        post = stored.value
        now = self._environment.now()
        pace = await self._row.get(PACE, Pace())
        today = day_of(now)
        copies = pace.copies if pace.day == today else 0
        if copies >= MAX_COPIES_PER_DAY:
            return (today + 1) * _DAY_S
        items = await self._queue.find_all(pace.untried)
        untried = [each for each in items if not each.attempts and not each.is_held]
        if len(untried) > WINDOW // 2:
            # The backoff grows while no mail server works.
            waited_s = now - max(each.created for each in untried)
            return now + min(_MAX_PAUSE_S, max(_MIN_PAUSE_S, waited_s / 2))
        limit = min(WINDOW - len(untried), MAX_COPIES_PER_DAY - copies)
        addresses, advanced = await self._next_batch(post, limit)
        new = [await self._copy_for(post, each) for each in addresses]
        await self._share(post.copy, [each.reference for each in new])
        await self._queue.schedule_all(new)
        ids = tuple(each.id for each in (*untried, *new))
        pace = replace(pace, untried=ids, day=today, copies=copies + len(new))
        await self._row.mutate([*stored.replace(advanced), PACE.put(pace)])
        return now

    async def _copy_for(self, post: Post, address: str) -> Item:
        now = self._environment.now()
        roster = self._roster
        return Item(
            id=submission_id(f"post {self._list.name} {post.id}", roster.key(address)),
            message_id=post.copy,
            user="",
            sender=self._list.address(await roster.bounce_tag(address)),
            recipients=[Recipient(address)],
            created=now,
            due=now,
            domain=parse_address(address).domain,
            list_fields=unsubscribe_fields(self._list, await roster.leaving_code(address)),
        )

    async def _share(self, message_id: str, references: Sequence[str]) -> None:
        if not await self._bodies.share(message_id, self._list.reference, *references):
            raise MessageExpired


async def release_bodies(delivery: LocalDelivery, reference: str, post: Post) -> None:
    if post.copy:
        # A repeated batch can have left references that nothing uses.
        await delivery.bodies.collect_later(post.copy)
        await delivery.bodies.release(post.copy, reference)
    await delivery.bodies.release(post.id, reference)
