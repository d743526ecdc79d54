"""The team folders as a member sees them: where they are, and their trash.

A *team folder* holds the files of a group, and is mounted in the root of each member, see `team_folders`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec
from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Edit, Manage, Read, Right
from penncloud.services.files.history.trash import Trash, TrashedEntry, TrashPage
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.home.restored_folders import restore_and_reunite
from penncloud.services.files.tree.entries import (
    SEPARATOR,
    Entry,
    NoSuchEntry,
    NotOwner,
    is_team_folder_id,
    team_folder_id,
)
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import Group


@frozen
class Team:
    """A group's shared folder as seen by the member `user`, in whose root it appears as `name`.

    Ids of the trash are those of the group's tree. `Home` takes them as `place.seen_id` returns them.
    """

    group: Group
    user: str
    name: str
    place: Place[Read]

    @property
    def can_edit(self) -> bool:
        return self.place.can_edit

    @property
    def purgers(self) -> frozenset[str]:
        """The group's managers who can edit the team folder.

        If there are any, only they may permanently delete its trash and old file versions.
        """
        return self.group.editing_managers

    @property
    def can_purge(self) -> bool:
        return self.user in self.purgers if self.purgers else self.can_edit

    def tree_to_purge(self) -> Tree[Manage]:
        """Return the tree, if the user may delete its trash and versions. Raises ReadOnly, NotOwner."""
        if not self.can_purge:
            self.place.require(Edit)
            raise NotOwner(
                tr(
                    "only the managers of {group} can delete items permanently",
                    group=self.group.name,
                )
            )
        return self.place.require(Manage).tree

    async def trashed(self, cursor: str | None = None, limit: int = 200) -> TrashPage:
        """Return a page of the team folder's trash, with the paths at which the user saw the entries."""
        page = await Trash(self.place.tree).entries(cursor, limit)
        return evolve(page, entries=tuple(map(self._seen, page.entries)))

    async def find_trashed(self, trash_id: str) -> TrashedEntry:
        return self._seen(await Trash(self.place.tree).find(trash_id))

    async def restore(self, trash_id: str, names: Sequence[str] = ()) -> Entry:
        """Restore a deleted entry, or what has the path `names` in it. Raises NoSuchEntry, ReadOnly."""
        tree = self.place.require(Edit).tree
        trash_id = await Trash(tree).separate(trash_id, names)
        return self.place.seen(await restore_and_reunite(self.place.require(Manage).tree, trash_id))

    async def delete_forever(self, trash_ids: Iterable[str], names: Sequence[str] = ()) -> None:
        """Permanently delete items in the team's trash, or only the subpath `names` inside them."""
        trash = Trash(self.tree_to_purge())
        await trash.delete_forever([await trash.separate(each, names) for each in trash_ids])

    def _seen(self, trashed: TrashedEntry) -> TrashedEntry:
        return msgspec.structs.replace(trashed, path=(self.name, *trashed.path[1:]))


@frozen
class Teams:
    """The team folders of the groups that a user is a member of. A mere share of one does not count."""

    _places: Places

    async def all(self) -> list[Team]:
        """Return the user's team folders, ordered by group name."""
        folders = {
            owner: entry_id
            for owner, ids in await self._places.sharers()
            for entry_id in filter(is_team_folder_id, ids)
            if entry_id == team_folder_id(owner)
        }
        groups, names = await both(
            self._places.trees.storage.common.groups.find_all(sorted(folders)),
            self._places.names_in_root(tuple(folders.values())),
        )
        teams = (self._team(x, name) for x in groups if (name := names.get(folders[x.name])))
        return [each for each in teams if each is not None]

    async def get(self, group: str) -> Team:
        """Return the folder of a group. Raises NoSuchEntry."""
        if team := await self.find(group):
            return team
        raise NoSuchEntry(tr("you have no such team folder"))

    async def at(self, place: Place[Read]) -> Team | None:
        """Return the user's team folder that contains an already resolved folder, or None."""
        return await self.find(place.tree.user) if is_team_folder_id(place.shared) else None

    async def containing(self, folder_id: str) -> Team | None:
        """Return the user's team folder that contains this folder or deleted item, or None."""
        shared, _, _ = folder_id.rpartition(SEPARATOR)
        place = await self._places.find_shared(shared) if is_team_folder_id(shared) else None
        return None if place is None else await self.at(place)

    async def find(self, name: str) -> Team | None:
        """Return the folder of a group, or None if the user is no member."""
        own, folder_id = self._places.own, team_folder_id(name)
        group, mounts = await both(find_group(own.table, name), Locator(own).locations([folder_id]))
        return self._team(group, mounts[folder_id].name) if group and mounts else None

    def _team(self, group: Group, name: str) -> Team | None:
        """Return the folder of a group, which is mounted as `name`, if the user has access as a member."""
        user, folder_id = self._places.own.user, team_folder_id(group.name)
        if not group.has_folder or not (right := member_right(group, user)):
            return None
        # Who can edit shares in the name of the group. Deleting forever has an additional rule.
        right = Right.MANAGE if right >= Right.EDIT else Right.READ
        place = Place(self._places.trees.tree(group.name, user), folder_id, folder_id, right)
        return Team(group, user, name, place)
