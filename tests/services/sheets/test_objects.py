"""Each object of a file follows each operation, or the page asks or refuses. Page and file agree.

XlsxWriter has made ledger.xlsx, with these sheets:

- Data: the table Costs in A1:D4 (Item, Net, the calculated Gross and Balance), its totals in H1:J1, and the
  names Rate and Own (local) for G1, and Twice. It also has a comment, rules, a link, a merge in G5:H5,
  a sparkline, a chart, a picture and print settings.
- Sums: plain cells in A1:D4 with totals in row 4 and column D, and the table Gifts in A7:C10 with totals.
- Form: protected, except for B1.
"""

import json
import shutil
import subprocess
from functools import cache
from io import BytesIO
from itertools import product
from pathlib import Path
from random import Random
from zipfile import ZipFile

import msgspec
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from bench.spreadsheet_files import convert
from penncloud.services.sheets import model
from penncloud.services.sheets.model import Cell, CopySheet, Delete, Insert, Merge, Reorder
from penncloud.services.sheets.references import (
    cell_name,
    copy_formula,
    origin_of,
    overlap,
    parse_range,
    range_name,
)
from penncloud.services.sheets.xlsx import formulas
from penncloud.services.sheets.xlsx.book import Book
from tests.services.sheets.workbooks import LEDGER, apply, typed
from tests.tiers import second_tier

DATA, SUMS, FORM, COPY = 1, 2, 3, 9


class Case(msgspec.Struct):
    edits: list[list[model.Operation]]
    facts: dict[str, object] = {}  # see `_facts`
    values: dict[str, object] = {}
    xml: dict[str, list[str]] = {}  # by the names of parts
    message: str = ""  # of the refusal or the questions
    crossing: list[list[model.Operation]] = []  # edits of somebody else that are stored first
    cut_from: int | None = None
    is_lasting: bool = False  # Undo does not restore all.


def _rows(operation, sheet, at, count=1):
    return operation(sheet, "rows", at, count)


def _rule(kind, ranges, *formulas, sheet=DATA, removed=False, **fields):
    """Return the operation for a validation, or for a conditional format if it has a priority."""
    family = "conditional_format" if "priority" in fields else "validation"
    areas = [parse_range(each) for each in ranges.split()]
    return model.SetRule(
        sheet, model.Rule(family, kind, areas, formulas=list(formulas), **fields), removed
    )


def _note(cell, text, sheet=DATA):
    return model.SetComment(sheet, *parse_range(cell)[:2], text, "Ann & Bo")


