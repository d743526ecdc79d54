"""`penncloud import slack`: import a Slack export into chat."""

from __future__ import annotations

import argparse
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any, Final

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, require_domains
from penncloud.cli._command import DONE, FAILED, actor, add_command
from penncloud.cli._encoding import add_encoding_option, choose_codec
from penncloud.cli._progress import ImportProgress
from penncloud.cli.data._import_check import CheckOutput, add_check_option
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.text.decoding import decode
from penncloud.platform.text.sizes import size_text
from penncloud.services.chat.posting.attachments import StoredFile
from penncloud.services.chat.slack.check import ExportCheck
from penncloud.services.chat.slack.export import Export
from penncloud.services.chat.slack.importer import Importer, Outcome
from penncloud.services.cloud import Cloud
from penncloud.services.files.contents.pictures import Pictures, picture_size
from penncloud.services.files.tree.entries import Entry
from penncloud.services.files.tree.reading import Contents
from penncloud.services.formats.ledger import Kind, Tally
from penncloud.services.formats.media_types import media_type
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.previews.renderer import Renderer

_MAX_LISTED_PEOPLE: Final = 10


def add_slack_command(sources: Any) -> None:
    parser = add_command(
        sources,
        "slack",
        "import the channels and conversations from a Slack export",
        _import,
        details="People are matched by their email addresses or by --mapping, and the others keep their"
        " names. Run the command again after an interruption, with a later export or with a better"
        " mapping: no message is added twice.",
        example="penncloud import slack export.zip --mapping people.csv --dry-run",
    )
    parser.add_argument(
        "path", metavar="FILE.zip", type=Path, help="the export, zipped or unpacked"
    )
    parser.add_argument(
        "--mapping",
        metavar="FILE.csv",
        type=Path,
        help="table that maps each Slack ID, name or email address to a username in this cloud",
    )
    parser.add_argument(
        "--keep-guests",
        action="store_true",
        help="add Slack's guests as guests to their private channels",
    )
    parser.add_argument("--dry-run", action="store_true", help="only show what would be imported")
    add_encoding_option(parser, "the mapping")
    add_check_option(parser)
    add_cluster_options(parser)


def _import(arguments: argparse.Namespace) -> int:
    require_domains(arguments)
    try:
        mapping = arguments.mapping.read_bytes() if arguments.mapping else b""
    except OSError as error:
        raise ConfigurationError(f"{arguments.mapping}: {error.strerror}") from error
    if codec := choose_codec(arguments.encoding, arguments.mapping, mapping):
        mapping = decode(mapping, codec).text.encode()
    with closing(Export(arguments.path)) as export:
        run = _check if arguments.check else partial(_copy, arguments)
        return with_cloud(arguments, partial(run, export, mapping))


async def _copy(arguments: argparse.Namespace, export: Export, mapping: bytes, cloud: Cloud) -> int:
    find_invited = cloud.feature(JoiningFeature).addresses.user_at
    preview = partial(_make_preview, cloud)
    with _Output(is_dry=arguments.dry_run) as output:
        importer = Importer(
            cloud, cloud.chat, export, output, is_dry=arguments.dry_run, make_preview=preview
        )
        outcome = await importer.run(
            find_invited, mapping, actor=actor(), keeps_guests=arguments.keep_guests
        )
        output.conclude(export, outcome)
    return FAILED if output.failures else DONE


async def _check(export: Export, mapping: bytes, cloud: Cloud) -> int:
    find_invited = cloud.feature(JoiningFeature).addresses.user_at
    with CheckOutput() as output:
        await ExportCheck(cloud, cloud.chat, export, output).run(find_invited, mapping)
        return output.conclude()


async def _make_preview(cloud: Cloud, file: StoredFile) -> tuple[int, int] | None:
    name, blob = file.attachment.name, file.blob
    if not media_type(name).startswith(("image/", "application/pdf")):
        return None
    pictures = Pictures(cloud.table, Renderer(cloud.environment.reactor))
    contents = Contents(cloud.chat.attachments.blobs, cloud.environment)
    entry = Entry(
        id=blob.id, name=name, kind="file", modified=file.uploaded, size=blob.size, blob=blob
    )
    try:
        return picture_size(await pictures.get(file.uploader, contents, entry, "inline"))
    except PennCloudError:
        return None  # It is shown like any other file.


class _Output(ImportProgress):
    def __init__(self, *, is_dry: bool) -> None:
        super().__init__()
        self._is_dry = is_dry

    def advance(self, place: str, tally: Tally, part: float | None = None) -> None:
        self.show(self._describe(place, tally), part)

    def finish(self, kind: Kind, place: str, tally: Tally) -> None:
        self.print(self._describe(place, tally))

    def conclude(self, export: Export, outcome: Outcome) -> None:
        names = {each.id: each.name for each in export.users.values()}
        self._list("Matched", [f"{names.get(x, x)} is {y}" for x, y in outcome.accounts.items()])
        self._list("Guest", [f"{each.name} ({each.address})" for each in outcome.guests])
        unmatched = [
            f"{x.name} ({', '.join(filter(None, (x.id, x.address)))})" for x in outcome.unmatched
        ]
        self._list("No account", unmatched)
        if outcome.unmatched:
            self.print("They keep their names. To give them accounts, repeat this with --mapping.")
        for what, count in outcome.left_out.items():
            self.print(f"Skipped: {what[0].lower()}{what[1:]}: {count:,}")
        files, messages = self.tallies["files"], self.tallies["chat"]
        if files.added:
            title = "Files to import" if self._is_dry else "Imported files"
            self.print(f"{title}: {files.added:,} ({size_text(files.size)})")
        if self._is_dry:
            self.print(f"Messages to import: {messages.added:,}. Nothing was changed.")
        else:
            self.print(f"Imported messages: {messages.added:,}")

    def _list(self, title: str, people: list[str]) -> None:
        """Print a list of Slack users, shortened on a terminal unless this is a dry run.

        A dry run and a script get all, with which they check the matches.
        """
        listed = people if self._is_dry or not self._is_terminal else people[:_MAX_LISTED_PEOPLE]
        for person in listed:
            self.print(f"{title}: {person}")
        if others := len(people) - len(listed):
            self.print(f"… and {others:,} more; --dry-run lists all {len(people):,}.")

    def _describe(self, place: str, tally: Tally) -> str:
        text = f"{place}: {tally.added:,} {'to import' if self._is_dry else 'imported'}"
        if tally.updated:
            text += f", {tally.updated:,} {'to update' if self._is_dry else 'updated'}"
        return f"{text}, {tally.present:,} imported before" if tally.present else text
