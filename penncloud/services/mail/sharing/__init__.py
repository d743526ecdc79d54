"""Access to own and shared mailboxes. Pages, the API and IMAP open every mailbox via `shared_mailboxes`.

`teamwork` records who has sent and answered for a group, and `exchange` moves messages between mailboxes.
`delegation` shares a user's mailbox. `assignments` and `notes` help those who work in one mailbox.
"""
