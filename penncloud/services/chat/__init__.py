"""Channels, direct conversations and their messages. Start with `model`, `access` and `messages`.

Channels
- `model`, `access`: how a channel is stored, and who may read it
- `lists`, `followers`: a user's channels with read positions and levels; who is notified of all messages
- `channels`, `overview`: creating, finding and changing them; their form in lists and in the API
- `group_channels`, `administration`, `deletion`: those of groups; changes by administrators; deleting one

Messages
- `markup`, `_dialect`, `_highlighting`, `emojis`, `emoji_groups`: from a text to HTML
- `mentions`, `attachments`, `flood`: the names and files in a message; the limit on their rate
- `messages`, `history`: all changes; reading pages of messages, and the changes after a cursor
- `webhooks`, `webhook_cells`, `slack`: messages from programs; Slack's formats and its exports

After a message
- `unread`, `typists`: the counts and the typing users that open pages show
- `notifier`, `notifications`: adding notifications; which of them are still new
- `indexing`, `search`: the text index of each channel; the search in all of them
- `expiry`: shortening the change log

The whole
- `authorship`: the messages in an export, and those of a deleted account
- `feature`: the declaration of rows and jobs
"""
