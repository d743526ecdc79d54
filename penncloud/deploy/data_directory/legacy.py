"""Converts the configuration files that earlier releases have generated."""

from __future__ import annotations

from typing import Final

from penncloud.deploy.data_directory.configuration import (
    WORKERS_COMMENT,
    Document,
    is_single,
    write_generated,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import read_sections
from penncloud.platform.legacy import replace_old_keys, successor_keys, without_old_keys
from penncloud.platform.resources import workers_that_fit
from penncloud.platform.text.toml_files import warn

# Up to 0.7, a cloud in one process ignored `workers`, and got this value on all but the smallest machines.
_UNUSED_WORKERS: Final = 2


def convert_unused_workers(layout: Layout, memory_bytes: int) -> None:
    """Set the ignored `workers` of a cloud in one process to "auto", once. Raises ConfigurationError.

    A number that an administrator has chosen stays if the memory is enough for it. The file itself shows
    whether this is done, because a failed upgrade restores the earlier one.
    """
    path = layout.first_configuration("http")
    if not is_single(layout) or not path.exists():
        return
    document = read_sections(path)
    keys = document.get("http", {})
    if "workers" in keys and WORKERS_COMMENT.encode() not in path.read_bytes():
        count = keys["workers"]
        is_too_high = isinstance(count, int) and count > workers_that_fit(memory_bytes)
        if count == _UNUSED_WORKERS or is_too_high:
            keys["workers"] = "auto"
        write_generated(path, document)


def remove_obsolete_keys(layout: Layout) -> None:
    """Replace the keys of earlier releases in the generated files. Raises ConfigurationError.

    A successor can belong in the files of other servers than the old key.
    """
    files = {path: read_sections(path) for path in sorted(layout.etc.glob("*-*.toml"))}
    merged: Document = {}
    for document in files.values():
        for name, values in document.items():
            merged[name] = values | merged.get(name, {})
    if merged == without_old_keys(merged):
        return
    # Version 0.1 set this key in every cloud, so it is not a choice of the administrator.
    if merged.get("cluster", {}).pop("secret_file", "") and not merged["cluster"].get("tls_dir"):
        warn(
            f"{layout.etc}: without TLS, other users of this machine can connect to the servers,"
            " because secret_file is no longer used: start with `--tls on`"
        )
    current = replace_old_keys(merged, f"{layout.etc}: ")
    for name, key in successor_keys(merged):
        for path, document in files.items():
            if name in ("cluster", path.stem.rpartition("-")[0]):
                document.setdefault(name, {}).setdefault(key, current[name][key])
    # The old keys are removed last, so that a crash loses no value.
    for convert in (dict, without_old_keys):
        for path, document in files.items():
            write_generated(path, convert(document))