_RED = model.Style(fill="#ff0000", bold=True)
_COPYING = CopySheet(COPY, "Next year", 1, DATA)
CASES = {
    "typing below a table": Case(
        [[typed(A5="Pen")], [typed(B5=5)]],
        {"Costs": "A1:D5", "Data filter": "A1:D5", "Data!D4": "=SUM(B$2:B4)"},
        {"Data!H1": 65, "Data!I1": 130, "Data!J1": 130, "Data!D5": 65},
        {"chart1": ["$B$2:$B$5"], "sheet1": ['sqref="A2:A5"', 'sqref="B2:B5"', "B2:B5</xm:f>"]},
    ),
    "pasting rows and a column": Case(
        [[typed(B5=1, B6=2, C6=0, E1="Tax", E6=3)]],
        {"Costs": "A1:E6", "Costs columns": "Item Net Gross Balance Tax"},
        {"Data!H1": 63, "Data!I1": 122},
    ),
    "typing beside a table": Case([[typed(E3=1)]], {"Costs": "A1:E4", "Data!E1": "Column1"}),
    "typing further below": Case([[typed(B6=5)]], {"Costs": "A1:D4"}),
    "typing a total next to a table": Case(
        [[typed(B5="=SUM(B2:B4)")], [typed(E2="=SUM(Costs[Net])")]], {"Costs": "A1:D4"}
    ),
    "typing below totals": Case([[typed(SUMS, B11=1)]], {"Gifts": "A7:C10"}),
    "typing into a merge below a table": Case(
        [[Merge(DATA, (4, 1, 4, 2), True)], [typed(B5=1)]], {"Costs": "A1:D4"}
    ),
    "typing below a table at once": Case(
        [[typed(B5=1)]],
        {"Costs": "A1:D6"},
        {"Data!H1": 63, "Data!J1": 126},
        crossing=[[typed(A5="Pen", B6=2)]],
    ),
    "typing below a table that moves": Case(
        [[typed(B5=1)]],
        {"Costs": "A2:D7"},
        {"Data!H2": 61, "Data!J2": 122},
        crossing=[[_rows(Insert, DATA, 4)], [_rows(Insert, DATA, 0)]],
    ),
    "renaming headings": Case(
        [[typed(C2="=[@Net]*2")], [typed(B1="No. #", A1=2026)]],
        {"Form!C1": "=B1+SUM(Costs[No. '#])", "Costs columns": "2026 No. # Gross Balance"},
        {"Data!H1": 60, "Data!C2": 20},
    ),
    "swapping headings": Case([[typed(B1="Gross", C1="Net")]], {"Data!H1": "=SUM(Costs[Gross])"}),
    "clearing and repeating headings": Case(
        [[typed(B1=None, C1="item")]], {"Costs columns": "Item Column1 item2 Balance"}
    ),
    "cutting headings": Case(
        [[typed(B1=None, F1="Net")]], message="The headings of the table “Costs”", cut_from=DATA
    ),
    "cutting cells": Case(
        [[typed(A3=None, F9="Ink")]], message="if they refer to the moved cells", cut_from=DATA
    ),
    "inserting in a table": Case(
        [[_rows(Insert, DATA, 2)], [typed(B3=1)]],
        {"Costs": "A1:D5"},
        {"Data!I1": 122, "Data!D3": 11},
        {"comments1": ['ref="A4"'], "chart1": ["$B$2:$B$5"], "sheet1": ['hyperlink ref="G4"']},
    ),
    "inserting at the start of a table": Case(
        [[_rows(Insert, DATA, 1)], [typed(B2=1)]],
        {"Data!D2": "=SUM(B$2:B2)", "Data!D5": "=SUM(B$2:B5)"},
        {"Data!H1": 61, "Data!D5": 61},
        {"sheet1": ['sqref="A2:A5"', 'sqref="B2:B5"']},
    ),
    "inserting at the end of a table": Case(
        [[_rows(Insert, DATA, 4, 2)], [typed(B6=1)]],
        {"Costs": "A1:D6", "Data merges": "G7:H7"},
        {"Data!I1": 122, "Data!J1": 122},
    ),
    "inserting above the totals of a table": Case(
        [[_rows(Insert, SUMS, 9)], [typed(SUMS, B10=1)]],
        {"Gifts": "A7:C11", "Sums filter": "A7:C10"},
        {"Sums!B11": 8, "Sums!C10": 8},
    ),
    "inserting in a running balance": Case(
        [[_rows(Insert, SUMS, 9)], [_rows(Insert, SUMS, 9)], [typed(SUMS, B10=1, B11=2)]],
        values={"Sums!C11": 10},
    ),
    "inserting a column in a table": Case(
        [[Insert(DATA, "columns", 1, 1)]],
        {"Costs columns": "Item Column1 Net Gross Balance"},
        {"Data!I1": 60},
    ),
    "inserting a row before totals": Case(
        [[_rows(Insert, SUMS, 3)], [typed(SUMS, A4="Cy", B4=1)]],
        {"Fees": "Sums!$B$2:$B$4"},
        {"Sums!B5": 13, "Sums!C5": 13, "Sums!D5": 13},
    ),
    "inserting after a gap before totals": Case(
        [
            [typed(SUMS, A4=None, B4=None, C4=None, D4=None, B5="=SUM(B2:B3)")],
            [_rows(Insert, SUMS, 4)],
        ],
        {"Sums!B6": "=SUM(B2:B5)"},
    ),
    "inserting before totals at once": Case(
        [[_rows(Insert, SUMS, 3)]], {"Sums!B6": "=SUM(B2:B5)"}, crossing=[[_rows(Insert, SUMS, 3)]]
    ),
    "inserting after totals": Case([[_rows(Insert, SUMS, 4)]], {"Sums!B4": "=SUM(B2:B3)"}),
    "inserting a column before totals": Case(
        [[Insert(SUMS, "columns", 3, 1)], [typed(SUMS, D2=10)]],
        facts={"Sums!E2": "=SUM(B2:D2)"},
        values={"Sums!E2": 16},
    ),
    "deleting the last row of a table": Case(
        [[_rows(Delete, DATA, 3)]],
        {"Costs": "A1:D3"},
        {"Data!H1": 40},
        message="Sparklines, if you undo this deletion",
    ),
    "deleting a comment and a link": Case(
        [[_rows(Delete, DATA, 2)]], values={"Data!H1": 30}, message="Links"
    ),
    "deleting all rows of a table": Case(
        [[_rows(Delete, SUMS, 7, 2)]], {"Gifts": None}, message="Tables", is_lasting=True
    ),
    "deleting the totals of a table": Case(
        [[_rows(Delete, SUMS, 9)]], {"Gifts": "A7:C9"}, message="Tables", is_lasting=True
    ),
    "deleting the headings of a table": Case(
        [[_rows(Delete, SUMS, 6)]], {"Gifts": None}, message="Tables", is_lasting=True
    ),
    "deleting a column of a table": Case(
        [[Delete(DATA, "columns", 1, 1)]], {"Data!G1": "=SUM(#REF!)"}, message="Tables"
    ),
    "deleting the first column of a table": Case(
        [[Delete(DATA, "columns", 0, 1)]], {"Costs columns": "Net Gross Balance"}, message="Tables"
    ),
    "sorting a table": Case(
        [[Reorder(DATA, (1, 0, 3, 3), [1, 2, 0])]],
        values={"Data!C2": 60, "Data!D3": 50},
        xml={"comments1": ['ref="A2"']},
    ),
    "sorting the totals of a table": Case(
        [[Reorder(SUMS, (7, 0, 9, 2), [2, 1, 0])]], message="Sort the rows of the table “Gifts”"
    ),
    "sorting a merge": Case([[Reorder(DATA, (4, 6, 5, 7), [1, 0])]], message="same merged cells"),
    "merging in a table": Case(
        [[Merge(DATA, (1, 0, 2, 0), True)]],
        {"Costs": None, "Data!H1": "=SUM(Data!$B$2:$B$4)"},
        {"Data!I1": 120},
        message="Tables",
        is_lasting=True,
    ),
    "filtering a table": Case(
        [[model.SetFilter(SUMS, model.Filter((6, 0, 20, 1), [(0, ["Eve"])]))]],
        {"Sums filter": "A7:C9"},
    ),
    "copying a sheet": Case(
        [[_COPYING], [typed(COPY, B2=110, G1=3, B5=1)]],
        {"Costs_2": "A1:D5", "Next year!Twice": "2*Rate", "Next year!Rate": "'Next year'!$G$1"},
        {"Data!I1": 120, "Next year!H1": 161, "Next year!I1": 483, "Next year!J1": 483},
        {
            "chart1": ["Data!$B$2:$B$4"],
            "chart2": ["'Next year'!$B$2:$B$5"],
            "comments2": ["Blue"],
            "table3": ['id="3" name="Costs_2"', "Costs_2[[#This Row],[Net]]"],
            "sheet4": ["<dataValidation ", "<cfRule", "landscape", "'Next year'!B2:B5"],
            "workbook": ["'Next year'!$A$1:$J$30"],
        },
    ),
    "copying a sheet and removing its source": Case(
        [[_COPYING], [model.RemoveSheet(DATA)]],
        {"Form!C1": "=B1+SUM(#REF!)"},
        {"Next year!I1": 120},
        {"drawing2": ["<xdr:pic>"]},
        message="Tables",
        is_lasting=True,
    ),
    "copying a sheet that somebody changes": Case(
        [[_COPYING]], values={"Next year!H1": 61}, crossing=[[typed(B5=1)]]
    ),
    "renaming, moving and hiding a sheet": Case(
        [
            [model.RenameSheet(DATA, "A b")],
            [model.MoveSheet(DATA, 2)],
            [model.HideSheet(DATA, True)],
        ],
        {"A b!Own": "'A b'!$G$1"},
        {"Form!C1": 61},
        {"chart1": ["'A b'!$B$2"]},
    ),
    "adding a list within another": Case(
        [[_rule("list", "A3", "Sums!$A$2:$A$3", alert="stop", message="<No>\nname")]],
        {"Data!A2 A4 list": True, "Data!A3 list": True},
    ),
    "removing the first cell of a rule": Case(
        [[_rule("custom", "B:C", "B1>$G$1")], [_rule("none", "B:B", removed=True)]],
        {"Data!C1:C1048576 custom": True},
        xml={"sheet1": ["<formula1>C1&gt;$G$1<"]},
    ),
    "adding a rule to cells that move": Case(
        [[_rule("expression", "B2:C4", "$A2=Sums!A2", priority=2, style=_RED)]],
        {"Data!B2:C3 expression": True},
        xml={"sheet1": ["<formula>$A2=Fund!A3<"]},
        message="if you undo",
        crossing=[[_rows(Delete, DATA, 1)], [model.RenameSheet(SUMS, "Fund")]],
    ),
    "adding colours at once": Case(
        [[_rule("duplicateValues", "B2:B4", priority=2, style=_RED)]],
        {"Data!B2:B4 duplicateValues": True, "Data!B2:B4 top10": True, "Data!B2:B4 cellIs": True},
        crossing=[[_rule("top10", "B2:B4", priority=2, rank=1, bottom=True, style=_RED)]],
    ),
    "adding a scale and bars": Case(
        [
            [
                _rule(
                    "colorScale",
                    "C2:C4",
                    "",
                    "",
                    priority=2,
                    thresholds=["min", "max"],
                    colors=["#ffffff", "#00ff00"],
                )
            ],
            [
                _rule(
                    "dataBar",
                    "D2:D4",
                    "",
                    "9",
                    priority=3,
                    thresholds=["min", "num"],
                    colors=["#0000ff"],
                )
            ],
        ],
        {"Data!C2:C4 colorScale": True, "Data!D2:D4 dataBar": True},
    ),
    "deleting all cells of a rule": Case(
        [[_rule("whole", "A12", "1", "5", sheet=SUMS)], [_rows(Delete, SUMS, 11)]],
        {"Sums rules": ()},
    ),
    "adding, changing and removing comments": Case(
        [
            [_note("B2", " a <b>\nc")],
            [_note("A3", "Red")],
            [_note("A1", "x", SUMS)],
            [_note("B2", "")],
        ],
        {
            "Data!A3 comment": "Ann & Bo: Red",
            "Sums!A1 comment": "Ann & Bo: x",
            "Data!B2 comment": None,
        },
    ),
    "commenting on a cell that is sorted": Case(
        [[_note("B2", "Why?")]],
        {"Data!B4 comment": "Ann & Bo: Why?"},
        crossing=[[Reorder(DATA, (1, 0, 3, 3), [1, 2, 0])]],
    ),
    "commenting on one cell at once": Case(
        [[_note("B2", "Late")]],
        {"Data!B2 comment": "Ann & Bo: First"},
        crossing=[[_note("B2", "First")]],
    ),
    "typing into an unlocked cell": Case([[typed(FORM, B1=2)]], values={"Form!C1": 62}),
    "clearing the format of an unlocked cell": Case(
        [[model.SetStyle(FORM, (0, 1, 0, 1), model.Style(), clear=True)]],
        {"Form!B1 unlocked": None},
    ),
    "typing into a locked cell": Case([[typed(FORM, C1=2)]], message="Form"),
    "deleting locked cells": Case([[_rows(Delete, FORM, 0)]], message="Form"),
    "sorting locked cells": Case([[Reorder(FORM, (0, 0, 1, 1), [1, 0])]], message="Form"),
    "merging locked cells": Case([[Merge(FORM, (0, 1, 0, 2), True)]], message="Form"),
}


