"""Operations on all files of an owner: `export`, `inheritance` and deletion, and `restoring` from backups.

`documents` does the same for documents, and `traces` removes what is left of deleted files.
"""
