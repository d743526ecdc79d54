"""Admin pages for the mail addresses of aliases, groups and rooms. Aliases and groups share a form."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr
from penncloud.services.base.edits import Base, members_of, values_of
from penncloud.services.calendars.scheduling.rooms import RoomKind
from penncloud.services.collections.collections import BadCollection, NoSuchCollection
from penncloud.services.formats.natural_order import natural_key
from penncloud.services.identity.accounts import BadName, NameTaken, NoSuchAccount
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.identity.user_names import AmbiguousNames, bare_address
from penncloud.services.leaving.deletions import DeletionRefused, NotConfirmed
from penncloud.services.mail.addresses.aliases import CATCH_ALL, Alias, AliasDeleted, BadAlias
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest

_DONE: Final = {
    "create": tr("Address created."),
    "save": tr("Address saved."),
    "delete": tr("Address deleted."),
}
_GROUP_DONE: Final = {"save": tr("Group saved."), "delete": tr("Group deleted.")}
_REFUSALS: Final = (
    BadName,
    NameTaken,
    NoSuchAccount,
    NoSuchGroup,
    BadAlias,
    AmbiguousNames,
    DeletionRefused,
)
_ROOM_FIELDS: Final[dict[str, str | Shown]] = {
    "title": tr("Name"),
    "description": tr("Description"),
    "kind": Shown(tr("Type"), lambda kind: tr("Room") if kind == "room" else tr("Equipment")),
}

# Groups on a page, and also aliases.
PER_PAGE: Final = 200


class AddressPages(AdminPages):
    done = _DONE

    async def show(
        self, request: WebRequest, problem: str = "", entered: Mapping[str, str] | None = None
    ) -> bytes:
        """Show the addresses. After a problem, the form still has the text that was `entered`.

        The argument `aliases` is the name after which the list begins.
        """
        cloud, starts = self._cloud, _starts(request)
        aliases = await cloud.mail.aliases.following(starts.get("aliases", ""), PER_PAGE + 1)
        people = await cloud.people.get_many(name for each in aliases for name in each.targets)
        return self._page(
            request,
            "addresses",
            problem,
            aliases=sorted(aliases[:PER_PAGE], key=lambda alias: natural_key(str(alias))),
            last_alias=str(aliases[PER_PAGE - 1]) if len(aliases) > PER_PAGE else "",
            targets={str(each): [people[name] for name in each.targets] for each in aliases},
            bases={str(each): Base.of(members_of("targets", each.targets)) for each in aliases},
            starts=starts,
            title=self._title,
            entered=entered or {},
        )

    async def groups(
        self, request: WebRequest, problem: str = "", entered: Mapping[str, str] | None = None
    ) -> bytes:
        """Show the page of groups whose names sort after the query parameter `after`. See `show`."""
        groups = await self._cloud.groups.following(request.query.text("after", ""), PER_PAGE + 1)
        return self._page(
            request,
            "groups",
            problem,
            groups=sorted(groups[:PER_PAGE], key=lambda group: natural_key(group.name)),
            last=groups[PER_PAGE - 1].name if len(groups) > PER_PAGE else "",
            entered=entered if entered and entered["action"] == "create" else {},
            done=_GROUP_DONE.get(request.query.text("done", ""), ""),
        )

    async def change(self, request: WebRequest, kind: str) -> bytes:
        """Create, save or delete a group or an alias."""
        form = request.form()
        action = form.text("action")
        name, typed_members = form.text("name"), form.text("members", "")
        if kind not in ("group", "alias") or action not in _DONE:
            raise WebError(404, tr("There is no page at this URL."))
        name = self._user_name(name) if kind == "group" else bare_address(name)
        base = read_base(form)
        try:
            if (action, kind) == ("delete", "alias") and not form.text("confirmed", ""):
                return await self._ask_to_delete_alias(request, name)
            members = [] if action == "delete" else self._cloud.renamed.parse_list(typed_members)
            await self._change(request.login.name, f"{action} {kind}", name, members, base)
        except NotConfirmed:
            return see_other(request, f"/admin/deletions/{name}")
        except _REFUSALS as error:
            # A field of one line would join the lines of a pasted list.
            one_line = typed_members.replace("\n", "; ")
            entered = {"action": action, "name": name, "members": one_line, "base": str(base)}
            if isinstance(error, AliasDeleted):
                entered["action"] = "create"
            show = self.groups if kind == "group" else self.show
            return await show(request, sentence(error), entered)
        if (action, kind) == ("create", "group"):
            return see_other(request, f"/admin/groups/{name}?done=created")
        if kind == "group":
            return see_other(request, f"/admin/groups?done={action}")
        return see_other(
            request, "/admin/addresses?" + urlencode({"done": action, **_starts(request)})
        )

    async def _ask_to_delete_alias(self, request: WebRequest, name: str) -> bytes:
        targets = await self._cloud.mail.aliases.find(name)
        if not targets:
            raise BadAlias(tr("there is no alias {text}", text=name))
        starts = _starts(request)
        return self._page(request, "delete_alias", name=name, targets=targets, starts=starts)

    async def _change(
        self, actor: str, action: str, name: str, members: list[str], base: Base
    ) -> None:
        cloud, domains = self._cloud, self._context.cluster.domains
        match action:
            case "create group":
                await cloud.user_admin.create_group(actor, name, members=members)
            case "save group":
                await cloud.user_admin.set_members(actor, name, members)
            case "delete group":
                await cloud.deletions.delete_group(name, actor=actor, is_confirmed=True)
            case "create alias" | "save alias":
                is_new = action == "create alias"
                await cloud.mail.admin.put_alias(
                    actor, name, members, domains, is_new=is_new, base=base
                )
            case "delete alias":
                await cloud.mail.admin.delete_alias(actor, name)

    def _title(self, alias: Alias) -> str:
        """Return the text that the page shows for an alias."""
        domains = self._context.cluster.domains
        domain = alias.domain or (domains[0] if len(domains) == 1 else "")
        if alias.local != CATCH_ALL:
            return (
                f"{alias.local}@{domain}"
                if domain
                else tr("{name} in all domains", name=alias.local)
            )
        if domain:
            return tr("All other addresses in {domain}", domain=domain)
        return tr("All other addresses in all domains")


def _starts(request: WebRequest) -> dict[str, str]:
    """Return the pagination parameters of the request, to keep in links and redirects."""
    return {"aliases": name} if (name := request.query.text("aliases", "")) else {}


class RoomPages(AdminPages):
    done = {
        "create": tr("Created."),
        "save": tr("Saved."),
        "delete": tr("Deleted, along with its bookings."),
    }

    async def show(
        self, request: WebRequest, problem: str = "", entered: Mapping[str, str] | None = None
    ) -> bytes:
        rooms = await self._cloud.scheduling.rooms.all()
        bases = {each.name: Base.of(values_of(each, _ROOM_FIELDS)) for each in rooms}
        return self._page(
            request, "rooms", problem, bases=bases, rooms=rooms, entered=entered or {}
        )

    async def change(self, request: WebRequest, action: str) -> bytes:
        if action not in self.done:
            raise WebError(404, tr("There is no page at this URL."))
        form, rooms, actor = request.form(), self._cloud.scheduling.rooms, request.login.name
        entered = {key: form.text(key, "") for key in ("name", "title", "description", "kind")}
        name = entered["name"].strip().lower()
        kind: RoomKind = "instrument" if entered["kind"] == "instrument" else "room"
        try:
            if action == "delete":
                await rooms.delete(actor, name, with_bookings=True)
            elif base := read_base(form):
                typed = {key: entered[key] for key in _ROOM_FIELDS} | {"kind": kind}
                with ask_on_conflict(_ROOM_FIELDS, form):
                    await rooms.edit(actor, name, typed, base)
            else:
                await rooms.put(
                    actor,
                    name,
                    entered["title"],
                    entered["description"],
                    kind,
                    is_new=action == "create",
                )
        except (BadCollection, NoSuchCollection) as error:
            if action == "save" and isinstance(error, NoSuchCollection):
                gone = BadCollection(
                    tr("“{name}” was deleted while you were editing it", name=name)
                )
                return await self.show(request, sentence(gone), entered)
            return await self.show(request, sentence(error), entered if action == "create" else {})
        return see_other(request, f"/admin/rooms?done={action}")
