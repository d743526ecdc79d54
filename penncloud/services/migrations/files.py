"""The conversions of files, with their shares and links."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, partial
from typing import Final

from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.trees import Trees
from penncloud.services.migrations import files_shares
from penncloud.services.migrations.converter import Converter
from penncloud.services.migrations.failures import run_steps
from penncloud.services.migrations.files_counters import count_folder_sizes, count_used
from penncloud.services.migrations.files_favourites import convert_favourites
from penncloud.services.migrations.files_index import build_indexes, delete_old_names
from penncloud.services.migrations.files_team_folders import take_over_namesake
from penncloud.services.migrations.files_transfers import (
    ABANDONED_FOLDERS,
    EARLIER_TRANSFERS,
    end_exposing_links,
    pass_on_abandoned_folders,
)

# The data versions since which these cells are complete.
_COUNTED: Final = 3
_FILES_INDEXED: Final = 6
_LINKS_INDEXED: Final = 9


class FilesConverter(Converter):
    feature = "files"

    @cached_property
    def _trees(self) -> Trees:
        return self._common.feature(FilesFeature).files.trees

    async def convert_old_owner(self, owner: str, version: int) -> None:
        table, tree = self._common.table, self._trees.as_owner(owner)
        if not await tree.row.has_any():
            return
        steps = [
            partial(files_shares.move_grant_limits, table, owner),
            partial(files_shares.add_tagged_makers, table, owner),
            partial(files_shares.move_link_limits, table, owner),
        ]
        if version < _LINKS_INDEXED:
            steps.append(partial(files_shares.index_links, table, owner))
        if version < _COUNTED:
            steps += [partial(count_used, tree), partial(count_folder_sizes, tree)]
        is_indexed = version >= _FILES_INDEXED
        if not is_indexed:
            steps.append(partial(build_indexes, tree))
        steps.append(partial(convert_favourites, tree, is_indexed=is_indexed))
        steps.append(partial(delete_old_names, tree))
        steps.append(partial(take_over_namesake, tree))
        await run_steps(*steps)

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {
            EARLIER_TRANSFERS: partial(end_exposing_links, self._trees),
            ABANDONED_FOLDERS: partial(pass_on_abandoned_folders, self._trees),
        }
