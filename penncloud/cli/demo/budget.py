"""The spreadsheet of the sample cloud: a budget with formulas and formats."""

from __future__ import annotations

from typing import Final

from penncloud.services.cloud import Cloud
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.previews.renderer import Renderer
from penncloud.services.sheets import model
from penncloud.services.sheets.model import Cell, SetStyle, Style
from penncloud.services.sheets.spreadsheets import Spreadsheets

_HEADINGS: Final = ("Item", "In charge", "Planned", "Spent", "Left", "Used")
_ITEMS: Final = (
    ("Rent of the hall", "Ada", 2400, 2400),
    ("Transport of the engine", "Linus", 1800, 1265.5),
    ("Insurance", "Margaret", 650, 612),
    ("Display cases", "Grace", 1200, 874.9),
    ("Lighting", "Linus", 480, 319.99),
    ("Posters and flyers", "Margaret", 350, 228.4),
    ("Printing the catalogue", "Ada", 900, 450),
    ("Travel of the speakers", "Grace", 1500, 986.2),
    ("Punched cards for the workshop", "Grace", 120, 84.75),
    ("Opening reception", "Margaret", 800, 150),
    ("Coffee for the helpers", "Linus", 100, 36.8),
    ("Reserve", "Ada", 700, 0),
)


async def add_budget(cloud: Cloud, user: str) -> None:
    last = len(_ITEMS) + 1
    total = ("Total", None, Cell(f=f"SUM(C2:C{last})"), Cell(f=f"SUM(D2:D{last})"))
    rows: list[tuple[model.Content, ...]] = [_HEADINGS, *_ITEMS, total]
    for number in range(2, last + 2):
        rows[number - 1] += (Cell(f=f"C{number}-D{number}"), Cell(f=f"D{number}/C{number}"))
    cells = [(at, column, each) for at, row in enumerate(rows) for column, each in enumerate(row)]
    operations: list[model.Operation] = [
        model.RenameSheet(1, "Exhibition"),
        model.SetCells(1, cells),
        SetStyle(1, (0, 0, last, 5), Style(valign="center")),
        SetStyle(1, (0, 0, 0, 5), Style(bold=True, color="#ffffff", fill="#1f4e79")),
        SetStyle(1, (0, 2, 0, 5), Style(align="right")),
        SetStyle(1, (1, 2, last, 4), Style(format='"$"#,##0.00')),
        SetStyle(1, (1, 5, last, 5), Style(format="0%")),
        SetStyle(1, (last, 0, last, 5), Style(bold=True, fill="#ddebf7")),
        model.Resize(1, "rows", 0, len(rows), 28),
        model.Resize(1, "columns", 0, 1, 260),
        model.Resize(1, "columns", 1, 5, 120),
        model.Freeze(1, 1, 0),
    ]
    spreadsheets = Spreadsheets(Renderer(cloud.environment.reactor))
    workbook = await spreadsheets.apply(user, "xlsx", b"", operations)
    await cloud.files.home(user).create_file(ROOT, "Exhibition budget.xlsx", workbook.data)
