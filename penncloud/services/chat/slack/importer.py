"""Moves an export of Slack into the channels. It can be interrupted at any point, and repeated."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Final, Protocol

from attrs import frozen

from penncloud.services.base.file_tree import File
from penncloud.services.base.sources import Skipped, Unreadable
from penncloud.services.chat.channels import Channels
from penncloud.services.chat.indexing import INDEXING
from penncloud.services.chat.lists import Lists
from penncloud.services.chat.model import BadChannel, NotAllowed
from penncloud.services.chat.slack.export import Conversation, Export, SlackUser, read_items
from penncloud.services.chat.slack.mrkdwn import Names
from penncloud.services.chat.slack.people import FindInvited, match_people
from penncloud.services.chat.slack.posts import Post, PostReader
from penncloud.services.chat.slack.records import Records
from penncloud.services.chat.slack.targets import Target, Targets
from penncloud.services.chat.slack.writer import BATCH_POSTS, Counts, Writer
from penncloud.services.common import Common

# A day is not always in order. Sorted, the first message of a thread needs no stand-in.
_SORTED_POSTS: Final = 1000


class Chat(Protocol):
    """The parts of `ChatFeature` that an import uses."""

    channels: Channels
    lists: Lists


class Observer(Protocol):
    def progress(self, target: Target, counts: Counts, part: float) -> None:
        """A batch is stored. `part` of the conversation's days are done."""

    def finished(self, target: Target, counts: Counts) -> None: ...

    def problem(self, skipped: Skipped) -> None: ...


@frozen
class Report:
    """`accounts` has the usernames by Slack's ids. `left_out` counts what could not be taken over."""

    counts: Counts
    accounts: Mapping[str, str]
    unmatched: list[SlackUser]
    left_out: Counter[str]


class Importer:
    """One import. With `is_dry`, it writes nothing, and reports what it would do."""

    def __init__(
        self, common: Common, chat: Chat, export: Export, observer: Observer, *, is_dry: bool
    ) -> None:
        self._common = common
        self._chat = chat
        self._export = export
        self._observer = observer
        self._is_dry = is_dry

    async def run(self, find_invited: FindInvited, mapping: bytes = b"", *, actor: str) -> Report:
        """Import everything. Raises the errors of `match_people`, UpgradePending and Unavailable."""
        common, export, users = self._common, self._export, self._export.users
        records = Records(common.table)
        earlier = await records.people(users)
        accounts = await match_people(common, users, find_invited, mapping, earlier)
        if not self._is_dry:
            await common.migrations.require_upgrade("imports from Slack")
            await common.audit.record(actor, "import from Slack", export.name)
            await records.add_people(users, {x: y for x, y in accounts.items() if x not in earlier})
        for skipped in export.skipped:
            self._observer.problem(skipped)
        # Slack does not show the names of private channels to others.
        channels = {each.id: each.name for each in export.conversations if each.kind == "public"}
        names = Names(accounts, {x.id: x.name for x in users.values()}, channels)
        reader = PostReader(users, names)
        targets = Targets(common, self._chat.channels, self._chat.lists, names, reader.person)
        counts = Counts()
        # Public channels are first, so that they get their names. All exist before messages link to them.
        ordered = sorted(export.conversations, key=lambda each: each.kind != "public")
        found = list(filter(None, [await self._prepare(targets, each) for each in ordered]))
        public = (each.channel for each in found if each.conversation.kind == "public")
        reader.channel_ids = {x.name: x.id for x in public if not x.is_private}
        for target in found:
            counts.add(await self._copy(target, reader))
        others = {x.id: x for x in users.values() if x.id not in accounts and not x.is_bot}
        return Report(counts, accounts, list((others | reader.unmatched).values()), reader.left_out)

    async def _prepare(self, targets: Targets, conversation: Conversation) -> Target | None:
        if conversation.kind == "direct" and not conversation.days:
            return None  # Slack lists all that were ever opened.
        try:
            target = await targets.find(conversation)
            problems: list[str] = []
            if not self._is_dry:
                target, problems = await targets.prepare(target)
        except (BadChannel, NotAllowed) as error:
            is_failure = isinstance(error, BadChannel)
            self._observer.problem(Skipped(conversation.name, str(error), is_failure))
            return None
        for problem in problems:
            self._observer.problem(Skipped(conversation.name, problem))
        return target

    async def _copy(self, target: Target, reader: PostReader) -> Counts:
        conversation, lists = target.conversation, self._chat.lists
        writer = Writer(self._common, lists, target.channel, conversation.id, is_dry=self._is_dry)
        batch: list[Post] = []
        for number, day in enumerate(conversation.days):
            posts = self._read(day, conversation, reader)
            while some := sorted(islice(posts, _SORTED_POSTS), key=lambda post: post.time):
                batch += some
                while len(batch) >= BATCH_POSTS:
                    await writer.write(batch[:BATCH_POSTS])
                    del batch[:BATCH_POSTS]
                    self._observer.progress(target, writer.counts, number / len(conversation.days))
        if batch:
            await writer.write(batch)
        if not self._is_dry:
            await self._common.jobs.schedule(INDEXING, target.channel.id)
        self._observer.finished(target, writer.counts)
        return writer.counts

    def _read(self, day: File, conversation: Conversation, reader: PostReader) -> Iterator[Post]:
        try:
            yield from filter(None, (reader.read(item, conversation) for item in read_items(day)))
        except Unreadable as error:
            self._observer.problem(Skipped(day.position, str(error)))
