"""Asking for access to a file or folder, and answering that."""

from __future__ import annotations

from penncloud.platform.i18n import tr
from penncloud.services.files.access_requests import AccessRequests
from penncloud.services.files.home.addresses import Address, parse_address
from penncloud.services.files.tree.entries import if_exists
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages, describe_found


class RequestPages(FilePages):
    """Routes `/file/ask` and `/file/request`."""

    async def ask(self, request: WebRequest) -> bytes:
        address = _address(request.form())
        await self._requests.ask(request.login.name, address)
        return see_other(request, f"/file/ask?id={address.key}")

    async def asked(self, request: WebRequest) -> bytes:
        """Confirm a request, or lead to the file or folder once the user has access."""
        address = _address(request.query)
        if await if_exists(self._cloud.files.home(request.login.name).find_address(address)):
            return see_other(request, address.url)
        return self._context.page(request, "files/ask.html", path="/files", is_asked=True)

    async def show(self, request: WebRequest) -> bytes:
        """Offer to share the entry `id` with `user`."""
        address, home = _address(request.query), self._home(request)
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
        """Share with the `role` "view" or "edit", or decline with "none"."""
        form = request.form()
        address, asker = _address(form), self._user_name(form.text("user"))
        role, url = form.text("role"), f"/file/request?id={address.key}&user={asker}"
        if role not in {"view", "edit", "none"}:
            raise WebError(400, tr("Choose whether to allow viewing or editing, or to decline."))
        _, entry = await self._home(request).find_address(address)
        if role == "none":
            await self._requests.decline(request.login.name, address, asker)
            return see_other(request, f"{url}&declined=1")
        await self._cloud.sharing.share(request.login.name, entry, [asker], can_edit=role == "edit")
        return see_other(request, url)

    @property
    def _requests(self) -> AccessRequests:
        return AccessRequests(self._cloud, self._cloud.files)


def _address(form: Form) -> Address:
    address = parse_address(form.text("id"))
    if address is None:
        raise WebError(400, tr("This is not the address of a file or folder."))
    return address
