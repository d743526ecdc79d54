"""Sharing files and folders: the owner's share dialog, and the pages of public links at `/s/TOKEN`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final
from urllib.parse import quote, urlencode

from msgspec import UNSET

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.parts import Parts
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.latest import with_edits
from penncloud.services.files.home.notes import MAX_NOTE_BYTES
from penncloud.services.files.home.sorting import list_for_visitor
from penncloud.services.files.pdf_forms import can_fill_in
from penncloud.services.files.shares.links import (
    NoSuchLink,
    OpenLink,
)
from penncloud.services.files.shares.share_options import MAX_LABEL, MAX_NOTE, Options
from penncloud.services.files.sharing import VISITORS, NotYours
from penncloud.services.files.tree.entries import Entry, FilesError, Folder, share_of
from penncloud.services.files.tree.lookups import find_twins
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.formats.media_types import is_pdf
from penncloud.services.formats.natural_order import natural_key
from penncloud.services.identity.links.link import last_day_of
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.services.sheets.spreadsheets import kind_of
from penncloud.services.word.word_files import is_word_file
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.links import PasswordPage, is_unlocked, parse_day
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import assume_zone_of, time_zone
from penncloud.web.files._arguments import existing_entry, read_arguments
from penncloud.web.files._downloads import send_file
from penncloud.web.files._entries import (
    FilePages,
    category,
    describe,
    is_gallery,
    list_in_requested_order,
    names_of,
    shows_tiles,
    url_of,
)
from penncloud.web.files._pdf import pdf_page
from penncloud.web.files._previews import requested_preview
from penncloud.web.files._share_edits import (
    EDIT_LABELS,
    FOLDER_ACCESS,
    ShareEdit,
    access_of,
    base_of,
)
from penncloud.web.files._uploads import FormUpload
from penncloud.web.files._zip import send_zip
from penncloud.web.files.documents import guest_editor
from penncloud.web.files.word import visitor_word_page

_PAGE_ENTRIES: Final = 500


class ShareDialog(FilePages):
    """The share dialog at `/file/share`, which shows and changes who has access to a file or folder.

    Scripts receive only the content of the dialog, and browsers without scripts a page.
    """

    async def show(self, request: WebRequest) -> bytes:
        return await self._respond(
            request, request.query, removed=request.query.text("removed", "")
        )

    async def change(self, request: WebRequest) -> bytes:
        form = request.form()
        next_base = NO_BASE
        try:
            if read_base(form) and form.text("do") in ("share", "change-link"):
                next_base = await self._edit(request, form)
            else:
                await self._change(request, form)
        except (FilesError, AmbiguousNames) as error:
            return await self._respond(request, form, sentence(error))
        removed = self._removed(form)
        if request.wants_page:
            query = {"folder": form.text("folder"), "name": form.text("name")}
            query |= {"removed": removed} if removed else {}
            return see_other(request, f"/file/share?{urlencode(query)}")
        return await self._respond(request, form, next_base=next_base, removed=removed)

    def _removed(self, form: Form) -> str:
        """Return the recipient whose share or link a form removes, or ""."""
        if form.text("do") == "unshare":
            return self._user_name(form.text("user", ""))
        return VISITORS if form.text("do") == "delete-link" else ""

    async def _edit(self, request: WebRequest, form: Form) -> Base:
        entry = await self._entry(request, form)
        edit = ShareEdit(self._cloud.sharing, request.login.name, time_zone(request), entry, form)
        try:
            return await (edit.save_share() if form.text("do") == "share" else edit.save_link())
        except FilesError as error:
            if request.wants_page:
                raise
            # The dialog keeps the form with what was typed, even if its share or link is gone.
            raise WebError(409, sentence(error)) from error

    async def endings(self, request: WebRequest) -> bytes:
        """List the shares and links that a planned move would end, and who has access in the target."""
        arguments, sharing = read_arguments(request), self._cloud.sharing
        target = await arguments.target_folder(self._home(request))
        endings = await sharing.ended_by_move(request.login.name, arguments.selected(), target)
        preview = {"would_end": [each.text for each in endings]}
        if endings and (listed := await sharing.folder_access_list(request.login.name, target)):
            preview["would_apply"] = listed.sources
        return json_response(request, preview)

    async def _change(self, request: WebRequest, form: Form) -> None:
        user, sharing = request.login.name, self._cloud.sharing
        match form.text("do"):
            case "share":
                entry = await self._entry(request, form)
                users = self._context.cloud.renamed.parse_list(form.text("user", ""))
                if not users:
                    raise WebError(400, tr("Enter a username."))
                await sharing.share(
                    user,
                    entry,
                    users,
                    can_edit=form.text("role", "") == "edit",
                    last_day=parse_day(form.text("expires", "")) or UNSET,
                    options=_options(form),
                    zone=time_zone(request),
                )
            case "unshare":
                origin, entry = await sharing.origin(user, await self._entry(request, form))
                await origin.shares.unshare(entry.id, self._user_name(form.text("user", "")))
            case "create-link":
                await sharing.create_link(
                    user,
                    await self._entry(request, form),
                    last_day=parse_day(form.text("expires", "")),
                    password=form.text("password", ""),
                    options=_options(form),
                    can_upload=form.text("access", "") == "upload",
                    zone=time_zone(request),
                )
            case "delete-link":
                with suppress(NoSuchLink):
                    await sharing.delete_link(user, form.text("token"))
            case _:
                raise WebError(400, tr("Unknown action."))

    async def _entry(self, request: WebRequest, form: Form) -> Entry:
        return await existing_entry(self._home(request), form.text("folder"), form.text("name"))

    async def _respond(
        self,
        request: WebRequest,
        form: Form,
        problem: str = "",
        next_base: Base = NO_BASE,
        removed: str = "",
    ) -> bytes:
        home = self._home(request)
        entry = await self._entry(request, form)
        folder = await home.folder(entry.folder)
        try:
            values = await self._access(request.login.name, entry, removed)
        except NotYours:
            top = await home.lookup((*folder.names, entry.name)[:1])
            owner = (await self._cloud.people.get(top.owner)).label
            values = {"owner": owner, "is_team": await home.teams.containing(top.id) is not None}
            terms = (await home.places.shared(share_of(top))).terms
            values |= {"terms": terms, "last_day": last_day_of(terms.expires)}
        origin = self._context.config.lb_url.rstrip("/")
        return self._context.page(
            request,
            "files/share.html" if request.wants_page else "files/share-content.html",
            path="/files",
            entry=entry,
            is_text=_is_text(entry) or _has_office_editor(self._cloud.parts, entry),
            is_docx=is_word_file(entry.name),
            is_pdf=is_pdf(entry.name),
            is_xlsx=kind_of(entry.name) == "xlsx",
            folder_url=url_of(folder.names),
            address=origin + await home.address(entry),
            link_url=f"{origin}/s/",
            now=self._context.environment.now(),
            max_note=MAX_NOTE,
            max_label=MAX_LABEL,
            folder_access=FOLDER_ACCESS,
            edit_labels=EDIT_LABELS,
            access_of=access_of,
            base_of=base_of,
            next_base=next_base,
            problem=problem,
            problem_status=409 if request.wants_page else 200,
            # After an error, the form keeps what was entered.
            user=form.text("user", "") if problem else "",
            can_edit=bool(problem) and form.text("role", "") == "edit",
            entered={name: form.text(name, "") for name in ("expires", "note", "hide_download")}
            if problem and not form.text("complete", "")
            else {},
            **values,
        )

    async def _access(self, user: str, entry: Entry, removed: str) -> dict[str, Any]:
        """Return who has access to an entry that the user may share. Raises NotYours."""
        sharing = self._cloud.sharing
        listed = await sharing.access_list(user, entry)
        grants = [each for each in listed.shares if not listed.is_inherited(each)]
        names = listed.owner, *(each.user for each in listed.shares)
        return {
            "listed": listed,
            "group": listed.group,
            "grants": sorted(grants, key=lambda grant: natural_key(grant.user)),
            "links": [each for each in listed.links if not listed.is_inherited(each[0])],
            "inherited_grants": list(filter(listed.is_inherited, listed.working_shares)),
            "inherited_links": list(filter(listed.is_inherited, listed.working_links)),
            "kept": await sharing.remaining_access(listed, removed) if removed else "",
            "people": await self._cloud.people.get_many(names),
            "authors": await self._cloud.people.identify(x.creator for x, _ in listed.links),
            "addresses": await self._cloud.guests.addresses(names),
            "has_guests": self._cloud.settings.seems_to_have_guests,
            "owner": "",
        }


def _options(form: Form) -> Options:
    """Return the options of a new share or link. An empty field keeps that of an existing share."""
    return Options(
        hides_download=True if form.text("hide_download", "") else UNSET,
        note=form.text("note", "") or UNSET,
        label=form.text("label") if "label" in form.fields else UNSET,
        can_add=form.text("access", "") in ("add", "add-edit"),
        can_edit=form.text("access", "") in ("edit", "add-edit"),
        can_edit_xlsx=bool(form.text("edit_xlsx", "")),
        can_edit_docx=bool(form.text("edit_docx", "")),
        can_edit_pdf=bool(form.text("edit_pdf", "")),
    )


class LinkPages(FilePages):
    """Serves the files and folders behind public links, to visitors who need no account."""

    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._password = PasswordPage(context)

    async def path(self, request: WebRequest, token: str, path: str = "") -> bytes | None:
        """Show a file or folder behind a public link. With `?download=1` or `?view=1`, send its content."""
        opened = await self._cloud.files.open_link(token)
        wants_view = bool(request.query.text("view", ""))
        wants_content = wants_view or bool(request.query.text("download", ""))
        if not wants_content:
            await assume_zone_of(self._cloud.people, request, opened.owner)
        if not await is_unlocked(self._cloud, request, opened.link):
            if wants_content:
                raise WebError(403, tr("Enter the password for the link first."))
            return await self._ask_for_password(request, opened)
        request.rights.hold(partial(self._cloud.files.confirm_link, opened.link))
        tree = opened.tree
        names = names_of(path)
        # Before the path is read, because another error would tell which names exist.
        if opened.link.can_upload and names:
            raise WebError(404, tr("This page does not exist."))
        folder, found = await tree.walk(names, opened.entry.id)
        entry = opened.link.seen(found or opened.entry)
        if opened.link.can_upload:
            return await self._page(request, opened, "upload", entry)
        if not entry.is_folder:
            if not request.query.text("thumbnail", ""):
                entry = await with_edits(tree, entry)
            if wants_content:
                await send_file(request, tree, entry, wants_view)
                return None
            return await self._file_page(request, opened, entry, names[:-1])
        if wants_content:
            await send_zip(request, tree, entry.name, [entry])
            return None
        return await self._folder_page(request, opened, folder, entry)

    async def unlock(self, request: WebRequest, token: str) -> bytes:
        """Check the password of a link."""
        return await self._ask_for_password(request, await self._cloud.files.open_link(token))

    async def upload(self, request: WebRequest, token: str) -> bytes:
        """Add the files of a form to the folder of a link that accepts them."""
        opened = await self._cloud.files.open_link(token)
        if not opened.link.accepts_files or not await is_unlocked(
            self._cloud, request, opened.link
        ):
            raise WebError(403, tr("You can't upload files here."))
        request.rights.hold(partial(self._cloud.files.confirm_link, opened.link))
        form = FormUpload(request, Uploads(opened.require(Edit).tree).start, opened.entry.id)
        stored = await form.receive()
        # A link that is only for uploads must not tell the names in its folder.
        names = [] if opened.link.can_upload else form.names
        twins = await find_twins(opened.tree, opened.entry.id, names)
        return await self._page(request, opened, "upload", opened.entry, stored=stored, twins=twins)

    async def _ask_for_password(self, request: WebRequest, opened: OpenLink[Read]) -> bytes:
        root = _url(opened)
        return await self._password.ask(request, opened.link, root, f"{root}/unlock")

    async def _file_page(
        self, request: WebRequest, opened: OpenLink[Read], entry: Entry, names: Sequence[str]
    ) -> bytes:
        """Render the editor, preview or landing page for a file that is opened through a public link.

        `names` is the path of its folder.
        """
        file, folder_url = _describe(self._cloud.parts, opened, entry, names), _url(opened, names)
        opens_editor = "edit" in file and not opened.entry.is_folder
        close_url = f"{folder_url}?edit=0" if opens_editor else folder_url
        edit = request.query.text("edit", "")
        if "fill" in file and edit == "1":
            address, token = Address(opened.owner, entry.id), opened.link.token
            return pdf_page(
                self._context, request, entry, address, file_url=file["url"], token=token
            )
        page = visitor_word_page if is_word_file(entry.name) else guest_editor
        editor = partial(page, self._context, request, opened, entry, close_url)
        if edit == "1":
            return await editor()
        if file["is_document"] and request.query.text("open", ""):
            with suppress(WebError, FilesError):  # The viewer also handles files that are not text.
                return await editor()
        preview = await requested_preview(
            self._context,
            request,
            opened.tree,
            entry,
            file,
            folder_url=close_url,
            token=opened.link.token,
        )
        if preview is not None:
            return preview
        if opens_editor and not edit:
            with suppress(WebError):  # The name suggests text, but the content is not text.
                return await editor()
        return await self._page(request, opened, "file", entry, file=file)

    async def _folder_page(
        self, request: WebRequest, opened: OpenLink[Read], folder: Folder, entry: Entry
    ) -> bytes:
        cursor = request.query.text("from", "") or None
        read = partial(list_for_visitor, opened, entry, cursor=cursor, limit=_PAGE_ENTRIES)
        order, listing = await list_in_requested_order(request, read)
        entries = paced(self._context.environment, listing.entries)
        in_gallery = is_gallery(listing.entries)
        values = await self._page_values(
            opened,
            "folder",
            entry,
            entries=[
                _describe(self._cloud.parts, opened, each, folder.names) async for each in entries
            ],
            crumbs=[
                (name, _url(opened, folder.names[: depth + 1]))
                for depth, name in enumerate(folder.names)
            ],
            cursor=listing.cursor,
            order=order,
            is_gallery=in_gallery,
            shows_tiles=shows_tiles(request, in_gallery=in_gallery),
        )
        return await self._context.long_page(request, "files/link.html", **values)

    async def _page(
        self, request: WebRequest, opened: OpenLink[Read], kind: str, entry: Entry, **values: Any
    ) -> bytes:
        values = await self._page_values(opened, kind, entry, **values)
        return self._context.page(request, "files/link.html", **values)

    async def _page_values(
        self, opened: OpenLink[Read], kind: str, entry: Entry, **values: Any
    ) -> dict[str, Any]:
        """Return the template values for a public link's page."""
        owner = (await self._cloud.people.get_many([opened.owner]))[opened.owner].label
        link = {"link": opened.link, "shared": opened.entry, "owner": owner, "root": _url(opened)}
        defaults: dict[str, Any] = {"stored": 0, "twins": None, "crumbs": [], "cursor": None}
        return {"kind": kind, "entry": entry, **link, **defaults, **values}


