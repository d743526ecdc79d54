"""Creates spreadsheets: empty ones, and xlsx copies of other files. `documents` serves their editor."""

from __future__ import annotations

from collections.abc import Awaitable

from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.access import User
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.addresses import addresses_of
from penncloud.services.files.tree.entries import Denied, NoSuchEntry, ReadOnly, clean_name
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.sheets.spreadsheets import CannotOpen, Spreadsheets, check_size, kind_of
from penncloud.web.core.application import Application, json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import read_arguments
from penncloud.web.files._entries import FilePages, name_warning, with_error_responses


class NewSheets(FilePages):
    async def create(self, request: WebRequest) -> bytes:
        arguments, home = read_arguments(request), self._home(request)
        name, content = clean_name(arguments.name.strip()), b""
        if not (await home.places.place(arguments.folder)).can_edit:
            raise ReadOnly
        if kind_of(name) != "csv":
            name = name if kind_of(name) else f"{name}.xlsx"
            first = translate(trc("the name of a spreadsheet's first sheet", "Sheet1"))
            spreadsheets = Spreadsheets(self._context.renderer)
            content = await _made(spreadsheets.create(request.login.name, first))
        entry = await home.create_file(arguments.folder, name, content)
        [address] = await addresses_of(home.places, [entry])
        warning = await name_warning(home, [entry])
        return json_response(request, {"edit": address.url} | warning.as_json)

    async def convert(self, request: WebRequest) -> bytes:
        """Convert a CSV file to an xlsx file in the same folder, and redirect to the new file."""
        arguments, home = read_arguments(request), self._home(request)
        source = await home.find(arguments.folder, clean_name(arguments.name))
        if source is None or source.is_folder:
            raise NoSuchEntry(tr("“{name}” does not exist", name=arguments.name))
        if not source.can_download:
            raise Denied("download")
        if source.is_read_only:
            raise ReadOnly
        if kind_of(source.name) != "csv":
            raise WebError(409, tr("This server cannot convert this file."))

        async def converted() -> bytes:
            check_size(source.size)
            sheets = self._context.cloud.feature(FilesFeature).sheets
            [address] = await addresses_of(home.places, [source])
            return await sheets.as_xlsx(await sheets.open_file(User(request.login.name), address))

        name, content = f"{source.name.rpartition('.')[0]}.xlsx", await _made(converted())
        await request.rights.confirm()
        # A share can have ended meanwhile.
        home = self._home(request)
        entry = await home.create_file(arguments.folder, name, content, keep_both=True)
        [address] = await addresses_of(home.places, [entry])
        return see_other(request, address.url)


async def _made(making: Awaitable[bytes]) -> bytes:
    try:
        return await making
    except (CannotOpen, NotEditable) as error:
        raise WebError(422, sentence(error)) from error
    except QueueFull as error:
        raise WebError(429, tr("The server is converting too many other files.")) from error
    except RenderingFailed as error:
        # Not 503, after which clients would repeat it.
        raise WebError(409, tr("The spreadsheet could not be created. Try again later.")) from error


def mount_sheets(app: Application, context: WebContext) -> None:
    sheets = NewSheets(context)
    for url, function in (("/file/sheet", sheets.create), ("/file/sheet/convert", sheets.convert)):
        app.route(url, methods=["POST"], guests=True)(with_error_responses(function))
