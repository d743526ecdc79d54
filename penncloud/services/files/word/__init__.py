"""Editing Word files in the browser. The file is the document: the server keeps no log and no second copy.

- `service`: opens a file for a visitor, and returns its state
- `locking`: one tab edits at a time, and holds the file's WebDAV lock meanwhile
- `saving`: checks the whole file that a tab sends, and stores it without overwriting others' changes
- `notifications`: notifies the owner if changes exist only in a previous version
- `legacy`: removes the deleted content that an earlier release has left in a file
- `rows`: what is stored about an editing session

A Word file has a `documents.access.Document` without a text, for its rights and its lasting id.
"""
