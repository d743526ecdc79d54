"""Records the deliveries to the members of a large group, so that the sender does not wait for them.

The body and the reference of each member's mailbox are stored first, as for any message. Then the members are
stored here in batches, and only then the message is acknowledged. `postponed_job` delivers and deletes the
batches. The garbage collector leaves the references of a message alone while it has a batch.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from attrs import evolve

from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.jobs.queue import MARGIN_S, JobKind
from penncloud.services.base.records import TEXT, AccountKey, Record, RowKind, digits, json_of
from penncloud.services.common import Common
from penncloud.services.mail.addresses.destinations import Author
from penncloud.services.mail.delivery.forwarding import Origin
from penncloud.services.mail.mailbox.additions import Evidence, NewEntry
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.message.summary import parse_head, summarize
from penncloud.services.mail.storage.bodies import (
    TOMBSTONE_CELLS,
    TOMBSTONES,
    MessageExpired,
    delete_old_tombstones,
)
from penncloud.store.table import Conflict

# Up to this many members get a message before it is acknowledged. It is also the size of a batch.
MAX_MEMBERS_AT_ONCE: Final = 100
# With a longer backlog, senders wait for their own deliveries again.
MAX_WAITING_BATCHES: Final = 1000
_BATCHES_PER_MUTATION: Final = 50

# With one run at a time, a process delivers messages in their order. Several processes may not.
GROUP_DELIVERY: Final = JobKind(
    "mail-groups", "Delivers a message to the members of a large group.", runs=1
)


class Arrival(Stored, frozen=True, omit_defaults=True):
    """The fields of `NewEntry` and `Origin` that cannot be derived from the message's body."""

    id: str
    token: str
    folder_id: str
    may_forward: bool
    return_path: str | None
    token_is_digest: bool
    author: str
    is_external: bool
    has_calendar: bool
    junk_reason: str
    # The fields of `Evidence`. Without evidence, `start` is None.
    start: int | None
    is_unproven: bool
    failed_check: str
    # The fields of `Origin`.
    author_user: AccountKey
    author_address: str
    is_own: bool
    daily_limit: int
    is_sender_proven: bool
    client: str
    may_be_altered: bool

    @classmethod
    def of(cls, entry: NewEntry, origin: Origin, folder_id: str, *, may_forward: bool) -> Arrival:
        evidence = entry.evidence
        return cls(
            id=entry.id,
            token=entry.token,
            folder_id=folder_id,
            may_forward=may_forward,
            return_path=entry.return_path,
            token_is_digest=entry.token_is_digest,
            author=entry.author,
            is_external=entry.summary.is_external,
            has_calendar=entry.summary.has_calendar,
            junk_reason=entry.junk_reason,
            start=evidence.start if evidence else None,
            is_unproven=bool(evidence and evidence.is_unproven),
            failed_check=evidence.failed_check if evidence else "",
            author_user=origin.author.user,
            author_address=origin.author.address,
            is_own=origin.is_own,
            daily_limit=origin.daily_limit,
            is_sender_proven=origin.is_sender_proven,
            client=origin.client,
            may_be_altered=origin.may_be_altered,
        )

    def entry(self, head: bytes, size: int) -> NewEntry:
        """Return the entry again. `head` is the part of the body that begins at `start`."""
        structure = parse_head(head)
        summary = summarize(head, size, structure)
        evidence = None
        if self.start is not None:
            evidence = Evidence(head, structure, self.is_unproven, self.failed_check, self.start)
        return NewEntry(
            token=self.token,
            id=self.id,
            summary=evolve(summary, is_external=self.is_external, has_calendar=self.has_calendar),
            return_path=self.return_path,
            token_is_digest=self.token_is_digest,
            author=self.author,
            evidence=evidence,
            junk_reason=self.junk_reason,
        )

    def origin(self, counted: int) -> Origin:
        return Origin(
            author=Author(self.author_user, self.author_address),
            is_own=self.is_own,
            daily_limit=self.daily_limit,
            counted=counted,
            is_sender_proven=self.is_sender_proven,
            client=self.client,
            may_be_altered=self.may_be_altered,
        )


