"""Makes the files of a new cluster while no server runs, for a restore.

`table` fills a storage engine. `servers` gives its tablets to storage servers and coordinators.
"""
