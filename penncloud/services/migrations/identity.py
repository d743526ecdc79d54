"""The conversions of users, groups and grants."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from penncloud.services.base.records import lacks_digest
from penncloud.services.identity.rows import GROUP_ROW, GROUPS, read_group
from penncloud.services.migrations.converter import Converter
from penncloud.services.migrations.failures import convert_each, run_steps
from penncloud.services.migrations.identity_grants import add_tagged_makers, index_grants
from penncloud.services.migrations.identity_names import end_overtaken_deletions, tag_released_names
from penncloud.store.table import Conflict

# The data versions since which these indexes are complete.
_MEMBERSHIPS_INDEXED: Final = 4
_PEOPLE_INDEXED: Final = 7


class IdentityConverter(Converter):
    feature = "identity"

    async def convert_old_cloud(self, version: int) -> None:
        await run_steps(
            partial(end_overtaken_deletions, self._common),
            partial(tag_released_names, self._common),
            partial(self._convert_groups, version),
        )

    async def convert_old_owner(self, owner: str, version: int) -> None:
        steps = [partial(add_tagged_makers, self._common.table, owner)]
        if version < _MEMBERSHIPS_INDEXED:
            steps.append(partial(index_grants, self._common, owner))
        if version < _PEOPLE_INDEXED:
            steps.append(partial(self._common.people.follow, owner))
        await run_steps(*steps)

    async def _convert_groups(self, version: int) -> None:
        """Convert all groups. This comes before the owners, because each user's groups follow from it."""
        names = await GROUP_ROW.open(self._common.table).keys(GROUPS)
        await convert_each(names, partial(self._convert_group, version))

    async def _convert_group(self, version: int, name: str) -> None:
        if version < _MEMBERSHIPS_INDEXED:
            await self._common.groups.follow(name)
        slot = await read_group(self._common.table, name)
        if lacks_digest(slot):
            with suppress(Conflict):  # Every write adds the digest.
                await GROUP_ROW.open(self._common.table).mutate(slot.replace(slot.value))
