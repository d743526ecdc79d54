"""The IMAP server. `node` starts it, and `session` reads the commands of a client and passes them on.

- `folder_commands`, `namespaces`, `listing`, `acl`: folders and rights
- `message_commands`, `selected`, `append`, `keywords`: the messages of a folder
- `fetch`, `structure`, `binary`: the parts of a message
- `search_commands`, `search`, `search_scope`, `sorting`, `threads`: finding and ordering messages
- `connection`, `open_connections`, `context`, `syntax`: the protocol
"""
