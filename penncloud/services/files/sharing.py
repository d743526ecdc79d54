"""Shares files for pages, apps and the API: checks who may share what, sends notices, sets link passwords.

Users share their own files. In a team folder, each member who can edit shares in the name of the group, and
can change or end all of its shares and links.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from datetime import date, tzinfo
from typing import Final, Generic, TypeVar

import msgspec
from attrs import evolve, field, frozen
from msgspec import UNSET, UnsetType

from penncloud.platform.i18n import Listed, Number, account_name, tr
from penncloud.services.base.concurrency import both
from penncloud.services.base.idempotency import day_of
from penncloud.services.base.mail_causes import undelivered
from penncloud.services.base.read_ahead import ReadAhead
from penncloud.services.base.rights import SYSTEM, Edit, Manage, NotAllowed, Read
from penncloud.services.base.throttle import Limit, TooManyAttempts
from penncloud.services.common import Common
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.places import Place
from penncloud.services.files.home.teams import Team
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.notifications import notify_of_share
from penncloud.services.files.public_links import FileLinks
from penncloud.services.files.service import Files
from penncloud.services.files.shares.access_list import AccessList, describe_given, read_access_list
from penncloud.services.files.shares.links import (
    FILE_LINK,
    Link,
    NoSuchLink,
    find_link_owner,
)
from penncloud.services.files.shares.share_options import UNCHANGED, Options
from penncloud.services.files.shares.shares import (
    CannotShare,
    NoSuchShare,
    Share,
    Shares,
    check_link_target,
)
from penncloud.services.files.tree.cells import is_id
from penncloud.services.files.tree.entries import (
    ROOT,
    SEPARATOR,
    Entry,
    FilesError,
    Folder,
    Item,
    is_shared,
    share_of,
    stored_id,
)
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.formats.times import day_message
from penncloud.services.identity.audiences import AUDIENCE
from penncloud.services.identity.grants import NO_TERMS, Terms
from penncloud.services.identity.groups import find_group, group_members
from penncloud.services.identity.guests.recipients import invite_addresses, is_outsider, stored_name
from penncloud.services.identity.links.limits import Limits
from penncloud.services.identity.links.link import last_day_of
from penncloud.services.identity.rows import USER_ROWS, is_guest
from penncloud.store.table import Conflict, SubOperation

MAX_USERS_AT_ONCE: Final = 100
# Stands for the visitors of a link among the names of recipients.
VISITORS: Final = "*"
_MAX_NAMED: Final = 10
# Mails that one user can cause by sharing files.
NOTICE_LIMIT: Final = Limit("share-notice", events=100, window_s=86_400)

_Access_co = TypeVar("_Access_co", bound=Share | Link, covariant=True)


class NotYours(CannotShare, NotAllowed):
    """The user has access to the file or folder, but may not share it."""


@frozen
class Origin:
    """A set of files that a user is allowed to share: their own files, or those of a team folder."""

    owner: str
    shares: Shares[Manage] = field(eq=False)
    team: Team | None = field(default=None, eq=False)

    def seen(self, folder: Folder, entry: Entry) -> tuple[Folder, Entry]:
        """Translate a file and its folder from a team's ids and path to the member's; own ones are kept."""
        if self.team is None:
            return folder, entry
        return self.team.place.seen_with_folder(folder, entry, self.team.name)


@frozen
class ManagedShare(Generic[_Access_co]):
    """A share or public link that a user can change, with whose files (own or a team's) it belongs to.

    `Sharing.locate` sets the other fields.
    `found` is its file or folder as the user sees it, and None while that is deleted.
    """

    origin: Origin
    access: _Access_co
    found: tuple[Folder, Entry] | None = None
    is_orphaned: bool = False  # see `identity.links.kinds`
    address: str = ""  # of the recipient, if that is a guest

    @property
    def id(self) -> str:
        access: Share | Link = self.access
        return access.token if isinstance(access, Link) else f"{access.entry_id}:{access.user}"

    @property
    def path(self) -> tuple[str, ...] | None:
        return None if self.found is None else (*self.found[0].names, self.found[1].name)


@frozen
class ShareEndedByMove:
    """A share or link of `item` or of something in it, which ends when it is moved."""

    item: Item
    access: Share | Link
    text: str

    def with_kept_access(self) -> ShareEndedByMove:
        return evolve(
            self, text=tr("{share}, who still has access in the new folder", share=self.text)
        )

    @property
    def address_start(self) -> str:
        """The start of a link's URL, to tell links apart. The whole URL would work again after a restore."""
        return f", /s/{self.access.token[:6]}…" if isinstance(self.access, Link) else ""


def id_of_share(entry: Entry, recipient: str) -> str:
    """Return the id of a share, made from the shared file or folder (as a user sees it) and the recipient."""
    return f"{stored_id(entry.id)}:{recipient}"


@frozen
class Sharing:
    """Creates, changes and ends the shares and links of a user. Methods raise the errors of `Shares`.

    `notify` sends a user a mail with a subject and a text. Entries are given as `user` sees them.
    """

    _common: Common
    _files: Files
    _notify: Callable[[str, str, str], None]

    # -- finding ---------------------------------------------------------------------------------------

    async def origin(self, user: str, entry: Entry) -> tuple[Origin, Entry]:
        """Return whose files (own or a team's) a user shares an entry from, and the entry as stored there.

        Raises NotYours.
        """
        if not is_shared(entry):
            return self._own(user), entry
        home = self._files.home(user)
        place = await home.places.shared(share_of(entry))
        team, owner = await home.teams.at(place), place.tree.user
        if team is None or not team.can_edit:
            if await find_group(self._common.table, owner):
                raise NotYours(
                    tr(
                        "“{name}” belongs to {group}, and only its members who can edit can share it",
                        name=entry.name,
                        group=owner,
                    )
                )
            raise NotYours(
                tr(
                    "“{name}” belongs to {owner}, and only the owner can share it",
                    name=entry.name,
                    owner=account_name(owner),
                )
            )
        _, stored = await place.tree.find_id(stored_id(entry.id))
        return self._of_team(team), stored

    async def origins(self, user: str) -> list[Origin]:
        teams = await self._files.home(user).teams.all()
        return [self._own(user), *(self._of_team(each) for each in teams if each.can_edit)]

    async def shares(
        self, origins: Sequence[Origin], entry_id: str = ""
    ) -> list[ManagedShare[Share]]:
        trees, owners = self._files.trees.direct, [each.owner for each in origins]
        found = zip(
            origins, await trees.reads.map(_shares_of, owners, trees, entry_id), strict=True
        )
        return [ManagedShare(origin, each) for origin, shares in found for each in shares]

    async def links(self, origins: Sequence[Origin]) -> list[ManagedShare[Link]]:
        trees, owners = self._files.trees.direct, [each.owner for each in origins]
        found = zip(origins, await trees.reads.map(_links_of, owners, trees), strict=True)
        return [ManagedShare(origin, each) for origin, links in found for each in links]

    async def given(self, origins: Sequence[Origin]) -> list[ManagedShare[Share | Link]]:
        shares, links = await both(self.shares(origins), self.links(origins))
        return [*shares, *links]

    async def find_share(self, user: str, share_id: str) -> ManagedShare[Share]:
        """Return a share that a user can change. Raises NoSuchShare."""
        entry_id = share_id.partition(":")[0]
        if is_id(entry_id):
            found = await self.shares([self._own(user)], entry_id)
            if not found:
                teams = [each for each in await self.origins(user) if each.team]
                found = await self.shares(teams, entry_id)
            for given in found:
                if given.id == share_id:
                    return given
        raise NoSuchShare(tr("this share does not exist"))

    async def find_link(self, user: str, token: str) -> ManagedShare[Link]:
        """Return a link that a user can change. Raises NoSuchLink."""
        owner = await find_link_owner(self._common.table, token)
        origin = self._own(user)
        if owner != user:
            team = await self._files.home(user).teams.find(owner)
            if team is None or not team.can_edit:
                raise NoSuchLink
            origin = self._of_team(team)
        return ManagedShare(origin, await origin.shares.find_link(token))

    async def access_list(self, user: str, entry: Entry) -> AccessList:
        """Return who can open an entry that a user may share. Raises NotYours."""
        origin, _ = await self.origin(user, entry)
        folder = await self._files.home(user).folder(entry.folder or ROOT)
        return await read_access_list(user, self._files.tree(origin.owner), folder, entry)

    async def folder_access_list(self, user: str, folder_id: str) -> AccessList | None:
        """Return who can open a folder, or None if it is gone or the user may not know that."""
        home = self._files.home(user)
        try:
            names = (await home.folder(folder_id)).names
            # For the ETag of the root, `lookup` would read everything that is shared with the user.
            folder = await home.lookup(names) if names else await home.own.root()
            return await self.access_list(user, folder)
        except FilesError:
            return None

    async def remaining_access(self, listed: AccessList, recipient: str) -> str:
        """Return a sentence if a recipient whose share has been removed can still open the entry, or "".

        The recipient is a user, a guest, a group or `VISITORS`.
        """
        if recipient == VISITORS:
            links = Listed.of(dict.fromkeys(map(listed.describe, listed.working_links)), "; ")
            return (
                tr("Visitors still have access: {sources}.", sources=links)
                if listed.working_links
                else ""
            )
        members = await group_members(self._common.table, recipient)
        if listed.viewer is not SYSTEM and listed.viewer not in members:
            members = ()
        readers = await listed.readers(members or [recipient])
        if not readers:
            unlisted = list(map(listed.describe, await listed.unlisted_shares()))
            sources = Listed.of(unlisted, "; ")
            return tr("Access may remain: {sources}.", sources=sources) if unlisted else ""
        people = await self._common.people.get_many(each.user for each in readers[:_MAX_NAMED])
        names = [each.label for each in people.values()]
        if not members:
            sources = Listed.of(listed.sources_of(readers[0]), "; ")
            return tr("{name} still has access: {sources}.", name=names[0], sources=sources)
        if len(readers) > len(names):
            names.append("…")
        return tr(
            "Members of {group} who still have access: {names}.",
            group=recipient,
            names=Listed.of(names, ", "),
        )

    async def locate(
        self, given: Sequence[ManagedShare[_Access_co]]
    ) -> list[ManagedShare[_Access_co]]:
        """Fill in the remaining fields of shares and links, such as the path of their entries."""
        addresses = await self._common.guests.addresses(
            x.access.user for x in given if isinstance(x.access, Share)
        )
        # A few members make most links of a team.
        accounts = ReadAhead(self._common.table)
        return [
            evolve(
                each,
                is_orphaned=await self._is_orphaned(each, accounts),
                address=addresses.get(each.access.user, "")
                if isinstance(each.access, Share)
                else "",
            )
            for each in await self._with_entries(given)
        ]

    async def _with_entries(
        self, given: Sequence[ManagedShare[_Access_co]]
    ) -> list[ManagedShare[_Access_co]]:
        ids = defaultdict(set)
        for each in given:
            ids[each.origin].add(each.access.entry_id)
        found = {}
        for origin, entry_ids in ids.items():
            for folder, entry in await Locator(self._files.tree(origin.owner)).entries(entry_ids):
                found[origin, entry.id] = origin.seen(folder, entry)
        return [evolve(x, found=found.get((x.origin, x.access.entry_id))) for x in given]

    async def ended_by_move(
        self, user: str, items: Sequence[Item], target_id: str
    ) -> list[ShareEndedByMove]:
        """Return the user's shares and links that end if these entries move, because their owner changes.

        A move within the user's own files, or within one shared folder, takes no read.
        """
        home, now = self._files.home(user), self._common.environment.now()
        target = target_id.rpartition(SEPARATOR)[0]
        endings = []
        for folder_id in dict.fromkeys(each.folder for each in items):
            if folder_id.rpartition(SEPARATOR)[0] == target:
                continue
            try:
                source = (await home.places.place(folder_id)).require(Edit)
                new_owner = (await home.places.place(target_id)).require(Edit).tree.user
                above = (await home.folder(folder_id)).names
            except FilesError:
                continue  # The move reports it.
            origins = [] if source.tree.user == new_owner else await self._origins_at(user, source)
            moved = {(*above, each.name): each for each in items if each.folder == folder_id}
            for given in await self._with_entries(await self.given(origins)):
                access, path = given.access, given.path or ()
                limits = access if isinstance(access, Link) else access.terms
                if (item := moved.get(path[: len(above) + 1])) and not limits.has_expired(now):
                    text = describe_given(access, "/".join(path))
                    endings.append(ShareEndedByMove(item, access, text))
        return await self._with_kept_access(user, endings, target_id) if endings else []

    async def _with_kept_access(
        self, user: str, endings: Sequence[ShareEndedByMove], target_id: str
    ) -> list[ShareEndedByMove]:
        recipients = [x.access.user if isinstance(x.access, Share) else VISITORS for x in endings]
        target = await self.folder_access_list(user, target_id)
        keepers = {each.user for each in await target.readers(recipients)} if target else set()
        return [
            ending.with_kept_access() if recipient in keepers else ending
            for ending, recipient in zip(endings, recipients, strict=True)
        ]

    async def tell_ended(
        self, user: str, endings: Sequence[ShareEndedByMove], path: Sequence[str]
    ) -> None:
        """Mail a user the shares and links that a move has ended, if the user's client cannot show them."""
        if endings and await self._may_send_notice(user):
            moved = tr(
                "You moved files to “{path}”, which has a different owner. These were removed:",
                path="/".join(path),
            )
            lines = [Listed.of(["- ", each.text, each.address_start, "\n"], "") for each in endings]
            self._notify(
                user,
                tr("Shares and links for “{name}” were removed", name=endings[0].item.name),
                Listed.of([moved, "\n\n", *lines], ""),
            )

    # -- changing --------------------------------------------------------------------------------------

    async def share(
        self,
        user: str,
        entry: Entry,
        names: Sequence[str],
        *,
        can_edit: bool,
        sends_mail: bool = True,
        last_day: date | UnsetType | None = UNSET,
        options: Options = UNCHANGED,
        zone: tzinfo | None = None,
        allows_past: bool = False,
        is_command: bool = False,
        is_change: bool = False,
        conditions: Sequence[SubOperation] = (),
    ) -> None:
        """Share an entry with all these users and groups, or none if one is refused. Notify new recipients.

        For `last_day`, see `create_link`. Without it, a share keeps its expiry, unless that has passed.
        `allows_past`: a day in the past ends the share, instead of being refused.
        An outside address becomes a guest, who always gets a mail. `is_command`: an administrator invites.
        A recipient who has removed the share gets it again, unless this `is_change` of its settings.
        For `conditions`, see `Shares.if_unchanged`.
        """
        if len(names) > MAX_USERS_AT_ONCE:
            raise CannotShare(
                tr("enter at most {limit} users at a time", limit=Number(MAX_USERS_AT_ONCE))
            )
        origin, stored = await self.origin(user, entry)
        guests = self._common.guests
        members = {name: await self._check_recipient(user, origin, stored, name) for name in names}
        now = self._common.environment.now()
        shares = await origin.shares.grants(stored.id)
        old = {x.user: x.terms for x in shares}

        async def change(terms: Terms) -> Terms:
            expires = terms.expires
            if last_day is UNSET:
                expires = None if terms.has_expired(now) else expires
            elif last_day != last_day_of(expires):
                limits = Limits(last_day=last_day, zone=zone, allows_past=allows_past)
                expires = await limits.expiry(self._common, user, CannotShare)
            return options.change_terms(msgspec.structs.replace(terms, expires=expires))

        before = [old.get(await stored_name(guests, each)) for each in members]
        changed = [await change(each or NO_TERMS) for each in before]
        may_be_new = any(each is None or each.has_expired(now) for each in before)
        if may_be_new or any(each.is_paused for each in shares):
            await self._files.save_waiting_edits(origin.owner, stored)
        names = await invite_addresses(guests, SYSTEM if is_command else user, members, CannotShare)
        terms = dict(zip(names, changed, strict=True))
        told = {user}
        for name, users in zip(names, members.values(), strict=True):
            is_group = users is not None
            new = await origin.shares.share(
                stored,
                name,
                can_edit=can_edit,
                is_group=is_group,
                maker=user if origin.team else "",
                terms=terms[name],
                conditions=conditions,
                restores=not is_change,
            )
            if new and not terms[name].has_expired(now):
                recipients = sorted(set(new) - told)
                await notify_of_share(self._common, user, recipients, stored)
                for guest in filter(is_guest, recipients if is_group and sends_mail else [name]):
                    url = Address(origin.owner, stored.id).url
                    details = _details((await self._common.people.get(user)).label, terms[name])
                    await guests.tell(user, guest, stored.name, url, details=details)
                if sends_mail and (mailed := [x for x in recipients if not is_guest(x)]):
                    await self._send_notices(user, mailed, stored, terms[name])
                told.update(recipients)

    async def delete_share(self, user: str, share_id: str) -> None:
        """End a share. Raises NoSuchShare."""
        given = await self.find_share(user, share_id)
        await given.origin.shares.unshare(given.access.entry_id, given.access.user)

    async def create_link(
        self,
        user: str,
        entry: Entry,
        *,
        last_day: date | None,
        password: str,
        can_upload: bool,
        options: Options = UNCHANGED,
        zone: tzinfo | None = None,
        allows_past: bool = False,
    ) -> ManagedShare[Link]:
        """Create a link that works until the end of `last_day` in `zone`, by default the user's.

        An empty password sets none. For `allows_past`, see `share`.
        """
        origin, stored = await self.origin(user, entry)
        limits = Limits(last_day=last_day, password=password, zone=zone, allows_past=allows_past)
        limited = await limits.apply(self._common, user, Link(stored.id, created=0.0), CannotShare)
        if not can_upload:
            await self._files.save_waiting_edits(origin.owner, stored)
        link = await origin.shares.create_link(
            stored,
            expires=limited.expires,
            password_hash=limited.password_hash,
            can_upload=can_upload,
            creator=user if origin.team else "",
            **options.link_fields(),
        )
        return ManagedShare(origin, link)

    async def change_link(
        self,
        user: str,
        token: str,
        *,
        last_day: date | UnsetType | None = UNSET,
        password: str | UnsetType = UNSET,
        can_upload: bool | UnsetType = UNSET,
        options: Options = UNCHANGED,
        zone: tzinfo | None = None,
        allows_past: bool = False,
        expected: Link | None = None,
    ) -> ManagedShare[Link]:
        """Change the given settings of a public link, see `create_link`.

        An orphaned link becomes this user's. With `expected`, raises Conflict unless that is the stored link.
        """
        given = await self.find_link(user, token)
        old = (expected or given.access).linked(given.origin.owner)
        limits = Limits(last_day=last_day, password=password, zone=zone, allows_past=allows_past)
        link = await limits.apply(self._common, user, old.link, CannotShare)
        if can_upload is not UNSET:
            link = msgspec.structs.replace(link, can_upload=can_upload)
        link = msgspec.structs.replace(link, **options.link_fields()).consistent()
        check_link_target(link, (await self._files.tree(old.owner).find_id(link.entry_id))[1])
        change = await FILE_LINK.change(self._common, user, old, link, takes_over=True)
        try:
            await FileLinks(self._files.trees).store(old, change.link)
        except Conflict as conflict:
            if expected:
                raise
            raise CannotShare(tr("this link was changed at the same time")) from conflict
        await change.record(user)
        return ManagedShare(given.origin, change.link)

    async def delete_link(self, user: str, token: str) -> None:
        """Delete a link. Raises NoSuchLink."""
        await (await self.find_link(user, token)).origin.shares.delete_link(token, user)

    async def _origins_at(self, user: str, place: Place[Read]) -> list[Origin]:
        """Return the origin that has a folder, unless the user may not share its files."""
        if place.tree.user == user:
            return [self._own(user)]
        team = await self._files.home(user).teams.at(place)
        return [self._of_team(team)] if team and team.can_edit else []

    def _own(self, user: str) -> Origin:
        return Origin(user, self._files.shares(user))

    def _of_team(self, team: Team) -> Origin:
        return Origin(team.group.name, Shares(team.place.require(Manage).tree), team)

    async def _is_orphaned(self, given: ManagedShare[Share | Link], accounts: ReadAhead) -> bool:
        team, link = given.origin.team, given.access
        if team is None or not isinstance(link, Link):
            return False
        for maker in FILE_LINK.makers(team.group, link):
            accounts.keep(USER_ROWS.open(accounts, maker))
        return await FILE_LINK.is_orphaned(
            accounts, team.group, link, self._common.environment.now()
        )

    async def _check_recipient(
        self, user: str, origin: Origin, entry: Entry, name: str
    ) -> tuple[str, ...] | None:
        """Return the members of a group, or None for a user or guest. Raises CannotShare."""
        if name == AUDIENCE:
            raise CannotShare(tr("the share with a channel or event can only be removed"))
        # A member could keep access through such a share after leaving the group.
        members = origin.team.group.members if origin.team else ()
        if members and (name in (user, origin.owner) or (entry.is_team_folder and name in members)):
            raise CannotShare(
                tr("{name} already has access through the team folder", name=account_name(name))
            )
        if name == user:
            raise CannotShare(tr("this file or folder is yours"))
        if is_outsider(name) or await self._common.accounts.exists(name):
            return None
        group = await find_group(self._common.table, name)
        if group is None:
            raise CannotShare(tr("there is no user “{name}”, and no such group", name=name))
        return group.members

    async def _may_send_notice(self, user: str) -> bool:
        """Count a mail that a user causes, or tell the user that the limit is reached."""
        try:
            await self._common.throttle.take(NOTICE_LIMIT, user)
        except TooManyAttempts:
            notification = undelivered(
                f"shares-{day_of(self._common.environment.now())}",
                tr("No more emails about your shares will be sent today"),
                tr("You have reached the daily limit for these emails. The shares still work."),
                "/files/",
            )
            await self._common.notifications.add(user, notification)
            return False
        return True

    async def _send_notices(
        self, user: str, recipients: Sequence[str], entry: Entry, terms: Terms
    ) -> None:
        person = await self._common.people.get(user)
        username = self._common.renamed.username(user)
        who = f"{person.full_name} ({username})" if person.full_name else username
        paragraphs = [
            tr(
                "{person} shared the folder “{name}” with you. You can find it in your files:",
                person=who,
                name=entry.name,
            )
            if entry.is_folder
            else tr(
                "{person} shared the file “{name}” with you. You can find it in your files:",
                person=who,
                name=entry.name,
            ),
            f"{self._common.http.lb_url.rstrip('/')}/files/",
            *_details(person.label, terms),
        ]
        text = Listed.of([Listed.of(paragraphs, "\n\n"), "\n"], "")
        for recipient in recipients:
            if not await self._may_send_notice(user):
                return
            self._notify(
                recipient,
                tr("{person} shared “{name}” with you", person=person.label, name=entry.name),
                text,
            )


def _details(author: str, terms: Terms) -> list[str]:
    """Return the paragraphs of a mail with the last day and the note of a share."""
    paragraphs: list[str] = []
    if last_day := last_day_of(terms.expires):
        paragraphs.append(tr("Access expires after {day}.", day=day_message(last_day)))
    if terms.note:
        paragraphs += [tr("Note from {user}:", user=author), terms.note]
    return paragraphs


async def _shares_of(trees: Trees, entry_id: str, owner: str) -> list[Share]:
    return await trees.shares(owner).grants(entry_id)


async def _links_of(trees: Trees, owner: str) -> list[Link]:
    return await trees.shares(owner).links()
