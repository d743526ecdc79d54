"""Administration of accounts in the browser."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import urlencode

from attrs import define, frozen

from penncloud.platform.sizes import BadSize, parse_quota, quota_text
from penncloud.services.base.concurrency import gather
from penncloud.services.base.natural_order import natural_key
from penncloud.services.identity.accounts import (
    Account,
    AccountLeaving,
    BadName,
    NameTaken,
    NoSuchAccount,
)
from penncloud.services.identity.groups import Group, Groups
from penncloud.services.identity.invitations import Invitations
from penncloud.services.identity.passwords import MIN_CHARACTERS, BadPassword
from penncloud.services.identity.quotas import Usage
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

# Users on one page.
PER_PAGE: Final = 50
# Actions on an account, with their names in the audit log.
_AUDITED: Final = {
    "disable": "disable account",
    "enable": "enable account",
    "promote": "grant administrator rights",
    "demote": "remove administrator rights",
    "quota": "change quota",
    "groups": "change groups",
    "reset-two-factor": "turn off two-factor authentication",
}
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


@frozen
class _User:
    account: Account
    last_login: float
    groups: list[str]
    usage: Usage


@define
class UserPages:
    """Pages for administering accounts and invitations."""

    context: WebContext
    invitations: Invitations
    groups: Groups

    async def users(self, request: WebRequest) -> bytes:
        """Return the table of users, whose names contain the argument `q`."""
        search = self._name(request.query.text("q", ""))
        after = natural_key(request.query.text("after", ""))
        matching = [name async for name in self.context.cloud.accounts.names() if search in name]
        names = [name for key, name in sorted((natural_key(n), n) for n in matching) if key > after]
        shown = names[:PER_PAGE]
        groups = await self.groups.all()
        found = await gather(self._read(name, groups) for name in shown)
        users = [user for user in found if user is not None]
        return self._page(
            request,
            "users",
            users=users,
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
            await self.context.cloud.accounts.create(
                name, form.text("password", ""), reserved_names=True, client=request.login.name
            )
        except (BadName, BadPassword, NameTaken) as error:
            return await self._new_page(request, name=name, problem=str(error))
        await self._record(request, "create account", name)
        return see_other(request, f"/admin/users/{name}?done=created")

    async def invite(self, request: WebRequest) -> bytes:
        """Show a new invitation link. It is not shown again."""
        note = request.form().text("note", "")
        token = await self.invitations.create(request.login.name, note)
        await self._record(request, "invite", note)
        return await self._new_page(request, link=self._link("signup", invitation=token))

    async def revoke(self, request: WebRequest) -> bytes:
        await self.invitations.revoke(request.form().text("id"))
        return see_other(request, "/admin/add-user?done=revoked")

    async def user(self, request: WebRequest, name: str) -> bytes:
        return await self._user_page(request, self._name(name))

    async def change(self, request: WebRequest, name: str, action: str) -> bytes:
        """Execute an action in `_AUDITED`."""
        accounts, name = self.context.cloud.accounts, self._name(name)
        if name == request.login.name and action in ("disable", "demote", "reset-two-factor"):
            raise WebError(409, "You cannot do this with your own account.")
        try:
            match action:
                case "disable" | "enable":
                    await accounts.set_enabled(name, action == "enable")
                case "promote" | "demote":
                    await accounts.set_administrator(name, action == "promote")
                case "quota":
                    await accounts.set_quota(name, parse_quota(request.form().text("quota")))
                case "groups":
                    await self.groups.set_groups(name, request.form().all("group"))
                case "reset-two-factor":
                    await self.context.cloud.authenticator.two_factor.turn_off(name)
                case _:
                    raise WebError(404, "There is no page at this address.")
        except NoSuchAccount as error:
            raise WebError(404, str(error)) from error
        except AccountLeaving as error:
            raise WebError(409, str(error)) from error
        except BadSize as error:
            typed = request.form().text("quota")
            return await self._user_page(request, name, problem=sentence(error), quota=typed)
        await self._record(request, _AUDITED[action], name)
        return see_other(request, f"/admin/users/{name}?done={action}")

    async def create_reset_link(self, request: WebRequest, name: str) -> bytes:
        """Show a link with which a user can choose a new password."""
        name = self._name(name)
        try:
            token = await self.context.cloud.accounts.create_reset_token(name)
        except NoSuchAccount as error:
            raise WebError(404, str(error)) from error
        await self._record(request, "reset password", name)
        return await self._user_page(
            request, name, link=self._link("reset", name=name, token=token)
        )

    def _name(self, typed: str) -> str:
        return self.context.cloud.mail.delivery.user_name(typed)

    def _link(self, page: str, **fields: str) -> str:
        return f"{self.context.config.lb_url.rstrip('/')}/{page}?{urlencode(fields)}"

    async def _record(self, request: WebRequest, action: str, target: str) -> None:
        await self.context.cloud.audit.record(request.login.name, action, target)

    async def _read(self, name: str, all_groups: Sequence[Group]) -> _User | None:
        account = await self.context.cloud.accounts.get(name)
        if account is None:
            return None
        groups = [group.name for group in all_groups if name in group.members]
        last_login = await self.context.cloud.accounts.last_login(name)
        return _User(account, last_login, groups, await self.context.cloud.quotas.usage(name))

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
        user = await self._read(name, all_groups)
        if user is None:
            raise WebError(404, f"There is no account {name}.")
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
    pages = UserPages(context, context.cloud.invitations, context.cloud.groups)
    app.route("/admin/users", access="admin")(pages.users)
    app.route("/admin/add-user", access="admin")(pages.new)
    app.route("/admin/add-user", methods=["POST"], access="admin")(pages.create)
    app.route("/admin/users/invite", methods=["POST"], access="admin")(pages.invite)
    app.route("/admin/users/revoke", methods=["POST"], access="admin")(pages.revoke)
    app.route("/admin/users/<name>", access="admin")(pages.user)
    app.route("/admin/users/<name>/reset", methods=["POST"], access="admin")(
        pages.create_reset_link
    )
    app.route("/admin/users/<name>/<action>", methods=["POST"], access="admin")(pages.change)
