"""Reads, compares and creates Word files (docx). The browser edits them.

For servers:

- `word_files`: the service, which gives each file to a confined child process
- `findings`: what the service tells about a file, with the sentences for users
- `empty_document`: the file that "New" creates
- `letters`: fills the fields of a file for each row of a table

Only for that process:

- `child`: answers one request of `protocol`
- `package`: the zip archive, its limits and its XML
- `contents`: a document as a sequence of words and items, such as pictures and bookmarks
- `inspection`, `comments`: what the editor cannot show or must not change
- `comparison`, `authorship`: what a save has lost; what it has added to somebody's tracked changes
- `letter_child`: answers one request of `letter_protocol`
"""
