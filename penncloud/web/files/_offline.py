"""Files for reading offline. A device lists their permalinks in the `files` query parameter."""

from __future__ import annotations

from typing import Final

from attrs import frozen

from penncloud.platform.i18n import Size, tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.files.home.addresses import PREFIX, Address, parse_address
from penncloud.services.files.tree.entries import Entry, if_exists
from penncloud.web.core.context import Pages
from penncloud.web.core.offline import OfflineItem
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import inline_type, url_of

MAX_FILES: Final = 50
MAX_FILE_BYTES: Final = 25_000_000


@frozen
class _Chosen:
    typed: str  # the address as the device lists it, which may be with an earlier username
    address: Address
    entry: Entry
    url: str

    @property
    def problem(self) -> str:
        """Why the file's content cannot be stored offline, or ""."""
        if not self.entry.can_download:
            return tr("This file cannot be downloaded.")
        if self.entry.size > MAX_FILE_BYTES:
            return tr(
                "Files larger than {size} are not available offline.", size=Size(MAX_FILE_BYTES)
            )
        return ""

    @property
    def content_url(self) -> str:
        """The URL of the file's content: inline for text and images, and a download for other files."""
        is_shown = (inline_type(self.entry.name) or "").startswith(("text/", "image/"))
        return f"{self.url}?view=1" if is_shown else self.url


class FileCopies(Pages):
    async def items(self, request: WebRequest) -> list[OfflineItem]:
        chosen = await self._find(request, request.query.text("files", ""))
        key = " ".join(each.typed for each in chosen)
        version = [(each.url, each.entry.etag, bool(each.problem)) for each in chosen]
        contents = [
            OfflineItem(x.typed, (x.entry.name, x.entry.etag), file_url=x.content_url)
            for x in chosen
            if not x.problem
        ]
        places = ["/files", *(each.address.url for each in chosen)]
        return [OfflineItem(key, version, places), *contents]

    async def render(self, request: WebRequest, key: str) -> str:
        return self._context.part("files/offline.html", chosen=await self._find(request, key))

    async def _find(self, request: WebRequest, text: str) -> list[_Chosen]:
        home = self._cloud.files.home(request.login.name)

        async def find(typed: str) -> _Chosen | None:
            address = parse_address(typed, self._cloud.renamed)
            if address is None or not (found := await if_exists(home.find_address(address))):
                return None
            folder, entry = found
            return _Chosen(typed, address, entry, url_of((*folder.names, entry.name)))

        addresses = dict.fromkeys(each.removeprefix(PREFIX) for each in text.split()[:MAX_FILES])
        chosen = await gather_limited(8, map(find, addresses))
        return [each for each in chosen if each and not each.entry.is_folder]
