"""The recorded backups of earlier releases."""

import shutil
from pathlib import Path

from tests.compatibility.make_release_data import RELEASES


def backup_of(case, release):
    directory = Path(case.mktemp()).absolute()
    shutil.unpack_archive(RELEASES / f"{release}.tar.xz", directory)
    return directory / "backup"
