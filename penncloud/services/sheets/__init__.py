"""Reads and changes xlsx and CSV files.

For servers:

- `model`: workbooks and operations, as they are stored and sent to browsers
- `references`: how the references of formulas follow these operations
- `spreadsheets`: the service, which gives each file to a confined child process
- `imported_workbooks`: the cells of a workbook, for the imports of people
- `displayed_sheets`: the cells as the editor displays them, which `displayed_child` reads

Only for that process:

- `child`: answers one request of `protocol`
- `appends`: merges the rows that many requests have appended
- `csv_file`, `xlsx`, `csv_conversion`: the formats, and the cells of a CSV file as a workbook
"""