class Batch(Stored, frozen=True, omit_defaults=True):
    """Mailboxes that still have to get a message, which was sent to `address`."""

    arrival: Arrival
    address: str
    owners: tuple[AccountKey, ...]
    named: tuple[str, ...] | None = None  # see `NewEntry`
    counted: int = 0  # see `Origin`


POSTPONED_ROW: Final = RowKind(
    "mail-groups",
    "Mail that members of large groups still have to get.",
    includes=[TOMBSTONE_CELLS],
)
BATCHES: Final = POSTPONED_ROW.columns(
    "batch/ID/NUMBER", json_of(Batch), "a message and some of its recipients", key=(TEXT, digits(6))
)
StoredBatch = Record[int, Batch]


class PostponedDeliveries:
    """The batches of all messages. The methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self.row = POSTPONED_ROW.open(common.table)

    async def split(self, owners: Sequence[str], entry: NewEntry) -> tuple[list[str], list[str]]:
        """Split the owners into those who get a message now, and the members of large groups, for `add`.

        The only recipient of an address is never postponed, because the sender gets its result.
        """
        reached = Counter(entry.delivered_to.values())
        shared = {owner for owner, address in entry.delivered_to.items() if reached[address] > 1}
        members = [each for each in owners if each in shared]
        if len(members) <= MAX_MEMBERS_AT_ONCE or not await self._has_room():
            return list(owners), []
        return [each for each in owners if each not in shared], members

    async def add(
        self,
        members: Sequence[str],
        entry: NewEntry,
        origin: Origin,
        folder_id: str = INBOX,
        *,
        may_forward: bool = True,
    ) -> None:
        """Postpone deliveries. The call is idempotent. Raises MessageExpired.

        Each member has a reference to the body. Deliver to the other owners first: two deliveries of one
        message must not run at the same time, because their recipients can forward to each other.
        """
        if not members:
            return
        arrival = Arrival.of(entry, origin, folder_id, may_forward=may_forward)
        batches = _batches(arrival, members, entry, origin.counted)
        puts = [BATCHES[entry.id, number].put(each) for number, each in enumerate(batches)]
        # The first request is for the case that this server dies before the second one.
        await self._common.jobs.schedule(GROUP_DELIVERY, entry.id, MARGIN_S)
        try:
            for some in chunks(puts, _BATCHES_PER_MUTATION):
                await self.row.mutate([TOMBSTONES[entry.id].if_missing(), *some])
        except Conflict as conflict:
            raise MessageExpired from conflict
        await self._common.jobs.schedule(GROUP_DELIVERY, entry.id)

    async def _has_room(self) -> bool:
        waiting = await self.row.page(BATCHES, MAX_WAITING_BATCHES, max_value=0)
        return len(waiting) < MAX_WAITING_BATCHES

    async def keeps_body(self, message_id: str, references: Sequence[str]) -> bool:
        """Return whether a message has batches. If not, prevent its writer from adding them later."""
        if len(references) > MAX_MEMBERS_AT_ONCE:
            await self.row.mark(TOMBSTONES[message_id])
        return await self.row.has_any(BATCHES.under(message_id))

    async def maintain(self) -> None:
        """Delete old tombstones, and request the jobs of all batches, which a restored backup can lack."""
        await delete_old_tombstones(self.row, self._common.environment.now())
        for message_id in {each.key[0] async for each in self.row.scan(BATCHES, max_value=0)}:
            await self._common.jobs.schedule(GROUP_DELIVERY, message_id)


def _batches(
    arrival: Arrival, members: Sequence[str], entry: NewEntry, counted: int
) -> Iterator[Batch]:
    by_address: dict[str, list[str]] = {}
    for each in members:
        by_address.setdefault(entry.delivered_to[each], []).append(each)
    for address, owners in by_address.items():
        for some in chunks(owners, MAX_MEMBERS_AT_ONCE):
            named = None if entry.named is None else tuple(x for x in some if x in entry.named)
            yield Batch(arrival, address, tuple(some), named, counted)
            counted = 0
