"""Office files in the viewer: as pages that LibreOffice has converted to PDF, or as their text.

The viewer's page does not wait for a conversion. Its script requests `?preview=pdf`, and shows the text if
that fails. With `&as=text` or `&as=pages`, the user chooses.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from functools import partial
from typing import Any

from attrs import frozen
from markupsafe import Markup
from twisted.logger import Logger

from penncloud.platform.i18n import tr
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.files.contents.pictures import StoredPdf
from penncloud.services.files.tree.entries import Entry
from penncloud.services.files.tree.reading import Reader
from penncloud.services.previews.libreoffice import MAX_OFFICE_BYTES, component_for
from penncloud.services.previews.renderer import (
    CannotRender,
    Renderer,
    RenderingFailed,
    region_of_pages,
)
from penncloud.store.table import Table
from penncloud.web.core.conditions import has_etag
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

_log = Logger()


@frozen
class ViewedContent:
    """The content of a file in the viewer. `read` yields its first bytes, up to a given limit."""

    read: Callable[[int], AsyncGenerator[bytes]]
    etag: str
    stored_pdf: Callable[[str], StoredPdf] | None = None  # for a region

    @classmethod
    def of(cls, table: Table, home: Reader, entry: Entry) -> ViewedContent:
        blob = entry.blob
        return cls(lambda size: home.read(entry, 0, size), blob.id, partial(StoredPdf, table, blob))


@frozen
class OfficeView:
    """Renders the preview of an office document for one request.

    `client` is as in `Renderer.render`.
    """

    _renderer: Renderer
    _request: WebRequest
    _client: str
    _file: dict[str, Any]
    _content: ViewedContent

    async def page_values(self) -> dict[str, Any]:
        """Return the values for the template. `kind` is empty if the file cannot be shown."""
        if self._file["size"] > MAX_OFFICE_BYTES:
            return {"kind": "", "reason": tr("Office files above 100 MB have no preview.")}
        component = component_for(self._file["name"])
        lack = self._renderer.lack_for_conversion(component)
        choice = "text" if lack else self._request.query.text("as", "")
        values = {"kind": "pdf", "office": component, "lack": lack}
        if choice == "text" or (component == "calc" and choice != "pages"):
            content = self._content.read(MAX_OFFICE_BYTES)
            try:
                html = await self._renderer.render(self._client, "office", "", content)
            except CannotRender as error:
                return {"kind": "", "reason": sentence(error)} if choice == "text" else values
            # Pages would cut the rows of a wide sheet into pieces.
            if choice == "text" or b'<div class="sheet wide"' in html:
                return values | {"kind": "text", "text": Markup(html.decode())}
        return values

    async def pdf_response(self) -> bytes:
        """Respond with the file converted to PDF.

        Like a PDF file, it is shown even if downloads are hidden.
        """
        region = region_of_pages(component_for(self._file["name"]))
        request, etag = self._request, f"{self._content.etag}-pdf{region}"
        if has_etag(request.getHeader("if-none-match") or "", etag):
            request.setResponseCode(304)
            pdf = b""
        else:
            pdf = await self._convert(region)
            await request.rights.confirm()
        request.setHeader("content-type", "application/pdf")
        request.setHeader("content-disposition", "attachment")
        request.setHeader("content-security-policy", "default-src 'none'; sandbox")
        request.setHeader("cache-control", "private, no-cache")
        request.setHeader("etag", f'"{etag}"')
        return pdf

    async def _convert(self, region: str) -> bytes:
        component, content = component_for(self._file["name"]), self._content
        if self._file["size"] > MAX_OFFICE_BYTES or self._renderer.lack_for_conversion(component):
            raise WebError(404, tr("This server cannot show the pages of this file."))
        stored = content.stored_pdf(region) if content.stored_pdf else None
        try:
            return await self._renderer.convert(
                self._client, component, content.read(MAX_OFFICE_BYTES), stored, region
            )
        except CannotRender as error:
            raise WebError(404, sentence(error)) from error
        except QueueFull as error:
            raise WebError(429, tr("The server is converting too many other files.")) from error
        except RenderingFailed as error:
            _log.warn("LibreOffice has failed: {reason}", reason=str(error))
            # Not 503, after which clients would repeat the conversion.
            raise WebError(404, tr("LibreOffice has failed, or has taken too long.")) from error
