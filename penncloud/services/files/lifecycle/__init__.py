"""All files of an owner: `export`, `inheritance` with their deletion, and `restoring` from backups.

`legacy` converts the data of earlier releases.
"""
