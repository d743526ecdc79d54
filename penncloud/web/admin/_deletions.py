"""Admin pages that delete users and groups, and list the deletions with their reserved names."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action
from penncloud.services.formats.natural_order import natural_key
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.groups import NoSuchGroup, find_group
from penncloud.services.identity.rows import Deletion
from penncloud.services.leaving.deletions import KEPT_DAYS, DeletionRefused
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

PER_PAGE: Final = 200
_DONE: Final = {
    "start": tr("The deletion has started. It continues if you leave this page."),
    "retry": tr("Trying again."),
    "cancel": tr("Deletion canceled."),
    "cancel-closed": tr(
        "Deletion canceled. The account is disabled, and has no password or administrator rights. Enable it,"
        " and create a password link."
    ),
    "erase": tr("The data is being erased."),
    "release": tr("Name released."),
}


class DeletionPages(AdminPages):
    tab = "users"
    done = _DONE

    async def show(self, request: WebRequest, problem: str = "") -> bytes:
        """List a page of reserved names. The first page starts with all unfinished deletions."""
        service, after = self._cloud.deletions, request.query.text("after", "")
        page = await service.following(after, PER_PAGE + 1)
        listed = [*page[:PER_PAGE], *(() if after else await service.unfinished())]
        deletions = list({each.name: each for each in listed}.values())
        deletions.sort(key=lambda each: (each.stage == "deleted", natural_key(each.name)))
        return self._page(
            request,
            "deletions",
            problem,
            deletions=deletions,
            next=page[PER_PAGE - 1].name if len(page) > PER_PAGE else "",
            inheritance=service.inheritance(),
            kept_days=KEPT_DAYS,
        )

    async def confirm(
        self, request: WebRequest, name: str, problem: str = "", new_owner: str = ""
    ) -> bytes:
        """Show the confirmation page that explains what deleting a user or group will do."""
        cloud, name = self._cloud, self._user_name(name)
        if (deletion := await cloud.deletions.get(name)) and deletion.is_kept:
            return await self._confirm_erasure(request, deletion, problem)
        is_group = await self._is_group(request, name)
        if not is_group and not await cloud.accounts.exists(name):
            raise WebError(404, tr("There is no account {name}.", name=account_name(name)))
        new_owner = new_owner or request.query.text("new_owner", "")
        action = Action("delete", name, is_group=is_group, new_owner=self._user_name(new_owner))
        usage = await cloud.quotas.usage(name)
        return self._page(
            request,
            "delete_owner",
            problem,
            name=cloud.renamed.username(name),
            is_group=is_group,
            usage=usage,
            new_owner=new_owner,
            erase_now=request.method == b"POST" and bool(request.form().text("erase_now", "")),
            kept_days=KEPT_DAYS,
            is_only_address=is_group and not await cloud.deletions.has_data(name),
            inheritance=cloud.deletions.inheritance(),
            **await self._preview(request, action),
        )

    async def _confirm_erasure(
        self, request: WebRequest, deletion: Deletion, problem: str
    ) -> bytes:
        inheritance = self._cloud.deletions.inheritance()
        return self._page(
            request,
            "erase_owner",
            problem,
            name=self._cloud.renamed.username(deletion.name),
            erased=inheritance.deleted
            if deletion.new_owner
            else inheritance.given + inheritance.deleted,
        )

    async def start(self, request: WebRequest, name: str) -> bytes:
        form, name = request.form(), self._user_name(name)
        typed_new_owner = form.text("new_owner", "")
        new_owner = self._user_name(typed_new_owner)
        try:
            self._check_confirmed(request, name)
            if typed_new_owner.strip() and not new_owner:
                raise DeletionRefused(
                    tr("“{name}” is not the name of a user or group.", name=typed_new_owner)
                )
            deletions, is_group = self._cloud.deletions, await self._is_group(request, name)
            start = deletions.start_group if is_group else deletions.start
            erase_now = bool(form.text("erase_now", ""))
            await start(name, new_owner, actor=request.login.name, erase_now=erase_now)
        except (DeletionRefused, NoSuchAccount, NoSuchGroup) as error:
            return await self.confirm(request, name, sentence(error), typed_new_owner)
        return see_other(request, "/admin/deletions?done=start")

    async def change(self, request: WebRequest, name: str, action: str) -> bytes:
        deletions, name, actor = self._cloud.deletions, self._user_name(name), request.login.name
        try:
            match action:
                case "retry":
                    await deletions.retry(name, actor=actor)
                case "cancel":
                    if await deletions.cancel(name, actor=actor):
                        action = "cancel-closed"
                case "erase":
                    self._check_confirmed(request, name)
                    await deletions.erase(name, actor=actor)
                case "release":
                    await deletions.release(name, actor=actor)
                case _:
                    raise WebError(404, tr("There is no page at this URL."))
        except DeletionRefused as error:
            if action == "erase" and (deletion := await deletions.get(name)) and deletion.is_kept:
                return await self._confirm_erasure(request, deletion, sentence(error))
            return await self.show(request, sentence(error))
        return see_other(request, f"/admin/deletions?done={action}")

    def _check_confirmed(self, request: WebRequest, name: str) -> None:
        if self._user_name(request.form().text("confirm", "")) != name:
            raise DeletionRefused(
                tr("Type the name {name} to confirm.", name=self._cloud.renamed.username(name))
            )

    async def _is_group(self, request: WebRequest, name: str) -> bool:
        if name == request.login.name:
            raise WebError(409, tr("You cannot do this with your own account."))
        return await find_group(self._context.table, name) is not None
