"""Imports a directory of this machine. Only the command uses it: no page or API may name a local path.

- `local_tree`: lists and reads the directory, and decides what is left out
- `readers`: tells who may read an item
- `origin`: hands its files and folders to a destination
"""
