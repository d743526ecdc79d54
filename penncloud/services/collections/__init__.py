"""Collections of small objects that apps synchronize, such as calendars and address books.

A feature builds a `store.Collections`, which finds and changes them, and checks no rights. `contents` reads
one collection. `collections` has the values and errors, and `cells` their columns. `trash` keeps what is
deleted, `bins` shows that to users, and `restoring` adds what is missing from a backup.
"""
