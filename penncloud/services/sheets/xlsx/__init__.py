"""Reads and edits xlsx files (ECMA-376). Saving rewrites the parts that have changed, and copies the rest.

- `book`: the workbook, and the operations on it
- `package`, `markup`: the zip file, and its XML
- `worksheet`, `strings`, `styles`: cells, their texts and their looks
- `plain_rows`: a faster way to read and write the usual cells
- `contents`: the cells as the page, the engine and scripts get them
- `layout`: sizes, merges, frozen headings and filters
- `tables`, `attachments`: what refers to cells and has to follow them
- `parts`: what operations would damage
- `rules`, `comments`, `charts`, `printing`: the objects that the page shows
- `drawings`, `chart_markup`: adding, moving and removing charts; writing their XML
- `copying`: the copy of a sheet
- `formulas`, `calculation`: the notations of formulas, and their values
- `precedents`, `readers`, `dependents`: which formulas have to be calculated after an edit
"""
