"""Access to own and shared mailboxes. Pages, the API and IMAP open every mailbox via `shared_mailboxes`.

`teamwork` records who has sent and answered for a group, and `exchange` moves messages between mailboxes.
`notes` has the internal notes on conversations. `mail.delegation` gives access to the mailbox of a user.
"""
