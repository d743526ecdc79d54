"""Administration of accounts in the browser."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from attrs import define

from penncloud.platform.sizes import BadSize, parse_quota, quota_text
from penncloud.services.base.natural_order import natural_key
from penncloud.services.identity.accounts import (
    AccountLeaving,
    BadName,
    NameTaken,
    NoSuchAccount,
)
from penncloud.services.identity.administration import (
    AlwaysAdministrator,
    OwnAccount,
    UserAdministration,
)
from penncloud.services.identity.groups import Groups
from penncloud.services.identity.invitations import Invitations
from penncloud.services.identity.passwords import MIN_CHARACTERS, BadPassword
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

# Users on one page.
PER_PAGE: Final = 50
_DONE: Final = {
    "created": "Account created.",
    "disable": "Account disabled. The user has been logged out.",
    "enable": "Account enabled.",
    "promote": "The user is now an administrator.",
    "demote": "The user is no longer an administrator.",
    "quota": "Quota saved.",
    "groups": "Groups saved.",
    "reset-two-factor": "Two-factor authentication is off for this user.",
    "revoked": "Invitation deleted.",
}


@define
class UserPages:
    """Pages for administering accounts and invitations."""

    context: WebContext
    invitations: Invitations
    groups: Groups
    admin: UserAdministration

    async def users(self, request: WebRequest) -> bytes:
        """Return the table of users, whose names contain the argument `q`."""
        search = self._name(request.query.text("q", ""))
        after = natural_key(request.query.text("after", ""))
        matching = [name async for name in self.context.cloud.accounts.names() if search in name]
        names = [name for key, name in sorted((natural_key(n), n) for n in matching) if key > after]
        shown = names[:PER_PAGE]
        return self._page(
            request,
            "users",
            users=await self.admin.users(shown),
            search=search,
            next=shown[-1] if len(names) > len(shown) else "",
        )

    async def new(self, request: WebRequest) -> bytes:
        return await self._new_page(request)

    async def create(self, request: WebRequest) -> bytes:
        """Create an account with a password that the administrator chooses."""
        form = request.form()
        name = self._name(form.text("name", ""))
        try:
            await self.admin.create_user(request.login.name, name, form.text("password", ""))
        except (BadName, BadPassword, NameTaken) as error:
            return await self._new_page(request, name=name, problem=str(error))
        return see_other(request, f"/admin/users/{name}?done=created")

    async def invite(self, request: WebRequest) -> bytes:
        """Show a new invitation link. It is not shown again."""
        note = request.form().text("note", "")
        link = await self.admin.invite(request.login.name, note, self.context.config.lb_url)
        return await self._new_page(request, link=link)

    async def revoke(self, request: WebRequest) -> bytes:
        await self.invitations.revoke(request.form().text("id"))
        return see_other(request, "/admin/add-user?done=revoked")

    async def user(self, request: WebRequest, name: str) -> bytes:
        return await self._user_page(request, self._name(name))

    async def change(self, request: WebRequest, name: str, action: str) -> bytes:
        admin, actor, name = self.admin, request.login.name, self._name(name)
        try:
            match action:
                case "disable" | "enable":
                    await admin.set_enabled(actor, name, action == "enable")
                case "promote" | "demote":
                    await admin.set_administrator(actor, name, action == "promote")
                case "quota":
                    await admin.set_quota(actor, name, parse_quota(request.form().text("quota")))
                case "groups":
                    await admin.set_groups(actor, name, request.form().all("group"))
                case "reset-two-factor":
                    await admin.turn_off_two_factor(actor, name)
                case _:
                    raise WebError(404, "There is no page at this address.")
        except BadSize as error:
            typed = request.form().text("quota")
            return await self._user_page(request, name, problem=sentence(error), quota=typed)
        return see_other(request, f"/admin/users/{name}?done={action}")

    async def create_reset_link(self, request: WebRequest, name: str) -> bytes:
        """Show a link with which a user can choose a new password."""
        name = self._name(name)
        link = await self.admin.create_reset_link(
            request.login.name, name, self.context.config.lb_url
        )
        return await self._user_page(request, name, link=link)

    def _name(self, typed: str) -> str:
        return self.context.cloud.mail.delivery.user_name(typed)

    async def _new_page(self, request: WebRequest, **values: str) -> bytes:
        return self._page(
            request,
            "new_user",
            **{"name": "", "link": "", **values},
            invitations=await self.invitations.all(),
            sign_up=self.context.config.sign_up,
            min_characters=MIN_CHARACTERS,
        )

    async def _user_page(self, request: WebRequest, name: str, **values: str) -> bytes:
        all_groups = await self.groups.all()
        user = await self.admin.user(name)
        return self._page(
            request,
            "user",
            **{"link": "", "quota": quota_text(user.account.quota), **values},
            account=user.account,
            last_login=user.last_login,
            groups=user.groups,
            all_groups=sorted((group.name for group in all_groups), key=natural_key),
            usage=user.usage,
            deletion=await self.context.cloud.deletions.get(name),
        )

    def _page(self, request: WebRequest, template: str, **values: Any) -> bytes:
        if values.get("problem"):
            request.setResponseCode(400)
        common = {
            "tab": "users",
            "has_tablets": not self.context.cluster.store.url,
            "done": _DONE.get(request.query.text("done", ""), ""),
            "problem": "",
        }
        return self.context.page(request, f"admin/{template}.html", **common | values)


def mount(app: Application, context: WebContext) -> None:
    cloud = context.cloud
    pages = UserPages(context, cloud.invitations, cloud.groups, cloud.user_admin)
    errors = {NoSuchAccount: 404, OwnAccount: 409, AlwaysAdministrator: 409, AccountLeaving: 409}
    route = partial(app.route, access="admin", errors=errors)
    route("/admin/users")(pages.users)
    route("/admin/add-user")(pages.new)
    route("/admin/add-user", methods=["POST"])(pages.create)
    route("/admin/users/invite", methods=["POST"])(pages.invite)
    route("/admin/users/revoke", methods=["POST"])(pages.revoke)
    route("/admin/users/<name>")(pages.user)
    route("/admin/users/<name>/reset", methods=["POST"])(pages.create_reset_link)
    route("/admin/users/<name>/<action>", methods=["POST"])(pages.change)
