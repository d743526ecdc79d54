"""Starts and watches child processes.

- `child`: one process, with its input, output, signals and exit
- `commands`: the command line and environment of a child that runs one of our modules
- `supervisor`: starts a child again when it dies
- `fork_server`, `fork_client`: create children from a process that has already loaded their code
- `confinement`, `scratch`: limit what a child can do and write
"""
