"""The files of each owner, in a tree of folders. Start at `service.Files`, and for a user at its `home`.

Each folder imports only those before it:

- `tree`: how one owner's files are stored, and `Tree`, whose type tells the right to them
- `history`: versions, the trash, the latest uploads, and who may see a file's `past`
- `contents`: pictures, words and charsets of files
- `writing`: uploads, moves, copies with their `staging`, and the quota
- `search`, `shares`: the indexes of names and words; shares and links as they are stored, and who can
  open a file, in `access_list`
- `home`: what a user sees of several trees, and the checks of rights
- `documents`: text files that several people edit at once
- `word`: Word files, which one person edits at a time
- `lifecycle`: export, backup, inheritance, deletion, and old data

The modules beside them work on the whole: `sharing` with its `notifications`,
`administration` and `public_links`, the searches `finding` and `word_search`, `public_forms` for
scripts, `watches` for sync clients, `damage` for unreadable cells, and the declaration in `feature`.
`waiting_edits` saves documents before they are shared, `access_requests` asks for a share,
`audience_documents` creates the documents of channels and events, and `audience_folders` keeps them with the
members. `given_access` pauses shares at a revocation. `filtered_search` applies the filters of a search,
`templates` finds and converts templates, `pdf_forms` saves filled-in PDF files, and `keyed_rows` writes the
rows of other features to a spreadsheet.
"""
