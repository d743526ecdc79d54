"""The page on which a PDF file is filled in and signed, and the route that saves it."""

from __future__ import annotations

from typing import Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr
from penncloud.services.files.home.addresses import Address, parse_address
from penncloud.services.files.pdf_forms import MAX_FILE_BYTES, start_save
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.entries import (
    AlreadyStored,
    Entry,
    FilesError,
    NoSuchEntry,
    ReadOnly,
)
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import upload_id
from penncloud.web.files._uploads import aborted_on_error
from penncloud.web.files.documents import confirm_login, visitor_of

_URL: Final = "/file/pdf"
_ERRORS: Final = {NoSuchEntry: 404, NoSuchLink: 404, ReadOnly: 403, FilesError: 409}


def mount_pdf(app: Application, context: WebContext) -> None:
    app.route(
        _URL,
        methods=["POST"],
        access="public",
        guests=True,
        errors=_ERRORS,
        streamed=True,
        # Filling in makes a file larger.
        max_body_bytes=min(2 * MAX_FILE_BYTES, context.config.max_upload_bytes),
    )(_PdfSaves(context).save)


def pdf_page(
    context: WebContext,
    request: WebRequest,
    file: Entry,
    address: Address,
    *,
    file_url: str,
    token: str = "",
) -> bytes:
    """Render the editor for a user, or for the visitor of the link with `token`."""
    visitor = {"link": token} if token else {"user": request.login.name}
    return context.page(
        request,
        "files/pdf.html",
        file=file,
        file_url=file_url,
        save_url=f"{_URL}?{urlencode({'id': address.id} | visitor)}",
    )


class _PdfSaves(Pages):
    async def save(self, request: WebRequest) -> bytes:
        """Replace the content of the file `id` by the body, if it still has the ETag `base`.

        A request that is repeated with the same `upload` id is stored once.
        """
        visitor = await visitor_of(self._cloud, request)
        address = parse_address(request.query.text("id"), self._cloud.renamed)
        save_id = upload_id(request)
        if address is None or not save_id:
            raise WebError(400, tr("Invalid request."))
        try:
            upload = await start_save(
                self._cloud.files,
                visitor,
                address,
                base=request.query.text("base"),
                upload_id=save_id,
                size_bytes=request.body.length or 0,
            )
        except AlreadyStored as error:
            return json_response(request, {"etag": error.entry.etag})
        with aborted_on_error(upload):
            async for piece in request.body:
                await upload.write(piece)
            if not upload.size:
                raise WebError(400, tr("The upload was incomplete. Please try again."))
            await confirm_login(self._cloud, request)
            saved = await upload.finish()
        return json_response(request, {"etag": saved.etag})
