"""File permalinks (`/f/OWNER/ID`), requests for access to them, and previews of links to files.

Pages show `/files/PATH?id=OWNER/ID` in the address bar. The path is that of the user who sees the page, and
is read fastest. For whomever it leads to something else, the id counts.
"""

from __future__ import annotations

from functools import partial
from urllib.parse import SplitResult, parse_qs, urlencode

from penncloud.platform.i18n import Size, tr
from penncloud.services.files.access_requests import AccessRequests
from penncloud.services.files.home.addresses import (
    DOCUMENT_QUERY,
    Address,
    addresses_of,
    page_query,
    parse_address,
)
from penncloud.services.files.tree.entries import if_exists
from penncloud.web.core.application import see_other
from penncloud.web.core.context import LinkPreview
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages, describe, describe_found, kind_text, url_of


class Addresses(FilePages):
    async def show(self, request: WebRequest, owner: str, entry_id: str) -> bytes:
        address = parse_address(f"{owner}/{entry_id}", self._cloud.renamed)
        if address is None:
            raise WebError(404, tr("This is not the URL of a file or folder."))
        return await self.follow(request, address, has_viewer="download" not in _query(request))

    async def follow(self, request: WebRequest, address: Address, *, has_viewer: bool) -> bytes:
        """Redirect a permalink to the user's own path for the file or folder, keeping the query string."""
        home = self._home(request)
        found = await if_exists(home.find_address(address))
        if found is None and not request.wants_page:
            raise WebError(404, tr("This does not exist, or is not shared with you."))
        if found is None:
            request.setResponseCode(404)
            return self._context.page(
                request, "files/ask.html", path="/files", address=address, is_asked=False
            )
        folder, entry = found
        query = _query(request)
        if has_viewer and not entry.is_folder:
            has_editor = page_query(entry) == DOCUMENT_QUERY
            is_document = has_editor and not query.keys() & {"preview", "version"}
            query = {"open" if is_document else "preview": ["1"]} | query
        query["id"] = [each.id for each in await addresses_of(home.places, [entry])]
        url = url_of((*folder.names, entry.name))
        return see_other(request, f"{url}?{urlencode(query, doseq=True, safe='/')}")

    async def describe_link(self, request: WebRequest, url: SplitResult) -> LinkPreview | None:
        address = parse_address(parse_qs(url.query).get("id", [url.path])[0], self._cloud.renamed)
        if address is None:
            return None
        folder, entry = await self._home(request).find_address(address)
        return LinkPreview(
            "files" if entry.is_folder else "file",
            entry.name,
            f"{kind_text(entry)}, {Size(entry.size)}",
            "" if entry.hides_view else describe(entry, folder.names)["thumbnail"],
        )


def _query(request: WebRequest) -> dict[str, list[str]]:
    return parse_qs(request.uri.partition(b"?")[2].decode(errors="replace"))


class RequestPages(FilePages):
    """Pages for requesting access to a file (`/file/ask`), and for answering a request (`/file/request`)."""

    async def ask(self, request: WebRequest) -> bytes:
        address = self._address(request.form())
        await self._requests.ask(request.login.name, address)
        return see_other(request, f"/file/ask?id={address.id}")

    async def asked(self, request: WebRequest) -> bytes:
        """Confirm that access was requested, or redirect to the file or folder once the user has access."""
        address = self._address(request.query)
        if await if_exists(self._cloud.files.home(request.login.name).find_address(address)):
            return see_other(request, address.url)
        return self._context.page(request, "files/ask.html", path="/files", is_asked=True)

    async def show(self, request: WebRequest) -> bytes:
        """Show an access request, with the option to share the entry `id` with `user`."""
        address, home = self._address(request.query), self._home(request)
        found = await home.find_address(address)
        await self._cloud.sharing.origin(request.login.name, found[1])
        asker = self._user_name(request.query.text("user"))
        if not await self._cloud.accounts.exists(asker):
            raise WebError(404, tr("This user does not exist."))
        [entry] = await describe_found(home, [found])
        return self._context.page(
            request,
            "files/request.html",
            path="/files",
            address=address,
            entry=entry,
            is_declined=bool(request.query.text("declined", "")),
            asker=await self._cloud.people.get(asker),
            has_access=bool(await if_exists(self._cloud.files.home(asker).find_address(address))),
        )

    async def answer(self, request: WebRequest) -> bytes:
        """Answer an access request: share with the `role` "view" or "edit", or decline with "none"."""
        form = request.form()
        address, asker = self._address(form), self._user_name(form.text("user"))
        role = form.text("role")
        url = f"/file/request?id={address.id}&user={self._cloud.renamed.username(asker)}"
        if role not in {"view", "edit", "none"}:
            raise WebError(400, tr("Choose whether to allow viewing or editing, or to decline."))
        _, entry = await self._home(request).find_address(address)
        if role == "none":
            await self._requests.decline(request.login.name, address, asker)
            return see_other(request, f"{url}&declined=1")
        user = request.login.name
        share = partial(self._cloud.sharing.share, user, entry, [asker], can_edit=role == "edit")
        await self._requests.grant(user, address, asker, share)
        return see_other(request, url)

    @property
    def _requests(self) -> AccessRequests:
        return AccessRequests(self._cloud, self._cloud.files)

    def _address(self, form: Form) -> Address:
        address = parse_address(form.text("id"), self._cloud.renamed)
        if address is None:
            raise WebError(400, tr("This is not the URL of a file or folder."))
        return address
