"""Text files that several people edit at once. Start at `service.Documents`.

A document is a snapshot of a Yjs text, which equals the file, and a log of the changes since then. Any
process can append to the log and write the file. See docs/decisions/documents.md.

- `updates`, `shared_text`, `differences`: checking and applying Yjs updates, and comparing texts; no I/O
- `rows`, `replica`: what is stored, and the copy of it in a process
- `saving`: keeping the file and the document equal
- `renewal`, `late_edits`: dropping the traces of old edits, and merging what was typed before that
- `comments`: threads on passages of the text
- `mentions`: telling the people whom the text names
- `history`, `history_reading`, `history_deletion`: who has changed what
- `following`, `unsaved`: moves to another owner; the text for exports and restores
- `relative_paths`, `pasted_pictures`: the files that a text names
- `access`: who may read and edit
- `rooms`, `room`, `participants`, `presence`, `messages`: the open editors of a process
"""
