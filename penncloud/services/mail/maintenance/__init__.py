"""Background maintenance of mail. `jobs` runs it for each mailbox.

`cleanup` deletes what has expired, such as old mail in Junk and Trash. `garbage_collector` deletes the
bodies that are left after a crash.
"""
