"""The admin page of a group: its members, their roles, and its team folder, mailbox and other settings."""

from __future__ import annotations

from typing import Any, Final

from penncloud.platform.i18n import tr
from penncloud.platform.text.sizes import BadSize, parse_quota, quota_message
from penncloud.services.base.consequences import Action
from penncloud.services.base.edits import members_of, values_of
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.formats.addresses import BadAddress
from penncloud.services.identity.accounts import BadName, NoSuchAccount
from penncloud.services.identity.groups import SET_FIELDS, BadGroup
from penncloud.services.identity.rows import TOGGLE_NAMES, TOGGLES
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.services.ldap.feature import LdapFeature
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, base_to_show, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.group_members import DONE, member_label, members_page
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section

_DONE: Final = {**DONE, "created": tr("Group created."), "settings": tr("Settings saved.")}
_REFUSALS: Final = (
    AmbiguousNames,
    BadAddress,
    BadGroup,
    BadName,
    BadSize,
    NoSuchAccount,
    UpgradePending,
)
_FIELDS: Final[dict[str, str | Shown]] = {
    "description": tr("Description"),
    **{name: toggle.label for name, toggle in TOGGLES.items()},
    "quota": Shown(tr("Quota in GB"), quota_message),
}


class GroupPages(AdminPages):
    tab = "groups"
    done = _DONE
    sections = (
        Section("members", tr("Members")),
        Section("settings", tr("Settings"), ("settings", "created")),
    )

    async def show(self, request: WebRequest, name: str, problem: str = "") -> bytes:
        """Show a group. After a problem, the form still has what was entered."""
        cloud = self._cloud
        group = await cloud.groups.get(self._user_name(name))
        values = values_of(group, _FIELDS)
        for field, members in values_of(group, SET_FIELDS).items():
            values |= members_of(field, members)
        return self._page(
            request,
            "group",
            problem,
            group=group,
            toggles=TOGGLES,
            toggle_names=TOGGLE_NAMES,
            follows_directory=await cloud.feature(LdapFeature).admin.is_followed(group.name),
            base=base_to_show(values, request.form(), "quota"),
            members=await members_page(request, cloud, group),
            people=await cloud.people.get_many([*group.managers, *group.readers]),
            quota=quota_message(group.quota),
            usage=await cloud.quotas.usage(group.name),
            entered=request.form() if problem else Form({}),
        )

    async def confirm_removal(self, request: WebRequest, name: str) -> bytes:
        """Show what removing the user in the query parameter `member` will do."""
        name = (await self._cloud.groups.get(self._user_name(name))).name
        member = self._user_name(request.query.text("member"))
        preview = await self._preview(request, Action.removal(name, [member]))
        label = await member_label(self._cloud, member)
        return self._page(
            request,
            "remove_member",
            name=name,
            member=member,
            label=label,
            is_place=False,
            **preview,
        )

    async def change(self, request: WebRequest, name: str, action: str) -> bytes:
        admin, actor, form = self._cloud.user_admin, request.login.name, request.form()
        name = self._user_name(name)
        try:
            match action:
                case "add":
                    await admin.add_members(actor, name, self._names(form, "members"))
                case "remove":
                    await admin.remove_members(actor, name, [self._user_name(form.text("member"))])
                case "settings":
                    with ask_on_conflict(_FIELDS, form):
                        await admin.update_group(actor, name, self._settings(form), read_base(form))
                case _:
                    raise WebError(404, tr("There is no page at this URL."))
        except _REFUSALS as error:
            return await self.show(request, name, sentence(error))
        return see_other(request, f"/admin/groups/{name}?done={action}")

    def _settings(self, form: Form) -> dict[str, Any]:
        """Parse the group's settings from the form. Raises AmbiguousNames, BadSize."""
        return {
            "description": form.text("description"),
            **{field: self._names(form, field) for field in SET_FIELDS},
            **{field: name in form.fields for field, name in TOGGLE_NAMES.items()},
            "quota": parse_quota(form.text("quota").strip() or "default"),
        }

    def _names(self, form: Form, field: str) -> list[str]:
        return self._context.cloud.renamed.parse_list(form.text(field))
