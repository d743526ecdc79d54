"""Spreadsheets that several people edit at once. Start at `service.Sheets`.

A spreadsheet is its file and a log of the changes since then. The log is in the row of the file's
document, whose rights, moves and deletion it shares. See docs/decisions/sheet-log.md.

- `rows`, `log`: what is stored, and the copy of it in a process
- `changes`: which changes the log accepts; no I/O
- `saving`: keeping the file and the log in step
- `notifications`: telling of changes that the file has not got
- `room`: the open editors of a process
- `cells`: reading, setting and appending for scripts, with `outlines`, `table_rows` and `values`
"""
