"""Offers a user's files to the imports of tables."""

from __future__ import annotations

from datetime import tzinfo
from urllib.parse import parse_qs, urlsplit

from attrs import frozen

from penncloud.platform.i18n import Size, message_of, tr
from penncloud.services.common import Common
from penncloud.services.cooperation import TableSource
from penncloud.services.files.home.addresses import Address, parse_address
from penncloud.services.files.home.latest import codec_in_editors, unwritten_content, with_edits
from penncloud.services.files.service import Files
from penncloud.services.files.tree.entries import Denied, FilesError
from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.identity.renamed_users import RenamedUsers


def address_in_link(url: str, renamed: RenamedUsers) -> Address | None:
    """Return the file to which a permalink or the URL of a file's page leads, if it is one of these."""
    try:
        link = urlsplit(url)
    except ValueError:
        return None
    # The pages of files have the address in their query.
    [named, *_] = parse_qs(link.query).get("id", [link.path])
    return parse_address(named, renamed)


@frozen
class TableFiles(TableSource):
    """Reads a file for somebody who may download it, with the edits that its editor has confirmed."""

    _common: Common
    _files: Files

    async def read(self, user: str, url: str, zone: tzinfo, max_bytes: int) -> TableFile | None:
        address = address_in_link(url, self._common.renamed)
        if address is None or not self._common.parts.is_on("files"):
            return None
        home = self._files.home(user)
        try:
            _, file = await home.find_address(address)
            if file.is_folder:
                raise NotATable(tr("“{name}” is not an xlsx or CSV file", name=file.name))
            if not file.can_download:
                raise Denied("download")
            file = await with_edits(home, file)
            if file.size > max_bytes:
                raise NotATable(
                    tr("the table is larger than {size}; split it", size=Size(max_bytes))
                )
            data = await unwritten_content(home, file)
            if data is None:
                data = b"".join([piece async for piece in home.read(file)])
            return TableFile(data, await codec_in_editors(home, file))
        except FilesError as error:
            raise NotATable(message_of(error)) from error