def _opened(content):
    return Book(content, model.MAX_CELLS)


def _play(cases):
    if not shutil.which("node"):
        raise SkipTest("Node.js is not installed")
    request = {"workbook": _opened(LEDGER).workbook(), "cases": cases}
    script = Path(__file__).with_name("pages.js")
    return json.loads(subprocess.check_output(["node", script], input=msgspec.json.encode(request)))


@cache
def _played():
    return dict(zip(CASES, _play(list(CASES.values())), strict=True))


def _random_edit(random):
    sheet = random.choice([DATA, DATA, SUMS, COPY])
    row, column = random.randrange(11 if sheet == SUMS else 6), random.randrange(5)
    axis, at = random.choice([("rows", row), ("rows", row), ("columns", column)])
    value = random.choice([None, 7, "Net", "x", Cell(f="SUM(B2:B4)")])
    setting = model.SetCells(sheet, [(row, column, value)])
    area = random.choice([range_name((row, column, row + 2, column + 1)), "B:B", "2:3", "A4 C2:D3"])
    return random.choice(
        [
            *[setting] * 4,
            _rule("custom", area, "B2>Sums!$B$3", sheet=sheet, removed=random.random() < 0.3),
            _rule("expression", area, "SUM(B2:B4)>C$1", sheet=sheet, priority=2, style=_RED),
            _note(cell_name(row, column), random.choice(["", "a", "b"]), sheet),
            *[Insert(sheet, axis, at, random.randint(1, 2))] * 2,
            Delete(sheet, axis, at, random.randint(1, 2)),
            Reorder(sheet, (row, 0, row + 1, 3), [1, 0]),
            random.choice([_COPYING, Merge(sheet, (row, column, row, column + 1), True)]),
        ]
    )


