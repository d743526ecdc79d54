"""The storage of one owner's files and folders in one row. Start at `tree.Tree`.

- `entries`, `temporary_names`: the values, their names, and the errors
- `rows`, `cells`, `folder_sizes`, `index`, `aside`: the columns, and the operations on them
- `changes`, `following`: the logs, and reading them
- `lookups`, `paths`, `path_hints`: doing much with one request
- `reading`: the bytes of a file
- `document_marks`: the cells that connect files with their documents
- `audience_index`: the folders of channels and events, and where they have moved
"""
