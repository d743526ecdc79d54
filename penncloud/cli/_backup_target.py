"""Opens the backup target (a directory or bucket) and reads the encryption key, for the backup commands."""

from __future__ import annotations

import argparse
import getpass
import os
import re
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from penncloud.cli._command import read_input
from penncloud.deploy.agents.backup_host import BackupHost
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Cluster
from penncloud.platform.disks.plain_files import sync_directory
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.text.typed_text import decode_secret
from penncloud.services.backups.plan.key_folders import KEY_FOLDERS, key_folder, outer_target
from penncloud.services.backups.plan.plan import is_bucket, parse_target
from penncloud.services.backups.plan.recovery_key import BadKey, RecoveryKey
from penncloud.services.backups.storage.files import Directory, Files, Traffic
from penncloud.services.backups.storage.repository import Repository

TARGET_HELP: Final = "a directory, or s3://BUCKET/PREFIX?region=NAME&endpoint=URL"
_MAX_KEY_FILE_BYTES: Final = 8192


def get_host(arguments: argparse.Namespace, cluster: Cluster) -> BackupHost:
    if arguments.coordinators:
        return BackupHost(cluster)
    if arguments.config:
        return BackupHost(cluster, config=arguments.config)
    return BackupHost(cluster, Layout.at(arguments.data))


def open_target(
    target: str, credentials: tuple[str, str] | None = None, traffic: Traffic | None = None
) -> Files:
    """Return file access to a backup location: a local directory or a bucket. Raises ConfigurationError."""
    address = parse_target(target)
    if not is_bucket(address):
        return Directory(Path(address).expanduser(), traffic)
    # Only buckets need botocore, which takes long to import.
    from penncloud.services.backups.storage.bucket import BucketFiles

    return BucketFiles(address, credentials, traffic)


def add_target_options(parser: argparse.ArgumentParser, key_help: str) -> None:
    parser.add_argument("target", metavar="TARGET", help=TARGET_HELP)
    parser.add_argument("--key-file", metavar="FILE", type=key_file, help=key_help)


def plan_target(text: str) -> str:
    """Normalize a target for storing in a backup plan: paths become absolute. Raises ConfigurationError."""
    target = parse_target(text)
    return target if is_bucket(target) else os.path.normpath(Path(target).expanduser().absolute())


def key_file(text: str) -> str:
    if not text:
        # Probably an unset variable in a script. Do not fall back to an unencrypted backup.
        raise argparse.ArgumentTypeError("needs the name of a file")
    return str(Path(text).expanduser())


@contextmanager
def open_repository(
    arguments: argparse.Namespace, traffic: Traffic | None = None
) -> Iterator[Repository]:
    """Open the backup repository that the command line names. Raises ConfigurationError and WrongKey."""
    key = None if arguments.key_file is None else read_key(arguments.key_file)
    arguments.target = target_with_key(arguments.target, key)
    with closing(Repository(open_target(arguments.target, traffic=traffic), key)) as repository:
        repository.check()
        yield repository


def target_with_key(target: str, key: RecoveryKey | None) -> str:
    """Return the folder that a target has for a later recovery key, or else the target itself."""
    if key is not None:
        folder = key_folder(parse_target(target), key.id)
        # The caller reports what is wrong with the target.
        with suppress(PennCloudError), closing(Repository(open_target(folder), key)) as repository:
            if repository.exists():
                return folder
    return target


def newest_with_later_key(target: str) -> tuple[str, str] | None:
    """Return the name and the key's ID of the newest backup in a target's folders for later keys."""
    pattern = re.compile(rf"{KEY_FOLDERS}/(\w+)/backups/(\d{{8}}T\d{{6}}Z)/manifest\.json")
    with closing(open_target(outer_target(parse_target(target)))) as files:
        found = filter(None, map(pattern.fullmatch, files.sizes(KEY_FOLDERS)))
        return max(((each[2], each[1]) for each in found), default=None)


def read_key(path: str) -> RecoveryKey:
    """Return the key in a file, or from stdin for "-". Raises ConfigurationError."""
    try:
        if path == "-" and sys.stdin.isatty():
            return RecoveryKey.parse(getpass.getpass("Recovery key: "))
        return RecoveryKey.parse(decode_secret(read_input(path, _MAX_KEY_FILE_BYTES)))
    except BadKey as error:
        raise BadKey(str(error) if path == "-" else f"{path}: {error}") from None


def is_new_key_file(path: str) -> bool:
    return path != "-" and not os.path.lexists(path)


def create_key_file(path: str, key: RecoveryKey, target: str) -> str:
    """Durably write a key to a new private file, and return a notice for the user.

    Raises ConfigurationError.
    """
    if Path(path).resolve().is_relative_to(Path(target).expanduser().resolve()):
        raise ConfigurationError(f"{path}: keep the recovery key outside of the backups")
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "w") as file:
            file.write(f"{key.text}\n")
            file.flush()
            os.fsync(descriptor)
        sync_directory(Path(path).parent)
    except OSError as error:
        raise ConfigurationError(f"cannot write {path}: {error.strerror}") from error
    # The output of a script often ends up in a log or a mail.
    shown = f"\n\n    {key.text}\n\n" if sys.stdout.isatty() else " "
    return (
        f"A new recovery key is in {path}.{shown}Keep a copy away from this machine, for example on"
        " paper. Without it, nobody can restore the backups."
    )