def _describe(
    parts: Parts, opened: OpenLink[Read], entry: Entry, names: Sequence[str]
) -> dict[str, Any]:
    """Return the template values for a file or folder on a public link's pages.

    `names` is its path below the shared folder.
    """
    path = (*names, entry.name) if opened.entry.is_folder else ()
    url = _url(opened, path)
    described = describe(entry, tuple(names), url)
    if is_pdf(entry.name):
        can_fill = opened.link.lets_edit(entry) and can_fill_in(opened.link.seen(entry))
        return described | ({"fill": f"{url}?edit=1"} if can_fill else {})
    # The editor of Word files needs the whole file, which is a download.
    is_withheld = opened.link.hides_download and is_word_file(entry.name)
    if opened.link.lets_edit(entry) and _has_office_editor(parts, entry) and not is_withheld:
        return described | {"edit": f"{url}?open=1"}
    if opened.link.can_edit and _is_text(entry):
        return described | {"edit": f"{url}?edit=1"}
    # Visitors who only read need no connection to the editor, and stay unseen.
    return described | {"page": described["preview"] or url, "is_document": False}


def _has_office_editor(parts: Parts, entry: Entry) -> bool:
    """Return whether a file is a spreadsheet, a Word file or a PDF file, and its editor is turned on."""
    if entry.is_folder:
        return False
    if is_pdf(entry.name):
        return True
    if is_word_file(entry.name):
        return parts.is_on("word")
    return parts.is_on("spreadsheets") and bool(kind_of(entry.name))


def _is_text(entry: Entry) -> bool:
    """Return whether a file is text, judging by its name, and small enough for the editor."""
    return category(entry.name, entry.is_folder) == "text" and entry.size <= MAX_NOTE_BYTES


def _url(opened: OpenLink[Read], names: Sequence[str] = ()) -> str:
    """Return the URL of a public link, or of a path below its folder."""
    return "/".join((f"/s/{opened.link.token}", *(quote(name, safe="") for name in names)))
