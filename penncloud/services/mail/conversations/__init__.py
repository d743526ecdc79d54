"""Messages that reply to each other, shown together.

`lists` has a row for each conversation of a folder, from the `index`. `members` finds the messages of one.
`view_lists` has such rows for a view.
`copies` recognizes a message that is there twice. A message gets its thread in `mailbox.threads`.
"""
