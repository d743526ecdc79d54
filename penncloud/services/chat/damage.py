"""Finds the attachments and messages to which damaged cells belong, see `base.damaged_items`."""

from __future__ import annotations

from functools import partial

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.damaged_items import (
    DamagedItem,
    ItemFinder,
    ItemSearch,
    day_of,
    scan_readable,
    source,
)
from penncloud.services.base.records import WHOLE_ROW
from penncloud.services.base.text_index.index import INDEX_STATE
from penncloud.services.base.trash_list import latest_entries
from penncloud.services.chat.indexing import INDEX_ROWS, INDEXING
from penncloud.services.chat.model import DIRECTORY, GENERAL_ID, INFO, channel_in, channel_row
from penncloud.services.chat.posting.attachments import FILES, UNSENT
from penncloud.services.chat.trash import TRASH_ROW
from penncloud.services.common import Common


@frozen
class AttachmentFinder(ItemFinder):
    _common: Common

    async def find_items(self, search: ItemSearch) -> None:
        for channel_id, cells in search.rows_of(INDEX_ROWS):
            search.add_derived(cells, partial(self._index_again, channel_id))
        for channel_id in await self._channel_ids() if search.has_chunks else ():
            if search.has_chunks:
                with skipping_lost():
                    await self._find_in_channel(search, channel_id)

    async def _channel_ids(self) -> list[str]:
        table = self._common.table
        ids = {each.decode() for each in await DIRECTORY.open(table).values(WHOLE_ROW)}
        ids.update([each async for _, each in latest_entries(TRASH_ROW.open(table))])
        return sorted({GENERAL_ID, *ids})

    async def _find_in_channel(self, search: ItemSearch, channel_id: str) -> None:
        row = channel_row(self._common.table, channel_id)
        for span in (FILES, UNSENT):
            async for found in scan_readable(row, span):
                file = found.value
                if cells := await search.chunks_of(file.blob):
                    channel = channel_in(await row.read(INFO), channel_id)
                    name = tr(
                        "the chat attachment “{name}” of {day}",
                        name=file.attachment.name,
                        day=day_of(file.uploaded),
                    )
                    item = DamagedItem(
                        name=name,
                        cells=cells,
                        owner=file.uploader,
                        url=channel.url() if channel else "",
                        sources=[source(row, found)],
                    )
                    search.add(item)
        await search.add_garbage(row)

    async def _index_again(self, channel_id: str) -> None:
        # The job deletes the segments that no state lists.
        await INDEX_ROWS.open(self._common.table, channel_id).delete(INDEX_STATE)
        await self._common.jobs.schedule(INDEXING, channel_id)
