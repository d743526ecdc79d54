"""Admin page "Addresses": groups and aliases."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from attrs import define

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.natural_order import natural_key
from penncloud.services.identity.accounts import BadName, NameTaken, NoSuchAccount
from penncloud.services.identity.groups import Groups, NoSuchGroup
from penncloud.services.identity.user_names import (
    AmbiguousNames,
    bare_address,
    user_name,
    user_names,
)
from penncloud.services.leaving.deletions import DeletionRefused, NotConfirmed
from penncloud.services.mail.aliases import CATCH_ALL, Alias, Aliases, BadAlias
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

_DONE: Final = {
    "create": "Address created.",
    "save": "Address saved.",
    "delete": "Address deleted.",
}
_REFUSALS: Final = (
    BadName,
    NameTaken,
    NoSuchAccount,
    NoSuchGroup,
    BadAlias,
    AmbiguousNames,
    DeletionRefused,
)


@define
class AddressPages:
    context: WebContext
    groups: Groups
    aliases: Aliases

    @property
    def domains(self) -> list[str]:
        return self.context.cluster.domains

    async def show(self, request: WebRequest) -> bytes:
        return await self._page(request)

    async def change(self, request: WebRequest, kind: str) -> bytes:
        """Create, save or delete a group or an alias."""
        form = request.form()
        action = form.text("action")
        name, typed_members = form.text("name"), form.text("members", "")
        if kind not in ("group", "alias") or action not in _DONE:
            raise WebError(404, "There is no page at this address.")
        name = user_name(name, self.domains) if kind == "group" else bare_address(name)
        try:
            members = [] if action == "delete" else user_names(typed_members, self.domains)
            await self._change(request.login.name, f"{action} {kind}", name, members)
        except NotConfirmed:
            return see_other(request, f"/admin/deletions/{name}")
        except _REFUSALS as error:
            # A field of one line would join the lines of a pasted list.
            entered = typed_members.replace("\n", "; ")
            return await self._page(
                request, error, {"kind": kind, "action": action, "name": name, "members": entered}
            )
        return see_other(request, f"/admin/addresses?done={action}")

    async def _change(self, actor: str, action: str, name: str, members: list[str]) -> None:
        cloud = self.context.cloud
        match action:
            case "create group":
                await cloud.user_admin.create_group(actor, name, members=members)
            case "save group":
                await cloud.user_admin.set_members(actor, name, members)
            case "delete group":
                await cloud.deletions.delete_group(name, actor=actor)
            case "create alias" | "save alias":
                is_new = action == "create alias"
                await cloud.mail_admin.put_alias(actor, name, members, self.domains, is_new=is_new)
            case "delete alias":
                await cloud.mail_admin.delete_alias(actor, name)

    async def _page(
        self,
        request: WebRequest,
        problem: PennCloudError | None = None,
        entered: Mapping[str, str] | None = None,
    ) -> bytes:
        """Show all addresses. After a problem, the form still has the text that was `entered`."""
        if problem is not None:
            request.setResponseCode(400)
        return self.context.page(
            request,
            "admin/addresses.html",
            tab="addresses",
            has_tablets=not self.context.cluster.store.url,
            groups=sorted(await self.groups.all(), key=lambda group: natural_key(group.name)),
            aliases=sorted(await self.aliases.all(), key=lambda alias: natural_key(str(alias))),
            title=self._title,
            entered=entered or {},
            problem="" if problem is None else sentence(problem),
            done=_DONE.get(request.query.text("done", ""), ""),
        )

    def _title(self, alias: Alias) -> str:
        """Return the text that the page shows for an alias."""
        local = "All other addresses" if alias.local == CATCH_ALL else alias.local
        if alias.domain or len(self.domains) == 1:
            domain = alias.domain or self.domains[0]
            return f"{local} in {domain}" if alias.local == CATCH_ALL else f"{local}@{domain}"
        return f"{local} in all domains"


def mount(app: Application, context: WebContext) -> None:
    pages = AddressPages(context, context.cloud.groups, context.cloud.mail.aliases)
    app.route("/admin/addresses", access="admin")(pages.show)
    app.route("/admin/addresses/<kind>", methods=["POST"], access="admin")(pages.change)
