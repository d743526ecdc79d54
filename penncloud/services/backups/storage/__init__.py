"""Writing, reading and restoring backups. It works with the bytes of all cells.

- `repository`: the format of a target
- `layers`: the cells of a tablet, as changes that backups share
- `files`: the files of a target, and a directory as a target
- `bucket`: an S3 bucket as a target
- `encryption`: encrypts the files of a target
- `contents`: check that a backup has the contents of all files and mails
- `lookup`: find single cells and key ranges in the backups
- `changes`: find the cells that differ from the previous backup
- `scratch`: cells that may not fit into memory
- `create`: write a backup
- `origins`: how its tablets continue those of the previous backup
- `checkpoints`: let it continue after an interruption
- `pruning`: free the space of data that no backup needs
- `planned`: follow the plan of automatic backups
- `watch`: record the progress of that
- `checking`: read a backup for a restore, also if values are damaged
- `restore`: write the cells of a backup into a running cluster
- `writing`: send those cells in batches
- `ingestion`: write them as the tables of a cluster that does not run yet
- `access`: find what was revoked since a backup, so that a restore keeps it revoked
- `closed_access`: what counts as revoked if no cloud can tell
- `reopening`: give that access back after the restore
- `one_owner`: restore the data of one user or group
- `saved_table`: a table on saved cells, through which the services read a backup
- `backup_cells`: find the cells of a backup for that table, also if parts of it are damaged
- `trial_table`: a table that keeps the writes of a dry run to itself
- `legacy`: read the backups of earlier releases
"""
