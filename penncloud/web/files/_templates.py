"""Creates files from templates, and editable copies of files in other office formats."""

from __future__ import annotations

from penncloud.platform.i18n import tr
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.files.home.home import Home
from penncloud.services.files.templates import (
    FOLDER_NAME,
    EditableCopies,
    is_office_template,
    template_folders,
)
from penncloud.services.files.tree.entries import (
    ROOT,
    Denied,
    Entry,
    Item,
    NoSuchEntry,
    clean_name,
)
from penncloud.services.formats.media_types import extension_of
from penncloud.services.previews.libreoffice import MAX_OFFICE_BYTES
from penncloud.services.previews.renderer import CannotRender, RenderingFailed
from penncloud.web.core.application import Application, json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import read_arguments
from penncloud.web.files._entries import (
    FilePages,
    name_warning,
    url_of,
    with_error_responses,
)


class _TemplatePages(FilePages):
    @property
    def _copies(self) -> EditableCopies:
        return EditableCopies(self._context.renderer)

    async def menu(self, request: WebRequest) -> bytes:
        """Return the items that the menu "New" loads when it opens."""
        return self._context.page(
            request,
            "files/template-menu.html",
            folders=await template_folders(self._home(request)),
            copy_name=self._copies.name_for,
            folder_url=lambda team: url_of(filter(None, (team, FOLDER_NAME))),
        )

    async def create(self, request: WebRequest) -> bytes:
        """Create the file `new_name` in the folder `target` from a template."""
        arguments, home = read_arguments(request), self._home(request)
        source = await _source(home, arguments.folder, arguments.name)
        target, name = arguments.target or ROOT, clean_name(arguments.new_name.strip())
        (await home.places.place(target)).check("add")
        extension = extension_of(self._copies.name_for(source.name))
        if extension and extension_of(name) != extension:
            name += f".{extension}"
        if self._copies.extension_for(source.name):
            content = await self._convert(request, source)
            entry = await self._home(request).create_file(target, name, content)
        else:
            entry = await home.copy(Item(source.folder, source.name), target, name)
            if entry.can_change:  # A copy has the time of its original.
                now = self._context.cloud.environment.now()
                entry = await home.change(Item(target, name), modified=now)
        warning = await name_warning(home, [entry])
        return json_response(request, {"edit": await home.address(entry)} | warning.as_json)

    async def edit_copy(self, request: WebRequest) -> bytes:
        """Convert a file, and redirect to the copy.

        It is beside the original, unless that is a template or the user cannot edit files there.
        """
        arguments, home = read_arguments(request), self._home(request)
        source = await _source(home, arguments.folder, arguments.name)
        if not self._copies.extension_for(source.name):
            raise WebError(409, tr("This server cannot convert this file."))
        is_beside = source.can_change and "add" not in source.denied
        target = arguments.folder if is_beside and not is_office_template(source.name) else ROOT
        name, content = self._copies.name_for(source.name), await self._convert(request, source)
        home = self._home(request)
        entry = await home.create_file(target, name, content, keep_both=True)
        return see_other(request, await home.address(entry))

    async def _convert(self, request: WebRequest, source: Entry) -> bytes:
        if source.size > MAX_OFFICE_BYTES:
            raise WebError(413, tr("This server cannot convert this file."))
        try:
            content = self._home(request).read(source)
            converted = await self._copies.convert(request.login.name, source.name, content)
        except CannotRender as error:
            raise WebError(422, sentence(error)) from error
        except QueueFull as error:
            raise WebError(429, tr("The server is converting too many other files.")) from error
        except RenderingFailed as error:
            # Not 503, after which clients would repeat it.
            raise WebError(409, tr("The copy could not be created. Try again later.")) from error
        # The login or a share can have ended meanwhile.
        await request.rights.confirm()
        await _source(self._home(request), source.folder, source.name)
        return converted


async def _source(home: Home, folder: str, name: str) -> Entry:
    source = await home.find(folder, clean_name(name))
    if source is None or source.is_folder:
        raise NoSuchEntry(tr("“{name}” does not exist", name=name))
    if not source.can_download:
        raise Denied("download")
    return source


def mount_templates(app: Application, context: WebContext) -> None:
    pages = _TemplatePages(context)
    context.templates.globals.update(
        copy_extension=lambda name: EditableCopies(context.renderer).extension_for(name),
        is_office_template=is_office_template,
    )
    app.route("/file/templates", guests=True)(with_error_responses(pages.menu))
    for url, function in (("/file/templates", pages.create), ("/file/edit-copy", pages.edit_copy)):
        app.route(url, methods=["POST"], guests=True)(with_error_responses(function))
