"""Full-text search in a user's mail.

`texts` defines what is searched in a message. `terms` makes terms of its words, and `index` adds those of
new messages to segments of `base.text_index`. `query` parses what users enter into
`conditions`, and `searcher` finds the messages. `substrings` and `field_lookups` serve IMAP.
`places` and `uid_maps` find their folders and UIDs, and `results` serves the search in all features.

The index only saves reading messages. Where it cannot tell whether a message matches, the message is read.
"""
