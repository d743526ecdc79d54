"""Drives Thunderbird and Firefox without a screen, through their remote protocol Marionette."""

import json
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests.waiting import PATIENCE_S, wait_until

_PORT = 2828


class Marionette:
    def __init__(self, file):
        self._file = file
        self._receive()
        self.command("WebDriver:NewSession", timeouts={"script": PATIENCE_S * 1000})

    def _receive(self):
        size = b"".join(iter(lambda: self._file.read(1) or b":", b":"))
        return json.loads(self._file.read(int(size)))

    def command(self, name, **parameters):
        message = json.dumps([0, 1, name, parameters]).encode()
        self._file.write(b"%d:%b" % (len(message), message))
        self._file.flush()
        _, _, error, result = self._receive()
        assert error is None, error
        return result

    def run(self, script, *arguments):
        return self.command("WebDriver:ExecuteScript", script=script, args=arguments)["value"]


@contextmanager
def launched(program, home, preferences, log_modules=""):
    """Start a program with a new profile. It contacts its makers, so use a network with only loopback.

    Its output goes to the file `log` in `home`.
    """
    profile = Path(home, "profile")
    profile.mkdir(parents=True)
    lines = (
        f"user_pref({json.dumps(name)}, {json.dumps(value)});\n"
        for name, value in preferences.items()
    )
    (profile / "user.js").write_text("".join(lines))
    log = Path(home, "log")
    options = ["--headless", "--marionette", "--remote-allow-system-access", "--profile", profile]
    environment = {
        "HOME": str(home),
        "PATH": "/usr/bin:/bin",
        "TMPDIR": str(home),  # All instances of Thunderbird use the same temporary names.
        "MOZ_LOG": log_modules,
    }
    with (
        log.open("wb") as output,
        subprocess.Popen(
            [program, *options],
            env=environment,
            stdout=output,
            stderr=output,
        ) as process,
        socket.socket() as connection,
    ):
        try:
            wait_until(
                lambda: connection.connect_ex(("127.0.0.1", _PORT)) == 0, log.read_text, PATIENCE_S
            )
            with connection.makefile("rwb") as file:
                yield Marionette(file)
        finally:
            process.kill()