def _log(state):
    return msgspec.convert(state["log"], list[model.Operation])


def _cells(workbook):
    for sheet in workbook.sheets:
        for row, contents in enumerate(sheet.cells):
            for column, content in enumerate(contents):
                cell = content if isinstance(content, Cell) else Cell(content)
                yield f"{sheet.name}!{cell_name(row, column)}", cell


def _rules_and_notes(workbook):
    """Describe them by cell, and only as far as all programs write them alike."""
    found = set()
    for sheet in workbook.sheets:
        found |= {(sheet.name, x.row, x.column, x.text) for x in sheet.comments}
        for rule, row, column in product(sheet.rules, range(12), range(8)):
            if any(overlap(each, (row, column, row, column)) for each in rule.ranges):
                top, left = origin_of(rule.ranges)
                formula = copy_formula("".join(rule.formulas[:1]), row - top, column - left)
                look = rule.style.fill, rule.alert, rule.message, *rule.colors
                found.add((sheet.name, row, column, rule.type, formula.strip("0"), look))
    return found


def _facts(workbook):
    """Describe a workbook without the results of its formulas."""
    homes = {each.id: f"{each.name}!" for each in workbook.sheets}
    facts = {homes.get(each.sheet, "") + each.name: each.formula for each in workbook.names}
    for table in workbook.tables:
        facts[table.name] = range_name(table.range)
        facts[f"{table.name} columns"] = " ".join(table.columns)
        facts[f"{table.name} edges"] = table.has_headings, table.has_totals
    for sheet in workbook.sheets:
        facts[f"{sheet.name} filter"] = sheet.filter and range_name(sheet.filter.range)
        facts[f"{sheet.name} merges"] = " ".join(sorted(map(range_name, sheet.merges)))
        facts[f"{sheet.name} rules"] = tuple(sorted(map(repr, sheet.rules)))
        for rule in sheet.rules:
            facts[f"{sheet.name}!{' '.join(map(range_name, rule.ranges))} {rule.type}"] = True
        for each in sheet.comments:
            place = cell_name(each.row, each.column)
            facts[f"{sheet.name}!{place} comment"] = f"{each.author}: {each.text}"
    for name, cell in _cells(workbook):
        stored = formulas.as_stored(formulas.tokenize(cell.f), "Costs", is_array=False)
        facts[name] = f"={stored}" if cell.f else cell.v
        facts[f"{name} unlocked"] = workbook.styles[cell.s].unlocked
    return {name: fact for name, fact in facts.items() if fact is not None}


