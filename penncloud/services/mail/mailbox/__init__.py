"""The mailbox of one user or group. `mailbox.Mailbox` reads it, and holds the objects that change it.

- `additions`, `threads`, `references`: adding messages
- `editor`, `marks`: marking, moving, copying and deleting them
- `folders`, `folder_list`, `subscriptions`: the rules for folders, and their changes
- `folder_labels`: the names that people see for the standard folders
- `labels`, `keywords`: the labels of messages, which are IMAP keywords
- `views`: the starred, unread or labelled messages of all folders
- `listings`, `uid_arrays`: the UIDs, flags and unread counts of whole folders
- `sent_records`: what went to other servers in the last days
- `delegates`, `withheld`: who else may use the mailbox; the private mail that they must not see
- `cells`, `row`: how it is stored, and its jobs
"""
