"""The table in a form that imports people: where it comes from, and what the user says about its columns.

The templates are `table_fields.html` and `columns_question.html`.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Mapping, Sequence
from datetime import tzinfo
from typing import Annotated, Final

from attrs import frozen
from msgspec import Meta

from penncloud.platform.i18n import tr
from penncloud.services.cooperation import ResponseLinks, TableSource
from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.formats.readings import Reading, readings_of
from penncloud.services.formats.tables.columns import NO_CHOICES, BadColumns, Choices, find_table
from penncloud.services.formats.tables.fields import Field, Layout
from penncloud.services.formats.tables.records import MAX_COLUMNS, Table, TableColumn
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.sheets.imported_workbooks import without_workbook
from penncloud.web.core.context import WebContext
from penncloud.web.core.encodings import TextUpload
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

_SHOWN_ROWS: Final = 5
_SHOWN_CHARS: Final = 60
_SOURCE_FIELDS: Final = ("link", "responses")

# The `columns` of a request to the API.
ChosenColumns = Annotated[
    dict[str, str],
    Meta(
        max_length=MAX_COLUMNS,
        description="The fields of columns, by their headings or their numbers from 1.",
        examples=[{"Who": "name", "3": "ignore"}],
    ),
]


async def answered_forms(context: WebContext, request: WebRequest) -> Mapping[str, str]:
    """Return the forms that the macro `link_field` offers: their titles, by their links."""
    forms: dict[str, str] = {}
    for each in context.cloud.all_offered(ResponseLinks):
        forms |= await each.answered_forms(request.login.name)
    return forms


@frozen
class TableUpload:
    """A form with a table: as a file, as the link of a file or a form, or sent again by a question.

    `text.data` is empty if it has none of these. A workbook has become text, and `remark` may say how.
    """

    text: TextUpload
    remark: str

    @classmethod
    async def read(
        cls,
        context: WebContext,
        request: WebRequest,
        sent: tuple[Form, bytes],
        max_bytes: int,
        find_readings: Callable[[bytes], Sequence[Reading]] = readings_of,
    ) -> TableUpload:
        """Read the result of `form_with_file`. Raises NotATable, WebError."""
        form, data = sent
        fields = {
            name: values for name, values in form.fields.items() if name not in _SOURCE_FIELDS
        }
        link = form.text("link", "").strip() or form.text("responses", "")
        user = request.login.name
        if link and not data:
            linked = await read_linked(context, user, time_zone(request), link, max_bytes)
            data = linked.data
            if linked.codec and not linked.codec.startswith("utf-"):
                fields["encoding"] = [linked.codec]
        file = await without_workbook(context.environment, context.renderer, user, data)
        return cls(
            await TextUpload.read(context, Form(fields), file.data, find_readings), file.remark
        )


async def read_linked(
    context: WebContext, user: str, zone: tzinfo, link: str, max_bytes: int
) -> TableFile:
    """Return the file or the form's responses behind a link. Raises NotATable."""
    # `urlsplit` refuses some of the others.
    if "[" not in link and "]" not in link and link.isascii():
        for source in context.cloud.all_offered(TableSource):
            if file := await source.read(user, link, zone, max_bytes):
                return file
    raise NotATable(tr("this is not the link of a file or a form in this cloud"))


@frozen
class ColumnsView:
    """A table with the meaning of its columns, as the macro `columns_field` shows it.

    is_answered: the form has come with the user's choices for this table.
    problem: why these choices are not possible. Then `table` has the proposal.
    """

    table: Table
    choices: Choices
    fields: Sequence[Field]
    rows: Sequence[Sequence[str]]
    digest: str
    is_answered: bool
    problem: BadColumns | None

    @classmethod
    async def read(cls, context: WebContext, form: Form, text: str, layout: Layout) -> ColumnsView:
        """Find the table in a text, with the choices that a form has for it."""
        return await context.environment.run_in_thread(cls._read, form, text, layout)

    @classmethod
    def _read(cls, form: Form, text: str, layout: Layout) -> ColumnsView:
        # Choices for another text are dropped. Browsers change the line ends of a text area.
        digest = hashlib.sha256("".join(text.split()).encode(errors="replace")).hexdigest()
        is_answered = form.text("columns_of", "") == digest
        choices = _choices_in(form) if is_answered else NO_CHOICES
        problem = None
        try:
            table = find_table(text, layout, choices)
            if choices.fields:
                _check_needs(table, layout)
        except BadColumns as error:
            table, problem = find_table(text, layout), error
        rows = [[x[:_SHOWN_CHARS] for x in row.cells] for row in table.first_rows(_SHOWN_ROWS)]
        return cls(
            table=table,
            choices=choices,
            fields=list(layout.choices.values()),
            rows=rows,
            digest=digest,
            is_answered=is_answered,
            problem=problem,
        )

    @property
    def columns(self) -> list[TableColumn]:
        return self.table.shown_columns

    def selected(self, column: TableColumn) -> str:
        return self.choices.fields.get(column.index, column.field.name)

    def ask(
        self,
        context: WebContext,
        request: WebRequest,
        upload: TableUpload,
        back_url: str,
        problem: str = "",
    ) -> bytes:
        """Render a page that shows the columns, and sends the form again with the user's choices."""
        own = ("csrf", "resent_file", "columns_of", "column-", "has_headings", "encoding")
        resent = [
            (name, value)
            for name, values in upload.text.form.fields.items()
            if not name.startswith(own)
            for value in values
        ]
        resent.append(("encoding", upload.text.codec))
        if upload.text.data:
            resent.append(("resent_file", base64.b64encode(upload.text.data).decode()))
        return context.page(
            request,
            "columns_question.html",
            problem,
            view=self,
            resent=resent,
            remark=upload.remark,
            back_url=back_url,
        )


def _check_needs(table: Table, layout: Layout) -> None:
    needed = [layout.choices[each] for each in layout.needs]
    if needed and not table.columns_of(*needed):
        raise BadColumns(tr("choose the column that has the email addresses"))


def _choices_in(form: Form) -> Choices:
    fields: dict[int | str, str] = {
        index: name for index in range(MAX_COLUMNS) if (name := form.text(f"column-{index}", ""))
    }
    # The check box follows a hidden field, which tells that it was shown.
    sent = form.all("has_headings")
    return Choices(fields, "yes" in sent if sent else None)
