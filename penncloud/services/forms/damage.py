"""Finds the forms and their files to which damaged cells belong, see `base.damaged_items`."""

from __future__ import annotations

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.damaged_items import (
    DamagedItem,
    ItemFinder,
    ItemSearch,
    scan_readable,
    source,
)
from penncloud.services.base.records import Row
from penncloud.services.base.trash_list import latest_entries
from penncloud.services.forms.rows import (
    FILES,
    FORM,
    FORM_ROWS,
    ID_CHARS,
    OWNED,
    OWNER_ROWS,
    TRASHED,
    Form,
)
from penncloud.store.table import Table


@frozen
class FormFinder(ItemFinder):
    _table: Table

    async def find_items(self, search: ItemSearch) -> None:
        async for owner in search.owners():
            listed = OWNER_ROWS.open(self._table, owner)
            ids = {each[-ID_CHARS:] for each in await listed.keys(OWNED)}
            ids.update([each async for _, each in latest_entries(listed)])
            for form_id in sorted(ids):
                with skipping_lost():
                    await _find_files(search, FORM_ROWS.open(self._table, form_id))
        for form_id, cells in search.rows_of(FORM_ROWS):
            with skipping_lost():
                if form := await _read_form(FORM_ROWS.open(self._table, form_id)):
                    name = tr("responses to the form “{title}”", title=form.design.title)
                    search.add(
                        DamagedItem(name=name, cells=cells, owner=form.owner, url=_url(form))
                    )


async def _find_files(search: ItemSearch, row: Row) -> None:
    async for file in scan_readable(row, FILES):
        cells = await search.chunks_of(file.value.blob)
        if cells and (form := await _read_form(row)):
            name = tr(
                "the file “{name}” in a response to the form “{title}”",
                name=file.value.name,
                title=form.design.title,
            )
            item = DamagedItem(
                name=name,
                cells=cells,
                owner=form.owner,
                url=_url(form),
                sources=[source(row, file)],
            )
            search.add(item)
    await search.add_garbage(row)


async def _read_form(row: Row) -> Form | None:
    form, trashed = await row.read_many((FORM, TRASHED))
    return trashed.value.form if trashed.value else form.value


def _url(form: Form) -> str:
    return f"/forms/{form.id}/results"
