"""The pages that show a user's groups, where group managers add and remove members."""

from __future__ import annotations

from typing import Any, Final

from penncloud.services.base.consequences import Action, Preview
from penncloud.services.base.rights import NotAllowed
from penncloud.services.identity.accounts import BadName, NoSuchAccount
from penncloud.services.identity.administration import OwnGroups
from penncloud.services.identity.groups import GroupFull, NoSuchGroup
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.web.core.application import Application, ErrorStatuses, see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.core.group_members import DONE, member_label, members_page
from penncloud.web.core.request import WebRequest
from penncloud.web.core.settings import PROFILE

# The other kinds of consequences, such as aliases and applications, are only for administrators.
_SHOWN_KINDS: Final = (
    "membership",
    "group",
    "received_share",
    "link",
    "channel",
    "webhook",
    "list",
)


def mount(app: Application, context: WebContext) -> None:
    pages = _GroupPages(context)
    context.settings_sections.add(PROFILE, "account/groups.html", pages.read_values, position=20)
    errors: ErrorStatuses = {NoSuchGroup: 404, NotAllowed: 403}
    app.route("/account/groups")(pages.groups)
    app.route("/account/groups/<name>", errors=errors, guests=True)(pages.show)
    app.route("/account/groups/<name>/add", methods=["POST"], errors=errors)(pages.add)
    app.route("/account/groups/<name>/remove", errors=errors)(pages.confirm_removal)
    app.route("/account/groups/<name>/remove", methods=["POST"], errors=errors)(pages.remove)


class _GroupPages(Pages):
    async def groups(self, request: WebRequest) -> bytes:
        return await self._context.settings_page(request, "account/groups.html")

    async def read_values(self, request: WebRequest) -> dict[str, Any]:
        return {"groups": await self._own(request).all()}

    async def show(self, request: WebRequest, name: str, problem: str = "") -> bytes:
        group = await self._own(request).get(name)
        return self._context.page(
            request,
            "guests/group.html" if request.login.is_guest else "account/group.html",
            problem,
            group=group,
            members=await members_page(request, self._cloud, group),
            typed=request.form().text("members", "") if problem else "",
            done=DONE.get(request.query.text("done", ""), ""),
        )

    async def add(self, request: WebRequest, name: str) -> bytes:
        try:
            users = self._context.cloud.renamed.parse_list(request.form().text("members"))
            await self._own(request).add_members(name, users)
        except (AmbiguousNames, GroupFull, NoSuchAccount) as error:
            return await self.show(request, name, sentence(error))
        return see_other(request, f"/account/groups/{name}?done=add")

    async def confirm_removal(self, request: WebRequest, name: str) -> bytes:
        member = self._user_name(request.query.text("member"))
        try:
            await self._own(request).check_removal(name, member)
        except BadName as error:
            return await self.show(request, name, sentence(error))
        whole = await self._cloud.previews.of(
            Action.removal(name, [member]), actor=request.login.name
        )
        preview = Preview(
            tuple(each for each in whole.consequences if each.kind in _SHOWN_KINDS),
            {kind: count for kind, count in whole.omitted.items() if kind in _SHOWN_KINDS},
        )
        return self._context.page(
            request,
            "account/remove_member.html",
            name=name,
            member=member,
            label=await member_label(self._cloud, member),
            preview=preview,
        )

    async def remove(self, request: WebRequest, name: str) -> bytes:
        try:
            await self._own(request).remove_member(
                name, self._user_name(request.form().text("member"))
            )
        except BadName as error:
            return await self.show(request, name, sentence(error))
        return see_other(request, f"/account/groups/{name}?done=remove")

    def _own(self, request: WebRequest) -> OwnGroups:
        return OwnGroups(self._cloud.groups, self._cloud.user_admin, request.login.name)
