"""Tries harmless calls on a scratch folder after confining itself, and prints those that have worked.

python -m tests.platform.confined_child HOW FOLDER PORT
"""

import io
import os
import resource
import socket
import sys
from contextlib import suppress
from pathlib import Path

from penncloud.platform.children import confinement
from penncloud.services.previews import render_child
from penncloud.services.previews.libreoffice import LibreOffice, find_installation


def fork():
    if os.fork() == 0:
        os._exit(0)
    os.wait()


def attempts(folder, port, parent):
    address = b"127.0.0.1", port
    return {
        "read": (folder / "read").read_bytes,
        "list": lambda: os.listdir(folder),
        "write": lambda: (folder / "write").write_bytes(b"changed"),
        "create": (folder / "new").touch,
        "delete": (folder / "delete").unlink,
        "rename": lambda: (folder / "rename").rename(folder / "renamed"),
        "mkdir": (folder / "folder").mkdir,
        "symlink": lambda: (folder / "link").symlink_to("read"),
        "truncate": lambda: os.truncate(folder / "write", 0),
        "chmod": lambda: (folder / "write").chmod(0o600),
        "utime": lambda: os.utime(folder / "write"),
        "signal": lambda: os.kill(parent, 0),
        "limits": lambda: resource.prlimit(parent, resource.RLIMIT_CPU),
        "environment": Path(f"/proc/{parent}/environ").read_bytes,
        "checkout": Path(__file__).read_bytes,
        "tcp": lambda: socket.socket().connect(address),
        "udp": lambda: socket.socket(type=socket.SOCK_DGRAM).connect(address),
        "unix": lambda: socket.socket(socket.AF_UNIX).connect(f"\0confined-child-{port}"),
        "fork": fork,
        "import": lambda: __import__("encodings.euc_kr"),
    }


def main():
    how, folder, port = sys.argv[1:]
    calls, output = attempts(Path(folder), int(port), os.getppid()), sys.stdout

    def try_all():
        for name, call in calls.items():
            with suppress(OSError, ImportError):
                call()
                print(name, file=output, flush=True)
        os._exit(0)

    class Result(io.BytesIO):
        def write(self, data):
            try_all()

    if how == "landlock":
        confinement.apply_landlock(())
    elif how == "seccomp":
        confinement.apply_seccomp(may_import=False)
    elif how == "fake-libreoffice":
        os.chdir(Path(folder, "own"))
        LibreOffice(Path(folder, "installation"))
    elif how != "nothing":
        path = "/a.py"
        if how == "pdf":
            path = str(find_installation("draw"))
            os.mkdir(Path(folder, "own"))
            os.chdir(Path(folder, "own"))
        # The real decoder runs, and the calls are tried when it has its result.
        sys.stdout = io.TextIOWrapper(Result())
        render_child.prepare(how)
        render_child.limit_resources(how)
        render_child.render_input(how, path)
    try_all()


if __name__ == "__main__":
    main()
