"""`Book`: a parsed xlsx workbook, and the operations on it.

- An operation has the same effect here as in static/js/sheets/workbook.js. One that does not fit any more,
  such as one for a removed sheet, is skipped.
- Operations change the texts of formulas, but not their values. `calculation` does that afterwards.
- During a series of insertions and deletions, the formulas of cells lag behind. `_shift_formulas` updates
  them before anything else reads them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from io import BytesIO
from itertools import count
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from penncloud.services.formats import stored_results
from penncloud.services.sheets import engine, model, references
from penncloud.services.sheets.model import Cell, Content, Trusted, Value
from penncloud.services.sheets.protocol import Refused
from penncloud.services.sheets.references import overlap
from penncloud.services.sheets.xlsx import (
    attachments,
    comments,
    copying,
    drawings,
    formulas,
    layout,
    markup,
)
from penncloud.services.sheets.xlsx.charts import count_charts, editable_references, read_theme
from penncloud.services.sheets.xlsx.contents import contents_of, values_of
from penncloud.services.sheets.xlsx.leftovers import remove_leftovers
from penncloud.services.sheets.xlsx.leftovers.links import remove_from_replaced_cells
from penncloud.services.sheets.xlsx.leftovers.pivot_cells import (
    SourceValues,
    clearing_outdated,
    source_values,
)
from penncloud.services.sheets.xlsx.leftovers.sources import Sources
from penncloud.services.sheets.xlsx.linked_results import mark_up_to_date
from penncloud.services.sheets.xlsx.markup import child, integer
from penncloud.services.sheets.xlsx.package import Link, Package
from penncloud.services.sheets.xlsx.parts import list_parts
from penncloud.services.sheets.xlsx.printing import read_setup
from penncloud.services.sheets.xlsx.rules import Rules
from penncloud.services.sheets.xlsx.strings import Strings
from penncloud.services.sheets.xlsx.styles import Styles
from penncloud.services.sheets.xlsx.tables import Renamed, Table, replace_references, tables_of
from penncloud.services.sheets.xlsx.totals import ends_with_totals
from penncloud.services.sheets.xlsx.worksheet import (
    Cells,
    Formula,
    StoredCell,
    WorkbookContext,
    Worksheet,
    shortest,
)

_ORDER: Final = ("sheets", "functionGroups", "externalReferences", "definedNames", "calcPr")
_EMPTY_BOOK: Final = "<bookViews><workbookView/></bookViews><sheets/>"
_FILTER_NAME: Final = "_xlnm._FilterDatabase"
_MAX_NAME_LENGTH: Final = 31
# Without "(", because a function can stand for a LAMBDA.
_READS_STYLES: Final = re.compile(r"CELL|ISDATE", re.IGNORECASE)
_VOLATILE: Final = re.compile(r"\b(NOW|TODAY|RAND(ARRAY|BETWEEN)?)\b", re.IGNORECASE)
_METADATA: Final = (
    "metadataTypes",
    "metadataStrings",
    "mdxMetadata",
    "futureMetadata",
    "cellMetadata",
)
_SPILL_FLAGS: Final = """
    copy pasteAll pasteValues merge splitFirst rowColShift clearFormats clearComments assign coerce cellMeta
