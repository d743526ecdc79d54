"""Backups: save all cells of the cluster in a directory, and restore them in this or another cluster.

- `repository`: the format of the directory
- `contents`: check that a backup has the contents of all files and mails
- `create`: write a backup
- `restore`: write the cells of a backup into a cluster
"""

from penncloud.services.backups.contents import ContentsMissing, describe_gaps, verify_backup
from penncloud.services.backups.create import create_backup, get_cluster_id
from penncloud.services.backups.repository import (
    BackupDamaged,
    Manifest,
    NoSuchBackup,
    Repository,
)
from penncloud.services.backups.restore import (
    NotEmpty,
    Target,
    VerificationFailed,
    check_data_version,
    check_empty,
    get_restore_id,
    restore_backup,
)

__all__ = [
    "BackupDamaged",
    "ContentsMissing",
    "Manifest",
    "NoSuchBackup",
    "NotEmpty",
    "Repository",
    "Target",
    "VerificationFailed",
    "check_data_version",
    "check_empty",
    "create_backup",
    "describe_gaps",
    "get_cluster_id",
    "get_restore_id",
    "restore_backup",
    "verify_backup",
]
