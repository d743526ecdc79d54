"""Writes exported files to the local disk, so that an interrupted command continues.

- `journal`: what has been written and what is lost
- `writer`: copies exported files to an output, and skips what the journal has
- `zip_file`: the output of `user export`
- `directory`: the output of `extract`
- `extraction`: runs the exports of `extract`, and goes on after damage
- `stopped_machine`: the cells in a data directory, which `extract` reads
"""