"""
_SPILL_METADATA: Final = (
    b'<futureMetadata name="XLDAPR" count="1"><bk><extLst><ext uri="{bdbb8cdc-fa1e-496e-a857-3c3f30c029c3}">'
    b'<xda:dynamicArrayProperties fDynamic="1" fCollapsed="0"'
    b' xmlns:xda="http://schemas.microsoft.com/office/spreadsheetml/2017/dynamicarray"/>'
    b"</ext></extLst></bk></futureMetadata>"
)
# After these, `dependents` can tell which results are outdated.
_TRACKED: Final = (
    model.SetCells,
    model.SetStyle,
    model.Resize,
    model.Freeze,
    model.SetFilter,
    model.SetRule,
    model.SetComment,
    model.ChartOperation,
    model.HideSheet,
)
# Gets a formula, its sheet if it has one, and its row.
_Rewrite = Callable[[str, Worksheet | None, int], str]


class Book:
    """A parsed xlsx workbook that can be edited and saved.

    Raises Refused, and whatever the libraries raise for a damaged file.
    """

    def __init__(self, content: bytes, max_cells: int) -> None:
        package = self._package = Package(content)
        self._part = package.require("", "officeDocument", "xl/workbook", "workbook", _EMPTY_BOOK)
        self._root = package.tree(self._part)
        self._entries = child(self._root, "sheets")  # also those that have only a chart
        self._styles = Styles(package, self._part)
        is_from_1904 = markup.is_true(markup.attribute(self._root, "workbookPr", "date1904"))
        self.shared = WorkbookContext(
            package, Strings(package, self._part), len(self._styles), is_from_1904, max_cells
        )
        if len(self._entries) > model.MAX_SHEETS:
            raise Refused("too_large")
        if len({integer(each.get("sheetId")) for each in self._entries}) < len(self._entries):
            # Operations name sheets by their ids, which this file repeats.
            for number, entry in enumerate(self._entries, 1):
                entry.set("sheetId", str(number))
        links = {each.id: each for each in package.links(self._part)}
        linked = [
            (x, links[link_id]) for x in self._entries if (link_id := markup.relationship_id(x))
        ]
        self.sheets = [
            Worksheet(self.shared, entry, link.part)
            for entry, link in linked
            if link.kind not in ("chartsheet", "dialogsheet")
        ]
        self._tables = [table for each in self.sheets for table in tables_of(each)]
        self._definitions: dict[tuple[int | None, str], str] | None = None
        self._shifts: list[model.Insert | model.Delete] = []  # see `_shift_formulas`
        self.trusted_values = self._trusted_values()  # until an operation
        self.has_stamp = package.has_stamp(engine.digest())  # This calculator has saved it.
        if self.has_stamp:
            self.mark_calculated()
        if not content:
            self._add_sheet(model.AddSheet(1, "Sheet1", 0))
        if not self.sheets or len({link.part for _, link in linked}) < len(linked):
            raise Refused("damaged")

    def _calculation_settings(self) -> dict[str, str]:
        return next((each.attrib for each in self._root.iterfind("calcPr")), {})

    def _trusted_values(self) -> Trusted:
        """Return which of the file's stored formula results to trust over recalculation: all, kept or none.

        Also mark the linked formulas, see `mark_up_to_date`.
        """
        settings = self._calculation_settings()
        cells = [cell for sheet in self.sheets for _, _, cell, _ in sheet.formulas()]
        found = [cell.formula for cell in cells if cell.formula]
        if stored_results.are_ours(settings):
            is_stamped = self._package.has_any_stamp()
            has_links = is_stamped and mark_up_to_date(found, self.names(), settings)
            with_values = (cell.formula for cell in cells if cell.value is not None)
            has_uncertain = any(each and each.is_uncertain for each in with_values)
            return "kept" if has_links or has_uncertain else "none"
        # Libraries that do not calculate store 0 or nothing for each formula.
        if stored_results.are_current(settings) and any(cell.value for cell in cells):
            mark_up_to_date(found, self.names(), settings)
            return "all"
        return "none"

    def has_own_results(self) -> bool:
        """Return whether our formula engine saved the file, and every formula has a reliable result."""
        return self.has_stamp and all(
            cell.value is not None and not formula.is_uncertain and not formula.disputed
            for sheet in self.sheets
            for _, _, cell, formula in sheet.formulas()
        )

    def has_formulas(self) -> bool:
        rows = (row for sheet in self.sheets for row in sheet.cells.values())
        return any(cell.formula for row in rows for cell in row.values())

    def mark_calculated(self) -> None:
        for sheet in self.sheets:
            sheet.edits = set()

    def mark_outdated(self) -> None:
        for sheet in self.sheets:
            sheet.edits = None

    def is_calculated(self) -> bool:
        """Return whether our formula engine has calculated every sheet, and no cell was edited since."""
        return all(each.edits == set() for each in self.sheets)

    def sheet_name(self, sheet_id: int) -> str:
        return next((each.name for each in self.sheets if each.id == sheet_id), "")

    def table(self, name: str) -> Table | None:
        return next((each for each in self._tables if each.name.lower() == name.lower()), None)

    def _table_around(self, sheet: Worksheet, row: int, column: int) -> str:
        """Return the name of the table that contains a cell, or ""."""
        cell = (row, column, row, column)
        return next(
            (x.name for x in self._tables if x.sheet is sheet and overlap(x.range, cell)), ""
        )

    def names(self) -> Iterator[model.Name]:
        ids = {str(at): integer(each.get("sheetId")) for at, each in enumerate(self._entries)}
        for each in self._root.iterfind("definedNames/definedName"):
            formula = markup.decode_text(each.text or "").removeprefix("=")
            yield model.Name(each.get("name", ""), formula, ids.get(each.get("localSheetId", "")))

    def definition(self, name: str, sheet: Worksheet) -> str | None:
        """Return the formula for which a defined name stands in a sheet."""
        if self._definitions is None:
            self._definitions = {
                (each.sheet, each.name.lower()): each.formula for each in self.names()
            }
        scope, _, name = name.lower().removeprefix("[0]!").rpartition("!")
        sheet_id = sheet.id
        if scope:
            sheet_name = references.unquote_sheet(scope)
            named = next((each for each in self.sheets if each.name.lower() == sheet_name), None)
            if named is None:
                return None
            sheet_id = named.id
        return self._definitions.get((sheet_id, name), self._definitions.get((None, name)))

    def range_test(self, sheet: Worksheet) -> formulas.IsRange:
        """Return a function that tells whether a reference or name in a sheet stands for several cells."""

        def is_range(token: formulas.Token) -> bool:
            text = token.text
            if text.endswith("]"):  # a part of a table, or an optional parameter of LAMBDA
                return "LAMBDA" not in token.calls and not re.search(
                    r"(?i)\[(@|#This Row|#Totals|#Headers)", text
                )
            if token.kind == "name":
                text = self.definition(text, sheet) or ""
            # A name for a function call or a text can have a colon too.
            return ":" in text.rpartition("!")[2] and not text.endswith((")", '"'))

        return is_range

    def apply(self, operations: Iterable[model.Operation]) -> None:
        for each in operations:
            is_shift = isinstance(each, model.Insert | model.Delete)
            continues_series = is_shift and self._shifts and each.sheet == self._shifts[0].sheet
            if not continues_series:
                self._shift_formulas()
            if not isinstance(each, _TRACKED):
                self.mark_outdated()
            self._apply(each)
            self.trusted_values = "none"
        self._shift_formulas()

    def _apply(self, operation: model.Operation) -> None:  # noqa: PLR0912 - one for each operation
        sheet = next((each for each in self.sheets if each.id == operation.sheet), None)
        if sheet is None:
            if isinstance(operation, model.CopySheet):
                self._copy_sheet(operation)
            elif isinstance(operation, model.AddSheet):
                self._add_sheet(operation)
            return
        match operation:
            case model.SetCells():
                self._set_cells(sheet, operation)
            case model.SetStyle(range=area, style=patch, clear=clear):
                sheet.restyle(
                    area, cache(lambda index: self._styles.patch(0 if clear else index, patch))
                )
                self.shared.style_count = len(self._styles)
            case model.Insert() | model.Delete():
                self._shift(sheet, operation)
            case model.Reorder(range=area) if operation.is_valid():
                sheet.reorder(operation)
                attachments.reorder(sheet, operation)
                self._update_tables(
                    sheet, lambda row, column: overlap((row, column, row, column), area)
                )
            case model.Resize():
                layout.resize(sheet, operation)
            case model.Merge(range=area) if overlap(area, area):  # The range is not empty.
                if operation.merged:
                    self._dissolve_tables(sheet, lambda table: overlap(table.range, area))
                layout.merge(sheet, operation)
            case model.Freeze():
                layout.freeze(sheet, operation.rows, operation.columns)
            case model.SetFilter():
                layout.set_filter(sheet, operation.filter)
                self._name_filter(sheet)
            case model.SetRule():
                Rules(sheet, self._styles).apply(operation)
            case model.SetComment():
                comments.apply(sheet, self._part, operation)
            case model.ChartOperation():
                drawings.apply(sheet, self._part, operation)
            case model.ExtendTable():
                self._extend_table(sheet, operation)
            case model.ExtendRanges():
                self._extend_ranges(sheet, operation)
            case model.RenameSheet():
                self._rename_sheet(sheet, operation.name)
            case model.MoveSheet():
                with self._arranging():
                    self._take_out(sheet)
                    self._put_in(sheet, operation.at)
            case model.HideSheet():
                self._hide_sheet(sheet, hidden=operation.hidden)
            case model.RemoveSheet() if len(self.sheets) > 1:
                self._remove_sheet(sheet)

    def _set_cells(self, sheet: Worksheet, operation: model.SetCells) -> None:
        cells = {
            (row, column): self._stored(sheet, row, column, x) for row, column, x in operation.cells
        }
        # The results of a formula that is replaced go with it.
        replaced = {at for at in cells if (x := sheet.get(*at)) and x.formula and x.formula.text}

        def is_torn(array: model.Range) -> bool:
            """Return whether results of an array formula are overwritten, but not the formula."""
            first_cell = array[:2]
            if references.size_of(array) == (1, 1) or first_cell in replaced:
                return False
            return any(each != first_cell and overlap(array, (*each, *each)) for each in cells)

        sheet.dissolve_arrays(is_torn)
        remove_from_replaced_cells(sheet, cells)
        for place, cell in cells.items():
            sheet.put(*place, cell)
        # A fixed array takes all cells of its range. One that spills takes only those sent with it.
        for place, cell in cells.items():
            if (formula := cell.formula) and formula.array:
                for row, column, other in sheet.within(formula.range_at(*place)):
                    if other is not cell and (not formula.spills or (row, column) in cells):
                        other.formula = None
                        other.is_result = True
        self._update_tables(sheet, lambda row, column: (row, column) in cells)

    def _stored(self, sheet: Worksheet, row: int, column: int, content: Content) -> StoredCell:
        """Convert an edit's value or formula to a cell as xlsx stores it. A bad formula becomes text."""
        content = content if isinstance(content, Cell) else Cell(content)
        cell = StoredCell(value=content.v, is_error=content.error)
        cell.is_result = content.result and not content.f
        if isinstance(content.v, int) and abs(content.v) > 2**53:
            cell.value = str(content.v)  # As a number, it would lose digits.
        elif isinstance(content.v, float):
            cell.value = shortest(content.v)  # as when the file is read again
        if not content.f:
            return cell
        tokens = formulas.tokenize(content.f)
        if not formulas.is_well_formed(tokens):
            return StoredCell(value=f"={content.f}")
        table = self._table_around(sheet, row, column)
        is_array = (
            bool(content.array)
            or content.spills
            or formulas.needs_arrays(tokens, self.range_test(sheet))
        )
        text = formulas.as_stored(tokens, table, is_array=is_array)
        cell.formula = Formula(text, is_new=not content.single, disputed=content.disputed)
        if is_array and table:
            cell.formula.array = (1, 1)  # Nothing spills within a table.
        elif is_array:
            cell.formula.array = content.array or (1, 1)
            cell.formula.spills = content.spills or not content.array
        if cell.formula.spills:
            cell.properties = {"cm": self._spill_metadata()}
        return cell

    def make_array(self, sheet: Worksheet, row: int, column: int, formula: Formula) -> Formula:
        """Turn a cell's formula into a dynamic (spilling) array formula, and return it."""
        old = sheet.require(row, column)
        typed = formulas.typed_text(formula.text)
        content = Cell(old.value, typed, error=old.is_error, spills=True)
        cell = self._stored(sheet, row, column, content)
        sheet.put(row, column, cell)
        return cell.formula or formula

    def _spill_metadata(self) -> str:
        """Return the index of the metadata record that marks a dynamic array formula for Excel."""
        root = self._package.tree(
            self._package.require(self._part, "sheetMetadata", "metadata", "metadata")
        )
        types, records = (child(root, tag, _METADATA) for tag in ("metadataTypes", "cellMetadata"))
        if types.find("*[@name='XLDAPR']") is None:
            flags = dict.fromkeys(_SPILL_FLAGS.split(), "1")
            SubElement(types, "metadataType", flags, name="XLDAPR", minSupportedVersion="120000")
            root.insert(list(root).index(records), markup.parse(BytesIO(_SPILL_METADATA)))
        kind = str([each.get("name") for each in types].index("XLDAPR") + 1)
        if records.find(f"bk/rc[@t='{kind}']") is None:
            SubElement(SubElement(records, "bk"), "rc", t=kind, v="0")
        for each in (types, records):
            each.set("count", str(len(each)))
        return str(list(records).index(records.findall(f"bk/rc[@t='{kind}']/..")[0]) + 1)

    def _rewrite(self, rewrite: _Rewrite) -> None:
        """Apply a rewrite function to all formulas of the file."""
        self.mark_outdated()
        self._shift_formulas()
        self._rewrite_cells(rewrite)
        self._rewrite_attachments(rewrite)

    def _rewrite_attachments(self, rewrite: _Rewrite) -> None:
        """Change the formulas outside of cells, such as those of names, rules and charts."""

        def within(sheet: Worksheet | None) -> Callable[[str], str]:
            return lambda text: rewrite(text, sheet, 0)

        self._definitions = None
        attachments.rewrite_tree(self._root, within(None))
        for part in self._package.related(self._part, "chartsheet"):
            attachments.rewrite_parts(self._package, part, within(None))
        for sheet in self.sheets:
            attachments.rewrite_tree(sheet.root, within(sheet))
            attachments.rewrite_parts(self._package, sheet.part, within(sheet))

    def _rewrite_cells(self, rewrite: _Rewrite) -> None:
        for sheet in self.sheets:
            for row, _, _, formula in sheet.formulas():
                if (text := rewrite(formula.text, sheet, row)) != formula.text:
                    formula.text = text
                    sheet.is_changed = True

    def _shift(self, sheet: Worksheet, shift: model.Insert | model.Delete) -> None:
        name = sheet.name
        self._dissolve_tables(sheet, lambda table: not table.survives(shift))
        attachments.shift(sheet, shift)
        sheet.shift(shift)
        self._shifts.append(shift)
        self._rewrite_attachments(
            lambda text, home, _: references.shift_formula(
                text, shift, name, is_local=home is sheet
            )
        )
        for table in self._tables:
            if table.sheet is sheet:
                self._rename_columns(table, table.shift(shift))

    def _shift_formulas(self) -> None:
        """Adjust cell formulas to a series of insertions and deletions, of which there can be hundreds."""
        shifts, self._shifts = self._shifts, []
        if shifts:
            sheet = next(each for each in self.sheets if each.id == shifts[0].sheet)
            name = sheet.name
            move = references.after_shifts(shifts)
            self._rewrite_cells(
                lambda text, home, _: references.move_references(
                    text, move, name, is_local=home is sheet
                )
            )

    def _extend_table(self, sheet: Worksheet, extension: model.ExtendTable) -> None:
        table = self.table(extension.name)
        if table and table.sheet is sheet:
            others = [each for each in self._tables if each.sheet is sheet and each is not table]
            self._rename_columns(table, table.extend(extension, others))

    def _extend_ranges(self, sheet: Worksheet, extension: model.ExtendRanges) -> None:
        extend = partial(references.extend_formula, extension=extension, sheet_name=sheet.name)
        attachments.extend_rules(sheet, extension)
        self._rewrite_attachments(lambda text, home, _: extend(text, is_local=home is sheet))
        for home in self.sheets:
            for row, column, _, formula in home.formulas():
                text = extend(formula.text, is_local=home is sheet, place=(row, column))
                if text != formula.text:
                    formula.text = text
                    home.is_changed = True

    def _update_tables(self, sheet: Worksheet, is_changed: Callable[[int, int], object]) -> None:
        for table in self._tables:
            if table.sheet is sheet:
                self._rename_columns(table, table.follow_cells(is_changed))

    def _rename_columns(self, table: Table, renamed: Renamed) -> None:
        if renamed:
            self._rewrite(lambda text, *_: table.rename_columns(text, renamed))

    def _dissolve_tables(self, sheet: Worksheet, is_hit: Callable[[Table], object]) -> None:
        """Turn tables into ordinary cells."""

        def resolve(table: Table, text: str, _: Worksheet | None, row: int) -> str:
            return replace_references(text, table.name, partial(table.resolve, row=row))

        for table in [each for each in self._tables if each.sheet is sheet and is_hit(each)]:
            self._tables.remove(table)
            table.remove()
            self._rewrite(partial(resolve, table))

    def _name_filter(self, sheet: Worksheet) -> None:
        """Define the hidden name by which other programs find the range of a filter."""
        names = child(self._root, "definedNames", _ORDER)
        index = str(list(self._entries).index(sheet.entry))
        names[:] = [
            x for x in names if (x.get("name"), x.get("localSheetId")) != (_FILTER_NAME, index)
        ]
        if relative := markup.attribute(sheet.root, "autoFilter", "ref"):
            area = re.sub(r"[A-Z]+|\d+", r"$\g<0>", relative)
            name = SubElement(
                names, "definedName", name=_FILTER_NAME, localSheetId=index, hidden="1"
            )
            name.text = markup.encode_text(f"{references.quote_sheet(sheet.name)}!{area}")
        markup.recount(self._root, names)

    def _is_taken(self, name: str) -> bool:
        return any(
            markup.decode_text(x.get("name", "")).lower() == name.lower() for x in self._entries
        )

    def _free_name(self, wanted: str) -> str:
        name = wanted[:_MAX_NAME_LENGTH]
        numbers = count(2)
        while self._is_taken(name):
            ending = f" ({next(numbers)})"
            name = wanted[: _MAX_NAME_LENGTH - len(ending)] + ending
        return name

    def _copy_sheet(self, operation: model.CopySheet) -> None:
        source = next((each for each in self.sheets if each.id == operation.source), None)
        if source is None:
            return
        copy = self._add_sheet(operation, copying.copy_parts(source, self._part))
        copying.fill(copy, source)
        self._tables += tables_of(copy)
        taken = {each.name.lower() for each in self.names()}
        rewrite = copying.make_independent(copy, source, self._tables, taken)
        indexes = [list(self._entries).index(each.entry) for each in (source, copy)]
        for names in self._root.findall("definedNames"):
            copying.copy_names(names, indexes[0], indexes[1], rewrite)
        self._definitions = None

    def _add_sheet(self, operation: model.AddSheet, link: Link | None = None) -> Worksheet:
        name = self._free_name(operation.name)
        # The page does not know the sheets that have only a chart, so it can draw the id of one.
        for chart in self._entries.findall(f"*[@sheetId='{operation.sheet}']"):
            chart.set(
                "sheetId", str(max(integer(each.get("sheetId")) for each in self._entries) + 1)
            )
        link = link or self._package.add(
            self._part, "worksheet", "worksheets/sheet", "worksheet", "<sheetData/>"
        )
        self._root.attrib.setdefault("xmlns:r", self._package.link_namespace)
        entry = Element(
            "sheet",
            {"name": markup.encode_text(name), "sheetId": str(operation.sheet), "r:id": link.id},
        )
        sheet = Worksheet(self.shared, entry, link.part)
        with self._arranging():
            self._put_in(sheet, operation.at)
        return sheet

    def _rename_sheet(self, sheet: Worksheet, name: str) -> None:
        old = sheet.name
        if old.lower() == name.lower() or not self._is_taken(name):
            sheet.entry.set("name", markup.encode_text(name))
            self._rewrite(lambda text, *_: references.rename_sheet(text, old, name))
            attachments.rename_in_pivot_tables(self._package, old, markup.encode_text(name))

    def _hide_sheet(self, sheet: Worksheet, *, hidden: bool) -> None:
        is_last_visible = all(each.is_hidden for each in self.sheets if each is not sheet)
        with self._arranging():
            sheet.entry.set("state", "hidden" if hidden and not is_last_visible else "visible")

    def _remove_sheet(self, sheet: Worksheet) -> None:
        order = [each.name for each in self.sheets]
        self._dissolve_tables(sheet, lambda _: True)
        with self._arranging():
            self._take_out(sheet)
        self._package.unlink(self._part, markup.relationship_id(sheet.entry))
        self._rewrite(lambda text, *_: references.rename_sheet(text, sheet.name, None, order))

    def _take_out(self, sheet: Worksheet) -> None:
        self.sheets.remove(sheet)
        self._entries.remove(sheet.entry)

    def _put_in(self, sheet: Worksheet, at: int) -> None:
        if at < len(self.sheets):
            following = self.sheets[at].entry
            self._entries.insert(list(self._entries).index(following), sheet.entry)
        else:
            self._entries.append(sheet.entry)
        self.sheets.insert(at, sheet)

    @contextmanager
    def _arranging(self) -> Iterator[None]:
        """Wrap a change to the list of sheets, and afterwards fix what refers to sheets by position."""
        before = {each: str(at) for at, each in enumerate(self._entries)}
        yield
        if all(each.is_hidden for each in self.sheets):
            self.sheets[0].entry.set("state", "visible")
        moved = {before[each]: str(at) for at, each in enumerate(self._entries) if each in before}
        for names in self._root.findall("definedNames"):
            for name in names.findall("*[@localSheetId]"):
                if index := moved.get(name.attrib["localSheetId"]):
                    name.set("localSheetId", index)
                else:
                    names.remove(name)
            markup.recount(self._root, names)
        visible = [
            str(at) for at, x in enumerate(self._entries) if x.get("state", "visible") == "visible"
        ]
        for view in self._root.iterfind("bookViews/workbookView"):
            active = moved.get(view.get("activeTab", "0"), "")
            view.set("activeTab", active if active in visible else visible[0])
            view.attrib.pop("firstSheet", None)
        # Excel types into all selected sheets, also hidden ones.
        for sheet in self.sheets:
            if sheet.is_hidden:
                for view in sheet.root.iterfind("sheetViews/sheetView"):
                    view.attrib.pop("tabSelected", None)

    def _check_size(self) -> None:
        places = sum(max(row, default=0) for x in self.sheets for row in x.cells.values())
        if places > model.MAX_PLACES or len(self._entries) > model.MAX_SHEETS:
            raise Refused("too_large")

    def _sources(self) -> Sources:
        return Sources(self.sheets, self.definition, self.table)

    def pivot_values(self) -> SourceValues:
        return source_values(self._package, self._sources())

    def clearing_pivots(self, before: SourceValues) -> list[model.Operation]:
        """Return the operations that empty the pivot tables that are outdated since `pivot_values`."""
        return [*clearing_outdated(self._package, self._sources(), before)]

    def save(self) -> bytes:
        self._check_size()
        remove_leftovers(self._package, self._part, self._sources(), self._tables)
        changed = [
            each
            for each in self.sheets
            if each.is_changed or each.changed_rows or self._package.is_changed(each.part)
        ]
        used_strings = {
            x.string
            for sheet in self.sheets
            for row in sheet.cells.values()
            for x in row.values()
            if x.string is not None
        }
        new_texts = (
            x.value
            for sheet in changed
            for row in sheet.cells.values()
            for x in row.values()
            if x.string is None
            and isinstance(x.value, str)
            and not (x.formula or x.is_result or x.is_error or x.rich_text)
        )
        strings = self.shared.strings.save(used_strings, new_texts)
        for sheet in changed:
            sheet.save(strings)
        # Excel rebuilds this list of formulas, and refuses one that is out of date.
        self._package.unlink(self._part, "calcChain")
        if self.has_formulas():
            settings = child(self._root, "calcPr", _ORDER).attrib
            settings |= {"calcId": stored_results.OWN_CALCULATION, "fullCalcOnLoad": "1"}
        return self._package.save(engine.digest() if self.is_calculated() else b"")

    def _parts(self) -> dict[int, list[model.Part]]:
        shown = {x for each in self.sheets for x in Rules(each, self._styles).shown_elements()}
        shown |= {x for each in self.sheets for x in editable_references(each)}
        return list_parts(self._package, self.sheets, self.names(), shown)

    def outline(self) -> list[model.SheetOutline]:
        parts = self._parts()
        result = []
        for sheet in self.sheets:
            height = width = 0
            for row, cells in sheet.cells.items():
                if used := [at for at, x in cells.items() if x.value is not None or x.formula]:
                    height, width = max(height, row + 1), max(width, max(used) + 1)
            size = sum(map(len, sheet.cells.values()))
            outline = model.SheetOutline(
                id=sheet.id,
                name=sheet.name,
                rows=height,
                columns=width,
                cells=size,
                parts=parts[sheet.id],
                hidden=sheet.is_hidden,
            )
            tables = [each for each in self._tables if each.sheet is sheet]
            outline.tables = [each.end() for each in tables if not each.has_totals]
            outline.tables += ends_with_totals(sheet, tables, height)
            outline.is_plain = not tables and not sheet.formulas()
            result.append(outline)
        return result

    def workbook(self) -> model.Workbook:
        workbook = self.for_calculation()
        parts = self._parts()
        theme = read_theme(self._package, self._part)
        for described, stored in zip(workbook.sheets, self.sheets, strict=True):
            described.parts = parts[stored.id]
            described.rules = Rules(stored, self._styles).read()
            described.comments = comments.read(stored, self._part)
            described.print_setup = read_setup(stored, self.definition)
            described.charts = drawings.read(stored, theme)
        shown = sum(len(each.charts) for each in workbook.sheets)
        workbook.has_other_charts = count_charts(self._package) > shown
        workbook.styles = workbook.styles or self._read_styles()
        return workbook

    def _read_styles(self) -> list[model.Style]:
        return [self._styles.read(index) for index in range(len(self._styles))]

    def for_calculation(self, reduced: dict[int, Cells] | None = None) -> model.Workbook:
        """Return the workbook as input for the formula engine, leaving out what calculation does not need.

        reduced: the cells by the ids of their sheets, if not all are needed.

        It has no `parts`, and styles only if needed.
        """
        self._check_size()
        sheets = [layout.describe(each) for each in self.sheets]
        for described, sheet in zip(sheets, self.sheets, strict=True):
            cells = sheet.cells if reduced is None else reduced[sheet.id]
            described.cells = contents_of(sheet, cells, self.range_test(sheet))
        names = [
            model.Name(each.name, formulas.typed_text(each.formula), each.sheet)
            for each in self.names()
            if not each.name.startswith("_xl")
        ]
        tables = [
            x.describe(self._styles)
            for each in self.sheets
            for x in self._tables
            if x.sheet is each
        ]
        workbook = model.Workbook(
            kind="xlsx",
            sheets=sheets,
            styles=[],
            date1904=self.shared.is_from_1904,
            names=names,
            tables=tables,
        )
        workbook.rounds = markup.attribute(self._root, "calcPr", "fullPrecision") in ("0", "false")
        if reduced is None and self._has_formula_with(_READS_STYLES):
            workbook.styles = self._read_styles()
        return workbook

    def may_be_volatile(self) -> bool:
        """Return whether calculating again could give other results, as with the time or random numbers."""
        return self._has_formula_with(_VOLATILE)

    def _has_formula_with(self, pattern: re.Pattern[str]) -> bool:
        """Return whether a pattern occurs in the formula of a cell or name."""
        texts = [each.formula for each in self.names()]
        texts += [formula.text for sheet in self.sheets for _, _, _, formula in sheet.formulas()]
        return pattern.search("\n".join(texts)) is not None

    def values(
        self, sheet_id: int, rows: range, columns: range, *, keeps_zeros: bool = False
    ) -> list[list[Value]]:
        sheet = next(each for each in self.sheets if each.id == sheet_id)
        return values_of(sheet, self._styles, rows, columns, keeps_zeros=keeps_zeros)
