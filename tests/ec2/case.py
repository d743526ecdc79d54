"""Base class of the tests of scripts/ec2, with moto's EC2 and a fake SSH connection."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import zipfile
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any
from unittest import mock

from twisted.trial.unittest import SynchronousTestCase

MISSING = ""
if not all(map(find_spec, ("boto3", "moto"))):
    MISSING = "boto3 and moto are missing (pip install '.[test]')"
if TYPE_CHECKING or not MISSING:
    # The images of moto's EC2, which it reads when it is imported.
    os.environ["MOTO_AMIS_PATH"] = str(Path(__file__).with_name("images.json"))
    import boto3
    from botocore.exceptions import ClientError
    from moto.server import ThreadedMotoServer

    from scripts.ec2.cloud import Cloud
    from scripts.ec2.deployment import Deployment
    from scripts.ec2.description import read_description
    from scripts.ec2.ssh import CommandFailed

DESCRIPTION = """
name = "cloud"
region = "eu-central-1"
key_name = "admin"
ssh_from = ["203.0.113.7/32", "2001:db8::/64"]
domain = "example.org"

[[machines]]
roles = ["coordinator", "storage"]
count = 3

[[machines]]
roles = ["lb", "http", "smtp"]
count = 2
type = "t3.medium"
"""
NODES = [f"{role}-{n}" for role in ("coordinator", "storage") for n in (1, 2, 3)] + [
    f"{role}-{n}" for role in ("lb", "http", "smtp") for n in (4, 5)
]


@cache
def endpoint() -> str:
    """Start moto's server, which runs until the process ends, and return its URL."""
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    server = ThreadedMotoServer("127.0.0.1", port=0, verbose=False)
    server.start()
    return f"http://127.0.0.1:{server.get_host_and_port()[1]}"


def healthy(nodes: Sequence[str] = NODES) -> str:
    return json.dumps(
        {
            "nodes": [{"id": node, "state": "live"} for node in nodes],
            "coordinators": [{"role": "leader"}],
            "tablets": [{"state": "ok"}],
        }
    )


def write_wheel(path: Path, registration: str, python: str = "3.14") -> None:
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr("penncloud-1.0.dist-info/METADATA", f"Requires-Python: >={python}\n")
        archive.writestr("penncloud/rpc/registration.py", registration)


class FakeConnection:
    """Records commands and files.

    statuses: outputs of `penncloud status`, of which the last is repeated.
    listings: outputs of `ls`, by address.
    installed: the source of rpc/registration.py, by address.
    pythons: the Python that suits a wheel, by address, if it is not python3.
    outputs: the output of the commands that contain a key.
    failing: a command that contains this text fails.
    """

    def __init__(self) -> None:
        self.files: dict[str, dict[str, bytes]] = {}
        self.commands: list[tuple[str, str]] = []
        self.statuses = [healthy()]
        self.failing = ""
        self.installed: dict[str, str] = {}
        self.listings: dict[str, str] = {}
        self.pythons: dict[str, str] = {}
        self.outputs: dict[str, str] = {}

    def run(self, address: str, command: str, stdin: bytes = b"") -> str:
        self.commands.append((address, command))
        if self.failing and self.failing in command:
            raise CommandFailed(f"{address}: {command}: exit code 1")
        for text, output in self.outputs.items():
            if text in command:
                return output
        if "registration.py" in command:
            return self.installed.get(address, "")
        if "version_info" in command:
            return self.pythons.get(address, "python3")
        if command.startswith("cat "):
            return self.files.get(address, {}).get(command.split()[1], b"").decode()
        if command.startswith("ls "):
            return self.listings.get(address, "")
        if " status" in command:
            return self.statuses.pop(0) if len(self.statuses) > 1 else self.statuses[0]
        return ""

    def write_files(self, address: str, files: Mapping[str, bytes]) -> None:
        self.files.setdefault(address, {}).update(files)

    def wait_until_prepared(self, address: str) -> None:
        self.commands.append((address, "prepared?"))


class Ec2TestCase(SynchronousTestCase):
    skip = MISSING or None

    def setUp(self) -> None:
        self.endpoint = endpoint()
        credentials = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
        credentials["AWS_EC2_METADATA_DISABLED"] = "true"
        patched = mock.patch.dict(os.environ, credentials)
        patched.start()
        self.addCleanup(patched.stop)
        self.ec2: Any = boto3.client("ec2", region_name="eu-central-1", endpoint_url=self.endpoint)
        with contextlib.suppress(self.ec2.exceptions.ClientError):  # The key may exist.
            self.ec2.create_key_pair(KeyName="admin")
        directory = Path(self.mktemp())
        directory.mkdir()
        self.file = directory / "cluster.toml"
        self.file.write_text(DESCRIPTION)
        self.wheel = directory / "penncloud-1.0-py3-none-any.whl"
        write_wheel(self.wheel, "")
        self.connection = FakeConnection()
        self.messages: list[str] = []
        self.deployment = self.make_deployment()
        self.addCleanup(self.deployment.cloud.destroy)

    def make_deployment(self) -> Deployment:
        description = read_description(self.file)
        now = [0.0]
        return Deployment(
            description,
            Cloud(description, self.messages.append, self.endpoint, {"Delay": 0, "MaxAttempts": 3}),
            self.connection,
            self.file.parent / "secrets",
            self.messages.append,
            # Each pause advances the clock by much more, so that timeouts end after a few attempts.
            sleep=lambda seconds: now.__setitem__(0, now[0] + 40 * seconds),
            clock=lambda: now[0],
        )

    def edit(self, before: str, after: str) -> Deployment:
        """Change the description, and forget the messages so far."""
        text = self.file.read_text()
        self.assertIn(before, text)
        self.file.write_text(text.replace(before, after, 1))
        self.messages.clear()
        self.deployment = self.make_deployment()
        return self.deployment

    def refuse(self, operation: str, code: str, when: Callable[[Any], bool] = bool) -> None:
        """Let EC2 return an error to the deployments made from now on, if `when` accepts the arguments."""

        def check(params: Any, **_: Any) -> None:
            if when(params):
                raise ClientError({"Error": {"Code": code, "Message": code}}, operation)

        events = boto3.DEFAULT_SESSION.events
        events.register(f"before-parameter-build.ec2.{operation}", check)
        self.addCleanup(events.unregister, f"before-parameter-build.ec2.{operation}", check)

    def assert_reported(self, pattern: str) -> None:
        self.assertRegex("\n".join(self.messages), pattern)

    def by_name(self) -> dict[str, Any]:
        """Return EC2's description of each machine, by name."""
        return {
            tag["Value"]: each
            for each in self.machines()
            for tag in each["Tags"]
            if tag["Key"] == "Name"
        }

    def machines(self) -> list[Any]:
        filters = [{"Name": "instance-state-name", "Values": ["pending", "running", "stopped"]}]
        found = self.ec2.describe_instances(Filters=filters)["Reservations"]
        return [instance for each in found for instance in each["Instances"]]
