"""`penncloud import directory`: import the files of a NAS or an old server."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

from penncloud.cli._cluster import add_cluster_options, get_cluster
from penncloud.cli._command import add_command
from penncloud.cli._encoding import add_encoding_option, choose_codec
from penncloud.cli._progress import Progress
from penncloud.cli.data._import_check import add_check_option
from penncloud.cli.data._import_origin import run_origin
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import read_file
from penncloud.services.cloud import Cloud
from penncloud.services.files.tree.entries import BadName, clean_new_name
from penncloud.services.moving.directory.local_tree import LocalTree, Names
from penncloud.services.moving.directory.origin import DirectoryOrigin
from penncloud.store.lsm.content_directory import roots_in


def add_directory_command(sources: Any) -> None:
    parser = add_command(
        sources,
        "directory",
        "import the files in a directory of this machine, such as a mounted NAS",
        _import,
        details="Files and folders keep their times. Run the command again after an interruption, or"
        " to import changes: nothing is added twice.",
        example="penncloud import directory ada /mnt/nas/homes/ada",
    )
    parser.add_argument(
        "user", metavar="USER", help="name or address of the destination account or group"
    )
    parser.add_argument(
        "path", metavar="PATH", type=Path, help="directory whose contents to import"
    )
    parser.add_argument(
        "--folder",
        metavar="NAME",
        type=_folder_path,
        default=(),
        help="folder to import into, such as Archive/2020 (default: the top of the user's files or of"
        " the group's team folder)",
    )
    parser.add_argument(
        "--ignore-permissions",
        action="store_true",
        help="for a group: also import what fewer people may read than PATH, so that all members see it",
    )
    add_encoding_option(parser, "the names that are not UTF-8")
    add_check_option(parser)
    add_cluster_options(parser)


def _folder_path(text: str) -> Names:
    try:
        return tuple(clean_new_name(name) for name in text.split("/") if name)
    except BadName as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def _import(arguments: argparse.Namespace) -> int:
    tree = LocalTree(arguments.path, _own_directories(arguments))
    codec = arguments.encoding or _detect_codec(tree)

    def make(cloud: Cloud) -> DirectoryOrigin:
        return DirectoryOrigin(
            cloud.environment,
            tree,
            top=arguments.folder,
            codec=codec,
            ignores_permissions=arguments.ignore_permissions,
        )

    return run_origin(arguments, arguments.user, make, lists_all=True)


def _detect_codec(tree: LocalTree) -> str:
    with Progress() as progress:
        progress.show("Counting what there is to import")
        names = tree.inventory.legacy_names
    return choose_codec(None, "Each name that is not UTF-8", b"\n".join(names))


def _own_directories(arguments: argparse.Namespace) -> list[Path]:
    """Return the directories in which the selected cloud has data or keys on this machine."""
    found: list[Path | str | None] = [get_cluster(arguments).tls_dir]
    files = []
    if arguments.config:
        files = [arguments.config]
    elif not arguments.coordinators:
        found.append(arguments.data)
        files = list(Layout.at(arguments.data).etc.glob("*.toml"))
    for file in files:
        document = read_file(str(file))
        found += [document.get(role, {}).get("data_dir") for role in ("coordinator", "storage")]
        if content_dir := document.get("storage", {}).get("content_dir"):
            found += roots_in(Path(content_dir))
    return [Path(each) for each in found if each]
