"""Declares the mailing list feature, whose services are in `lists`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Self

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.base.parts import Part
from penncloud.services.base.restoration import Restoration, was_moved
from penncloud.services.base.rights import SYSTEM, Actor, NotAllowed
from penncloud.services.common import Common
from penncloud.services.identity.rows import is_guest, read_all_groups
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.lists.access_rules import ACCESS_RULES
from penncloud.services.mail.lists.consequences import list_consequences
from penncloud.services.mail.lists.distribution import Distribution, release_bodies
from penncloud.services.mail.lists.intake import Intake
from penncloud.services.mail.lists.management import ManagedList, export_subscribers
from penncloud.services.mail.lists.notifications import HeldPosts
from penncloud.services.mail.lists.rows import (
    DISTRIBUTION,
    LIST_ROWS,
    LOCALES,
    POSTS,
    REQUESTS,
    SETTINGS,
    SUBSCRIBERS,
    MailingList,
    NoSuchList,
    find_list,
    list_reference,
)
from penncloud.services.mail.lists.subscriptions import Subscriptions


class ListsFeature(Feature):
    """The subscribers and waiting posts of groups that are mailing lists."""

    name = "lists"
    parts = (
        Part(
            name,
            tr("Mailing lists"),
            tr(
                "Mail to a list is rejected, and its sender is notified. Other groups still get mail."
            ),
        ),
    )
    needs = ("mail",)
    left_in_backup = (("post/ID", "waiting posts to the mailing list"),)
    access_rules = ACCESS_RULES
    rows = (LIST_ROWS,)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self._mail = common.feature(MailFeature)
        self.subscriptions = Subscriptions(common)
        self._intake = Intake(common, self._mail.delivery, self.subscriptions)
        common.renaming.release_listeners.append(self._give_up_name)

    async def manage(self, actor: Actor, name: str, label: str) -> ManagedList:
        """Open a list for a manager, whom `label` names in the audit log. Raises NoSuchList, NotAllowed."""
        found = await self.subscriptions.open(name)
        if actor is not SYSTEM and actor not in found.group.managers:
            if actor not in found.group.members:
                raise NoSuchList
            raise NotAllowed(tr("only the managers of {group} can do this", group=name))
        return ManagedList(found, self.subscriptions, self._mail.bodies, label)

    def offers(self) -> Sequence[object]:
        return (self._intake,)

    def notification_source(self) -> Source:
        return HeldPosts(self._common)

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {DISTRIBUTION: self._distribute}

    async def _distribute(self, name: str) -> float | None:
        if (found := await find_list(self._common, name)) is None:
            return None
        mail = self._mail
        return await Distribution(found, self.subscriptions, mail.delivery, mail.queue).run()

    async def group_changed(self, group: str) -> None:
        # Suspended guests get no posts. They stay in the roster, because no change of the group ends that.
        found = await find_list(self._common, group, with_suspended_guests=True)
        if found is None:
            await self._delete_list(group)
        elif found.group.is_list:
            await self.subscriptions.roster(found).follow_group()
            await self._common.jobs.schedule(DISTRIBUTION, group)

    async def members_changed(self, group: str, users: Sequence[str]) -> None:
        if any(map(is_guest, users)):
            await self.group_changed(group)
            return
        found = await find_list(self._common, group)
        if found is not None and found.group.is_list:
            await self.subscriptions.roster(found).follow_users(users)
            await self._common.jobs.schedule(DISTRIBUTION, group)

    async def has_data(self, owner: str) -> bool:
        row = LIST_ROWS.open(self._table, owner)
        async for each in row.scan(SUBSCRIBERS):
            if each.value.source != "group":
                return True
        return await row.has_any(POSTS)

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        found = await find_list(self._common, owner)
        if found and await found.row.has_any():
            yield json_file("settings.json", await found.settings())
            yield ExportedFile("subscribers.csv", export_subscribers(found))
            for id_ in await found.row.keys(POSTS):
                if (post := await found.row.get(POSTS[id_])) and post.stage == "held":
                    yield ExportedFile(f"held/{id_}.eml", self._mail.bodies.read(id_), post.time)

    def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        return list_consequences(self._common, self.subscriptions, action)

    def inheritance(self) -> Inheritance:
        return Inheritance()  # It is shown for users too, who have no list.

    async def delete(self, owner: str) -> None:
        await self._delete_list(owner)
        # A later user with this name must not get the posts.
        for group in await read_all_groups(self._table):
            roster = self.subscriptions.roster(MailingList(self._common, group))
            await roster.remove(f"{owner}@{self._common.cluster.domain}")

    async def _give_up_name(self, user: str, name: str) -> None:
        for group in await read_all_groups(self._table):
            roster = self.subscriptions.roster(MailingList(self._common, group))
            await roster.give_up_name(user, name)

    async def _delete_list(self, name: str) -> None:
        row = LIST_ROWS.open(self._table, name)
        for post in await row.values(POSTS):
            await row.put(POSTS[post.id], replace(post, stage="done"))
            await release_bodies(self._mail.delivery, list_reference(name), post)
        await row.delete_all()

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        found = await find_list(self._common, restoration.owner)
        if found is None or restoration.folder:
            return
        old, roster = LIST_ROWS.open(saved._table, found.name), self.subscriptions.roster(found)
        if settings := await old.get(SETTINGS):
            await found.row.update(SETTINGS, lambda present: present or settings)
        async for each in old.scan(SUBSCRIBERS):
            subscriber = each.value
            if user := roster.user_of(subscriber.address):
                account = await self._common.accounts.get(user)
                if account is None or int(account.created) > subscriber.since:
                    continue  # The user has left, and the name may be somebody else's.
            if await roster.restore(subscriber):
                restoration.add(subscriber.address)
            else:
                restoration.present += 1

    async def repair_restored(self, row: bytes) -> None:
        """After a restore, hold the posts that were being sent: they may have been delivered since."""
        if await was_moved(self._table):
            return
        for name in LIST_ROWS.values_of(row) or ():
            stored = LIST_ROWS.open(self._table, name)
            await stored.delete_all(REQUESTS)
            await stored.delete_all(LOCALES)
            for post in await stored.values(POSTS):
                if post.stage in ("local", "outside"):
                    held = replace(post, stage="held", reason="restored", is_announced=False)
                    now = self._common.environment.now()
                    await stored.put(POSTS[post.id], replace(held, after="", time=now))
            await self._common.jobs.schedule(DISTRIBUTION, name)
