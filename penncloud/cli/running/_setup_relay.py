"""The step of `penncloud setup` and `join` that installs coturn, the relay for calls."""

from __future__ import annotations

import os
import shutil
import subprocess
from typing import Final

from penncloud.deploy.relay.keeper import find_coturn
from penncloud.services.calls.relay_reports import INSTALL_COMMAND

# Masking comes first, because the package would start its own service on the relay's port.
_STEPS: Final = (
    ("systemctl", "mask", "--quiet", "coturn.service"),
    ("apt-get", "update", "-qq"),
    ("apt-get", "install", "-y", "-qq", "--no-install-recommends", "coturn"),
)


def install_coturn(*, has_systemd: bool) -> None:
    """Install coturn if it is missing, or say how to. The cloud works without it."""
    if find_coturn():
        return
    if has_systemd and shutil.which("apt-get"):
        print("Installing coturn, which relays calls.", flush=True)
        variables = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
        for step in _STEPS:
            done = subprocess.run(
                step,
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                check=False,
            )
            if done.returncode != 0:
                break
    if not find_coturn():
        print(f"Calls between networks need the package coturn. On Debian: {INSTALL_COMMAND}")
