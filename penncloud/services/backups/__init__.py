"""Backups: save all cells of the cluster in a directory, and restore them in this or another cluster.

- `repository`: the format of the directory
- `layers`: the cells of a tablet, as changes that backups share
- `files`: frames with checksums
- `contents`: check that a backup has the contents of all files and mails
- `create`: write a backup
- `restore`: write the cells of a backup into a cluster
"""
