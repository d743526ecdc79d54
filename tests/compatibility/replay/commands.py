"""Runs the `penncloud` commands of any release: a line of JSON for each, and one for its result.

Each runs in a fork, because the imports take most of the time of a command.
"""

import gc
import json
import os
import pkgutil
import sys
from contextlib import suppress
from importlib import import_module
from tempfile import TemporaryFile

import penncloud.cli

_PRELOADED = ("penncloud.cli", "penncloud.services", "penncloud.store.client")


def run_and_exit():
    """Python's own exit would take longer than most commands."""
    try:
        penncloud.cli.main()
    except SystemExit as end:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(end.code or 0)
    sys.exit()


def run(arguments, stdin):
    with TemporaryFile("w+") as given, TemporaryFile("w+") as output, TemporaryFile() as errors:
        given.write(stdin)
        given.seek(0)
        if os.fork() == 0:
            for number, file in enumerate((given, output, errors)):
                os.dup2(file.fileno(), number)
            sys.argv[:] = ["penncloud", *arguments]
            run_and_exit()
        status = os.waitstatus_to_exitcode(os.wait()[1])
        output.seek(0)
        errors.seek(0)
        return {"status": status, "output": output.read(), "errors": errors.read().decode()}


if __name__ == "__main__":
    for package in map(import_module, _PRELOADED):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            if not module.name.endswith("__main__"):
                with suppress(ImportError):  # An optional library is missing.
                    import_module(module.name)
    gc.freeze()
    # Not `sys.stdin`, whose buffer the forks would inherit.
    with open(os.dup(0)) as requests:
        for line in requests:
            print(json.dumps(run(*json.loads(line))), flush=True)
