"""The shares of files, for pausing them at a revocation."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.records import name_of
from penncloud.services.common import Common
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.entries import NoSuchEntry
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.waiting_edits import WaitingEdits
from penncloud.services.identity.given_access import (
    Given,
    GivenSource,
    given_id,
    share_label,
)
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.guests.recipients import recipient_names


@frozen(eq=False)
class GivenFiles(GivenSource):
    """The `GivenSource` of files and folders. Resuming raises CannotShare while edits have to wait."""

    _common: Common
    _trees: Trees

    async def given(self, owner: str) -> list[Given]:
        common, now = self._common, self._common.environment.now()
        grants = await common.grants.given(FILES, owner)
        grants = [x for x in grants if not x.audience and not x.terms.has_expired(now)]
        if not grants:
            return []
        paths = await self._paths(owner, {x.item for x in grants})
        names = await recipient_names(common.guests, common.renamed.username, grants)
        return [self._share(x, paths[x.item], names[x.grantee]) for x in grants]

    async def _paths(self, owner: str, ids: set[str]) -> dict[str, str]:
        entries = await Locator(self._trees.tree(owner)).entries(ids)
        paths = {entry.id: "/".join((*folder.names, entry.name)) for folder, entry in entries}
        return {each: paths.get(each) or tr("A deleted item") for each in ids}

    def _share(self, grant: Grant, path: str, recipient: str) -> Given:
        return Given(
            id=given_id(grant.owner, f"{grant.item}:{grant.grantee}"),
            label=share_label(path, recipient, can_edit=grant.can_edit),
            makers=set(map(name_of, grant.makers)),
            opened_s=grant.opened,
            is_paused=grant.is_paused,
            pause=partial(self._pause_share, grant),
            resume=partial(self._resume_share, grant),
        )

    async def _pause_share(self, grant: Grant) -> None:
        await self._common.grants.pause(FILES, grant)
        if grant.can_edit:
            await self._trees.shares(grant.owner).remove_ended_locks()

    async def _resume_share(self, grant: Grant, user: str) -> None:
        await self._save_waiting_edits(grant.owner, grant.item)
        if await self._common.grants.resume(FILES, grant, user):
            shares = self._trees.shares(grant.owner)
            mount = shares.mount_for_group if grant.is_group else shares.mount_for_member
            await mount(grant.item, grant.grantee)

    async def _save_waiting_edits(self, owner: str, entry_id: str) -> None:
        tree = self._trees.direct.tree(owner)
        with suppress(NoSuchEntry):
            _, entry = await tree.find_id(entry_id)
            await self._common.offered(WaitingEdits).save(tree, entry)
