"""The files as one user sees them, own and shared. Start at `home.Home`.

- `trees`: the trees of all owners, for a process or a request
- `places`, `teams`, `team_folders`: who has which right to them
- `upload_rights`, `partial_uploads`, `transfers`, `restored_folders`, `notes`: changes in several steps
- `addresses`: the address of an entry that is the same for all users
- `latest`: a file with the edits that its editor has not written yet
- `searches`, `sorting`, `favourites`, `activity`: views of folders
"""
