"""Administration of accounts in the browser."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, get_args

from penncloud.platform.i18n import Listed, message_of, tr
from penncloud.platform.text.sizes import BadSize, parse_quota, quota_message
from penncloud.services.base.consequences import Action, MailChoice, Preview
from penncloud.services.base.edits import Base, members_of, values_of
from penncloud.services.formats.natural_order import natural_key
from penncloud.services.identity.accounts import Account, BadName, NameTaken
from penncloud.services.identity.administration import SignUpClosed, mail_after_disabling
from penncloud.services.identity.groups import GroupFull
from penncloud.services.identity.passwords import MIN_CHARACTERS, BadPassword
from penncloud.services.identity.profiles import BadProfile
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.joining.imports import users_as_csv
from penncloud.services.mail.addresses.disabled_users import BadForward
from penncloud.web.admin._layout import CSV, AdminPages
from penncloud.web.core.application import see_other, send_download
from penncloud.web.core.edits import Shown, ask_on_conflict, base_to_show, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section

# Users on one page.
PER_PAGE: Final = 50
# More users are listed in the order of the store, with `user10` before `user2`, so that a page reads few.
MAX_NATURAL: Final = 500
# Words of the directory that a search reads for each typed word.
MAX_FOUND: Final = 250
_DONE: Final = {
    "created": tr("Account created."),
    "disable": tr("Account disabled. The user has been logged out."),
    "enable": tr("Account enabled."),
    "promote": tr("The user is now an administrator."),
    "demote": tr("The user is no longer an administrator."),
    "quota": tr("Quota saved."),
    "groups": tr("Groups saved."),
    "reset-two-factor": tr("Two-factor authentication is off for this user."),
    "unlock": tr("The user can try to log in again."),
    "revoked": tr("Invitation deleted."),
}
_FIELDS: Final = {"quota": Shown(tr("Quota in GB"), quota_message)}


class UserPages(AdminPages):
    """Pages for administering accounts and invitations."""

    tab = "users"
    done = _DONE
    sections = (
        Section("account", tr("Account")),
        Section(
            "access",
            tr("Access"),
            (
                "reset",
                "unlock",
                "revoke",
                "reset-two-factor",
                "disable",
                "enable",
                "promote",
                "demote",
            ),
        ),
    )

    async def users(self, request: WebRequest) -> bytes:
        """Show the table of users, filtered by the search parameter `q`."""
        search = self._user_name(request.query.text("q", ""))
        after = request.query.text("after", "")
        found = await self._cloud.people.search(search, MAX_FOUND)
        names = await self._names(search, [x.name for x in found.people if not x.is_group], after)
        shown = names[:PER_PAGE]
        return self._page(
            request,
            "users",
            users=await self._cloud.user_admin.users(shown),
            search=search,
            is_incomplete=found.is_incomplete,
            next=shown[-1] if len(names) > len(shown) else "",
        )

    async def download(self, request: WebRequest) -> None:
        await send_download(request, "users.csv", CSV, users_as_csv(self._cloud))

    async def _names(self, search: str, found: Sequence[str], after: str) -> list[str]:
        """Return the matching usernames that sort after `after`; more than a page if that many exist.

        `found` has the people directory's results for `search`. In a cloud with few users, any substring of a
        username also matches.
        """
        accounts = self._cloud.accounts
        names = await accounts.find_names("", MAX_NATURAL + 1)
        if len(names) <= MAX_NATURAL:
            found = [*found, *(name for name in names if search in name)]
        elif not search:
            return await accounts.find_names("", PER_PAGE + 1, after)
        start = natural_key(after)
        return sorted({name for name in found if natural_key(name) > start}, key=natural_key)

    async def new(
        self, request: WebRequest, problem: str = "", name: str = "", link: str = ""
    ) -> bytes:
        return self._page(
            request,
            "new_user",
            problem,
            name=name,
            full_name=request.form().text("full_name", ""),
            link=link,
            invitations=await self._cloud.invitations.all(),
            sign_up=await self._cloud.settings.sign_up(is_private=request.is_private),
            min_characters=MIN_CHARACTERS,
        )

    async def create(self, request: WebRequest) -> bytes:
        """Create an account with a password that the administrator chooses."""
        form = request.form()
        name = self._cloud.renamed.parse_new(form.text("name", ""))
        try:
            await self._cloud.user_admin.create_user(
                request.login.name, name, form.text("password", ""), form.text("full_name", "")
            )
        except (BadName, BadPassword, NameTaken) as error:
            return await self.new(request, name=name, problem=message_of(error))
        except BadProfile as error:
            return await self.new(request, name=name, problem=sentence(error))
        return see_other(request, f"/admin/users/{name}?done=created")

    async def invite(self, request: WebRequest) -> bytes:
        """Create an invitation link and show it once."""
        note = request.form().text("note", "")
        try:
            link = await self._cloud.user_admin.invite(
                request.login.name, note, self._context.config.lb_url, request.login
            )
        except SignUpClosed as error:
            raise WebError(409, message_of(error)) from error
        return await self.new(request, link=link)

    async def revoke(self, request: WebRequest) -> bytes:
        await self._cloud.user_admin.revoke_invitation(
            request.login.name, request.form().text("id")
        )
        return see_other(request, "/admin/add-user?done=revoked")

    async def user(
        self, request: WebRequest, name: str, problem: str = "", link: str = "", **values: str
    ) -> bytes:
        """Show an account. After a validation error, the form keeps the entered quota."""
        name = self._user_name(name)
        all_groups = await self._cloud.groups.all()
        user = await self._cloud.user_admin.user(name)
        return self._page(
            request,
            "user",
            problem,
            link=link,
            quota=request.form().text("quota") if problem else quota_message(user.account.quota),
            quota_base=base_to_show(values_of(user.account, _FIELDS), request.form(), "quota"),
            groups_base=Base.of(members_of("groups", user.groups)),
            account=user.account,
            who=user.person,
            last_login=user.last_login,
            groups=user.groups,
            all_groups=sorted((group.name for group in all_groups), key=natural_key),
            usage=user.usage,
            chat_bytes=await self._chat_bytes(name),
            deletion=await self._cloud.deletions.get(name),
            forward_to=await self._forward_of(user.account),
            access_warning=await self._access_warning(name),
            **values,
        )

    async def confirm_disabling(self, request: WebRequest, name: str, problem: str = "") -> bytes:
        """Show what disabling a user will do, with the choice for the mail. By default, it is kept."""
        name = self._user_name(name)
        account = (await self._cloud.user_admin.user(name)).account
        entered = request.form() if problem else request.query
        action = self._disabling(name, entered)
        if action.mail is None:
            mail, target = mail_after_disabling(account), await self._forward_of(account)
            action = Action("disable", name, mail=mail, forward_to=target)
        return self._page(
            request,
            "disable_user",
            problem,
            account=account,
            action=action,
            **await self._preview(request, action),
        )

    def _disabling(self, name: str, form: Form) -> Action:
        choices: dict[str, MailChoice] = {each: each for each in get_args(MailChoice)}
        mail = choices.get(form.text("mail", ""))
        target = self._user_name(form.text("forward_to", "")) if mail == "forward" else ""
        return Action("disable", name, mail=mail, forward_to=target)

    async def _forward_of(self, account: Account) -> str:
        if account.mail != "forward":
            return ""
        return await self._cloud.mail.disabled_users.target(account.name)

    async def _left_groups(self, name: str, form: Form) -> list[str]:
        """Return the groups that a user leaves when the form with the user's groups is saved."""
        present = await self._cloud.groups.of(name)
        wanted = read_base(form).merge_members("groups", form.all("group"), present)
        return [each for each in present if each not in wanted]

    async def _confirm_leaving(
        self, request: WebRequest, name: str, groups: Sequence[str]
    ) -> bytes:
        previews: dict[str, Preview] = {}
        for group in groups:
            action = Action.removal(group, [name])
            previews[group] = await self._cloud.previews.of(action, actor=request.login.name)
        return self._page(
            request, "leave_groups", name=name, previews=previews, entered=request.form()
        )

    async def change(self, request: WebRequest, name: str, action: str) -> bytes:
        admin, actor, name = self._cloud.user_admin, request.login.name, self._user_name(name)
        form = request.form()
        try:
            match action:
                case "disable":
                    await self._cloud.mail.disabled_users.disable(
                        actor, self._disabling(name, form)
                    )
                case "enable":
                    await admin.set_enabled(actor, name, True)
                case "promote" | "demote":
                    await admin.set_administrator(actor, name, action == "promote")
                case "quota":
                    quota = parse_quota(form.text("quota"))
                    with ask_on_conflict(_FIELDS, form):
                        await admin.set_quota(actor, name, quota, read_base(form))
                case "groups":
                    if form.text("ask", "") and (left := await self._left_groups(name, form)):
                        return await self._confirm_leaving(request, name, left)
                    await admin.set_groups(actor, name, form.all("group"), read_base(form))
                case "reset-two-factor":
                    await admin.turn_off_two_factor(actor, name)
                case "unlock":
                    await admin.end_lockout(actor, name)
                case "revoke":
                    revoked = await admin.revoke(actor, name)
                    report = self._cloud.revocations.sentences(revoked, name)
                    return await self.user(request, name, done=Listed.of(report, " "))
                case _:
                    raise WebError(404, tr("There is no page at this URL."))
        except BadForward as error:
            return await self.confirm_disabling(request, name, sentence(error))
        except (BadSize, GroupFull) as error:
            return await self.user(request, name, sentence(error))
        return see_other(request, f"/admin/users/{shown_name(name)}?done={action}")

    async def create_reset_link(self, request: WebRequest, name: str) -> bytes:
        """Show a link with which a user can choose a new password."""
        name = self._user_name(name)
        link = await self._cloud.user_admin.create_reset_link(
            request.login.name,
            name,
            self._context.config.lb_url,
            requester=request.login,
        )
        return await self.user(request, name, link=link)
