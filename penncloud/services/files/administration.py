"""Lets administrators act on files in the name of a user. Each use is recorded in the audit log."""

from __future__ import annotations

from collections.abc import Sequence

from attrs import evolve, frozen

from penncloud.services.base.rights import SYSTEM
from penncloud.services.common import Common
from penncloud.services.files.home.teams import Team
from penncloud.services.files.public_forms import (
    Activity,
    Deleted,
    FileAccess,
    Share,
    path_text,
    public_access,
    public_activity,
    public_deleted,
    public_share,
    stored_trash_id,
)
from penncloud.services.files.service import Files
from penncloud.services.files.sharing import Sharing, id_of_share
from penncloud.services.identity.accounts import get_account
from penncloud.services.identity.guests.recipients import stored_name


@frozen
class FileAdministration:
    """Acts on files with a user's rights, for an administrator. Raises NoSuchAccount and Unavailable."""

    _common: Common
    _files: Files
    _sharing: Sharing

    async def activity(self, actor: str, user: str, path: str) -> list[Activity]:
        await get_account(self._common.table, user)
        found = await public_activity(self._files, user, path)
        await self._common.audit.record(actor, "read activity", user)
        return found

    async def shares(self, actor: str, user: str) -> list[Share]:
        await get_account(self._common.table, user)
        sharing = self._sharing
        given = await sharing.locate(await sharing.shares(await sharing.origins(user)))
        await self._common.audit.record(actor, "list shares", user)
        return list(map(public_share, given))

    async def access(self, actor: str, user: str, path: Sequence[str]) -> FileAccess:
        await get_account(self._common.table, user)
        listed = await self._sharing.access_list(user, await self._files.home(user).lookup(path))
        await self._common.audit.record(actor, "list access", f"{user}: {path_text(path)}")
        return await public_access(self._common, evolve(listed, viewer=SYSTEM))

    async def share(
        self, actor: str, user: str, path: Sequence[str], names: Sequence[str], *, can_edit: bool
    ) -> None:
        await get_account(self._common.table, user)
        entry = await self._files.home(user).lookup(path)
        # A command knows the URL of the cloud, which a mail contains, only if it names guests.
        await self._sharing.share(
            user, entry, names, can_edit=can_edit, sends_mail=False, is_command=True
        )
        await self._common.audit.record(
            actor, f"share with {', '.join(names)}", f"{user}: {path_text(path)}"
        )

    async def end_share(self, actor: str, user: str, path: Sequence[str], recipient: str) -> str:
        """End a share. Return a sentence about the access that the recipient keeps, or ""."""
        await get_account(self._common.table, user)
        entry = await self._files.home(user).lookup(path)
        name = await stored_name(self._common.guests, recipient)
        await self._sharing.delete_share(user, id_of_share(entry, name))
        listed = await self._sharing.access_list(user, entry)
        kept = await self._sharing.remaining_access(evolve(listed, viewer=SYSTEM), name)
        target = f"{user}: {path_text(path)}" + (f" ({kept})" if kept else "")
        await self._common.audit.record(actor, f"end share with {recipient}", target)
        return kept

    async def trash(self, actor: str, user: str, group: str) -> list[Deleted]:
        """Return all entries in the trash of a team folder."""
        team = await self._team(user, group)
        page = await team.trashed()
        found = await public_deleted(self._common.people, page.entries)
        while page.cursor:
            page = await team.trashed(page.cursor)
            found += await public_deleted(self._common.people, page.entries)
        await self._common.audit.record(actor, f"list trash as {user}", group)
        return found

    async def restore(self, actor: str, user: str, group: str, trash_id: str) -> str:
        """Restore an entry from a team folder's trash, and return its new path."""
        entry = await (await self._team(user, group)).restore(stored_trash_id(trash_id))
        folder = await self._files.home(user).folder(entry.folder)
        await self._common.audit.record(actor, f"restore from trash as {user}", group)
        return path_text((*folder.names, entry.name))

    async def purge(self, actor: str, user: str, group: str, trash_id: str) -> str:
        """Permanently delete an entry in a team folder's trash, and return its former path."""
        team = await self._team(user, group)
        trashed = await team.find_trashed(stored_trash_id(trash_id))
        await team.delete_forever([trashed.id])
        await self._common.audit.record(actor, f"delete from trash as {user}", group)
        return path_text((*trashed.path, trashed.entry.name))

    async def _team(self, user: str, group: str) -> Team:
        await get_account(self._common.table, user)
        return await self._files.home(user).teams.get(group)