class ObjectTests(SynchronousTestCase):
    def saved_like_page(self, state):
        """Return the file after the log of a state, and check that the page has the same."""
        book = _opened(LEDGER)
        book.apply(_log(state))
        content = book.save()
        page, file = msgspec.convert(state["workbook"], model.Workbook), _opened(content).workbook()
        self.assertEqual(_facts(page).items() ^ _facts(file).items(), set(), state["log"])
        for shown, saved in zip(page.sheets, file.sheets, strict=True):
            self.assertEqual(shown.charts, saved.charts, state["log"])
            self.assertEqual(shown.print_setup, saved.print_setup, state["log"])
        return content

    def check(self, name):
        case, played = CASES[name], _played()[name]
        self.assertIn(case.message, played["message"])
        self.assertEqual(bool(case.message), bool(played["message"]), played["message"])
        facts, contents = [], []
        for state in played["states"]:
            contents.append(self.saved_like_page(state))
            facts.append(_facts(_opened(contents[-1]).workbook()))
        done, undone, redone = facts
        self.assertEqual({each: done.get(each) for each in case.facts}, case.facts)
        if not case.is_lasting:
            self.assertEqual(redone, done)
            if not case.crossing:
                self.assertEqual(undone, _facts(_opened(LEDGER).workbook()))
        for content in contents[:1] if case.is_lasting else contents[::2]:
            parts = {Path(path).name: text for path, text in _texts(content).items()}
            for part, pieces in case.xml.items():
                for piece in pieces:
                    self.assertIn(piece, parts[f"{part}.xml"])

    def check_values(self, name, workbook):
        found = {place: cell.v for place, cell in _cells(workbook) if place in CASES[name].values}
        self.assertEqual(found, CASES[name].values, name)

    @second_tier
    def test_page_and_file_agree_after_random_edits_that_cross_and_are_undone(self):
        random = Random(1)
        edits = [[[_random_edit(random)] for _ in range(7)] for _ in range(100)]
        for played in _play([Case(each[:5], crossing=each[5:]) for each in edits]):
            for state in played["states"]:
                self.saved_like_page(state)

    @second_tier
    def test_the_saved_files_have_the_same_values_here_and_in_libreoffice(self):
        if not shutil.which("soffice"):
            raise SkipTest("LibreOffice is not installed")
        folder = Path(self.mktemp()).absolute()
        folder.mkdir()
        files = {name: folder / f"{index}.xlsx" for index, name in enumerate(CASES)}
        for name, path in files.items():
            path.write_bytes(apply(LEDGER, *_log(_played()[name]["states"][0])))
            self.check_values(name, _opened(path.read_bytes()).workbook())
        converted = convert(list(files.values()), folder)
        for name, path in files.items():
            self.check_values(name, _opened((converted / path.name).read_bytes()).workbook())
        copied = _opened((converted / files["copying a sheet"].name).read_bytes()).workbook()
        source, copy = ({x.kind for x in (*each.parts, *each.rules)} for each in copied.sheets[:2])
        self.assertEqual(copy, source)
        self.assertLessEqual({"chart", "picture", "validation", "table"}, copy)
        for name, path in files.items():
            ours, theirs = (
                _opened(x.read_bytes()).workbook() for x in (path, converted / path.name)
            )
            self.assertEqual(_rules_and_notes(theirs), _rules_and_notes(ours), name)


def _texts(content):
    archive = ZipFile(BytesIO(content))
    return {name: archive.read(name).decode("latin-1") for name in archive.namelist()}


def _add_test(name):
    def test(self):
        self.check(name)

    test.__name__ = "test_" + name.replace(",", "").replace(" ", "_")
    setattr(ObjectTests, test.__name__, test)


for _name in CASES:
    _add_test(_name)
