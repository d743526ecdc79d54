"""Full-text search in a user's mail.

`texts` defines what is searched in a message, and `words` how it is divided. `terms` makes terms of the
words, `segments` stores them, and `index` adds new messages. `query` and `dates` parse what users enter into
`conditions`, and `searcher` finds the messages. `substrings` and `field_lookups` serve IMAP.

The index only saves reading messages. Where it cannot tell whether a message matches, the message is read.
"""
