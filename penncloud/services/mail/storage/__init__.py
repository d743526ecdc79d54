"""The `bodies` of messages, stored once for all mailboxes and the queue, and their tombstones."""
