"""The route by which the editors of texts and of CSV files choose the encoding of their file."""

from __future__ import annotations

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit
from penncloud.services.files.feature import FilesFeature
from penncloud.services.formats.readings import CODECS
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import with_error_responses
from penncloud.web.files.documents._page import DOCUMENT_URL, open_document


class _Choice(msgspec.Struct):
    encoding: str
    is_text: bool = True


def mount_encoding(app: Application, context: WebContext) -> None:
    async def choose(request: WebRequest, document_id: str) -> bytes:
        document = (await open_document(context.cloud, request, document_id)).require(Edit)
        choice = request.json(_Choice)
        if choice.encoding not in CODECS:
            raise WebError(400, tr("Invalid form data."))
        sheets = context.cloud.feature(FilesFeature).sheets
        await sheets.choose_codec(document, choice.encoding, is_text=choice.is_text)
        return json_response(request, {})

    route = app.route(f"{DOCUMENT_URL}/encoding", methods=["POST"], access="public", guests=True)
    route(with_error_responses(choose))
