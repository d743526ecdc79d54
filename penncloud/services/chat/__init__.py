"""Channels, direct conversations and their messages.

Start at `feature`, which wires it all up. A request gets an `Access` from `Channels.open`, and the way of a
message is `Messages.post`.

- `model`, `access`, `history`: what is stored; who may do what; reading messages and their changes
- `channels/`: creating and changing channels, their members, and each user's list with what is unread
- `posting/`: writing and changing messages, with their files, mentions and notifications
- `saved`: the messages that a user has saved for later, and reminders
- `documents`: the documents of a channel
- `calls`: who may join a channel's call
- `text/`: from the text of a message to HTML
- `indexing`, `search`: the text index of each channel; the search in all of them
- `webhooks`, `slack/`: messages from programs; Slack's formats and its exports
- `group_channels`, `administration`: channels of groups; changes by administrators
- `trash`, `deletion`: deleting and restoring a channel; deleting it forever
- `authorship`: the messages in an export, and those of a deleted account
"""
