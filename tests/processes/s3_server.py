"""An S3 server for tests: SeaweedFS, which `scripts/test` installs."""

from __future__ import annotations

import atexit
import functools
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.process import end_with_parent
from tests.processes.cluster import ROOT
from tests.processes.ports import free_ports
from tests.waiting import PATIENCE_S, wait_until

PROGRAM = shutil.which("weed", path=f"{os.environ['PATH']}:{ROOT}/.venv/seaweedfs/bin")
MISSING = "" if PROGRAM else "SeaweedFS is not installed"
# The credentials in the environment of tests.
VARIABLES = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "secret of the tests"}


@functools.cache
def shared_server() -> S3Server:
    """Return a server that runs until this process ends."""
    server = S3Server()
    atexit.register(server.stop)
    return server


def bucket_for(case: SynchronousTestCase, name: str) -> str:
    """Return the URL of a bucket whose server ends with the test. An idle server still uses the processor."""
    server = S3Server()
    case.addCleanup(server.stop)
    return server.create_bucket(name)


class S3Server:
    """Runs until `stop`, or until this process ends."""

    def __init__(self) -> None:
        assert PROGRAM is not None
        first = free_ports(10)
        self._port = first
        self._directory = directory = Path(tempfile.mkdtemp(prefix="penncloud-s3-"))
        key = dict(zip(("accessKey", "secretKey"), VARIABLES.values(), strict=True))
        identity = {"name": "tester", "credentials": [key], "actions": ["Admin", "Read", "Write"]}
        config = directory / "s3.json"
        config.write_text(json.dumps({"identities": [identity]}))
        options = [
            *("server", "-ip=127.0.0.1", "-s3", f"-s3.config={config}", f"-dir={directory}"),
            f"-s3.port={first}",
            f"-master.port={first + 1}",
            f"-volume.port={first + 2}",
            f"-filer.port={first + 3}",
            f"-s3.port.grpc={first + 4}",
            f"-master.port.grpc={first + 5}",
            f"-volume.port.grpc={first + 6}",
            f"-filer.port.grpc={first + 7}",
            "-s3.port.iceberg=0",
            "-volume.max=200",
        ]
        parent = os.getpid()
        self._process = subprocess.Popen(
            [PROGRAM, f"-logdir={directory}", *options],
            stdout=subprocess.DEVNULL,
            stderr=(directory / "log").open("wb"),
            preexec_fn=lambda: end_with_parent(parent),  # noqa: PLW1509 - takes no locks
        )
        self.pid = self._process.pid

    def stop(self) -> None:
        """Kill the server and delete its data."""
        self._process.kill()
        self._process.wait()
        shutil.rmtree(self._directory, ignore_errors=True)
        for port in range(self._port, self._port + 8):
            for socket in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                socket.unlink()

    def create_bucket(self, name: str) -> str:
        """Create a bucket and return its URL for `[store] blobs`."""
        client = boto3.client(
            "s3",
            endpoint_url=f"http://127.0.0.1:{self._port}",
            region_name="us-east-1",
            config=Config(retries={"total_max_attempts": 1}),
            aws_access_key_id=VARIABLES["AWS_ACCESS_KEY_ID"],
            aws_secret_access_key=VARIABLES["AWS_SECRET_ACCESS_KEY"],
        )

        def create() -> bool:
            try:
                client.create_bucket(Bucket=name)
            except BotoCoreError:
                return False  # not listening yet
            except ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:
                    raise
                return False
            return True

        wait_until(create, "the S3 server does not start", PATIENCE_S)
        return f"s3://{name}/penncloud?endpoint=http://127.0.0.1:{self._port}"
