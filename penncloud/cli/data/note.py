"""`penncloud note`: read and write the text files of a user."""

from __future__ import annotations

import argparse
import sys
from functools import partial
from typing import Any

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import (
    DONE,
    FAILED,
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
)
from penncloud.cli._encoding import add_encoding_option, choose_codec
from penncloud.platform.text.terminal_text import exact
from penncloud.services.cloud import Cloud
from penncloud.services.files.contents.text_formats import StoredText
from penncloud.services.files.home.notes import MAX_NOTE_BYTES, NoteAdministration, check_size


def add_to(commands: Any) -> None:
    actions = add_group(commands, "note", "read and write the text files of a user")
    show = add_command(actions, "show", "print a text file", _show)
    add_json_option(show)
    save = add_command(
        actions,
        "save",
        "create or change a text file with the text from stdin",
        _save,
        details="The file keeps its charset and line endings.",
        example="penncloud note save ada /notes.md",
    )
    save.add_argument(
        "--etag",
        help="from `note show --json`. If the file has changed since, the text is saved as a copy,"
        " and the exit code is 1",
    )
    save.add_argument("--utf8", action="store_true", help="convert the file to UTF-8")
    for parser in (show, save):
        parser.add_argument("name", metavar="USER", help="username or email address of the account")
        parser.add_argument("path", metavar="PATH", help="the path as the user sees it")
        add_encoding_option(parser, "text that is not Unicode")
        add_cluster_options(parser)


def _show(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.name)

    async def show(cloud: Cloud) -> None:
        notes = NoteAdministration(cloud.files.trees, cloud.audit)
        note = await notes.open(cloud.renamed.key(name), arguments.path, actor=actor())
        content = _reread(arguments, arguments.path, note.content)
        text, charset = content.text, content.charset
        if arguments.json:
            print(format_json(text=text, etag=note.entry.etag, charset=charset))
        else:
            print(text, end="", file=sys.stdout if sys.stdout.isatty() else exact(sys.stdout))

    return with_cloud(arguments, show)


def _save(arguments: argparse.Namespace) -> int:
    name, data = get_user_name(arguments, arguments.name), sys.stdin.buffer.read(MAX_NOTE_BYTES + 1)
    check_size(len(data))
    text = _reread(arguments, "-", StoredText.decode(data)).text

    async def save(cloud: Cloud) -> int:
        notes = NoteAdministration(cloud.files.trees, cloud.audit)
        saved = await notes.save(
            cloud.renamed.key(name),
            arguments.path,
            text,
            arguments.etag,
            as_utf8=arguments.utf8,
            actor=actor(),
            choose_codec=partial(_codec_of, arguments, arguments.path),
        )
        if saved.outcome != "conflict":
            return DONE
        print(
            f"The file has changed meanwhile. The text is in “{saved.entry.name}”.", file=sys.stderr
        )
        return FAILED

    return with_cloud(arguments, save)


def _reread(arguments: argparse.Namespace, name: str, text: StoredText) -> StoredText:
    return StoredText.decode(text.data, _codec_of(arguments, name, text) or text.codec)


def _codec_of(arguments: argparse.Namespace, name: str, text: StoredText) -> str:
    """Return the codec of stdin or the file. `--encoding` serves both, but not one in Unicode."""
    readings = text.read_as("")[1]
    return choose_codec(arguments.encoding, name, text.data, lambda _: readings) if readings else ""
