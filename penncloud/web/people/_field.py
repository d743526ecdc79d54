"""Suggestions and chips for the fields that take users, or users and groups."""

from __future__ import annotations

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.concurrency import gather
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.guests.guests import CannotInvite
from penncloud.services.identity.profiles import Person
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.web.core import people_field
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.core.people_field import MAX_ENTRIES, Choice
from penncloud.web.core.request import WebRequest


class FieldRoutes(Pages):
    def __init__(self, context: WebContext, *, with_groups: bool) -> None:
        super().__init__(context)
        self._with_groups = with_groups

    async def suggest(self, request: WebRequest) -> bytes:
        text = request.query.text("q", "")
        found = await self._cloud.people.suggest(
            self._user_name(text) if "@" in text else text, with_groups=self._with_groups
        )
        choices = [Choice(each.username, each.username, each) for each in found]
        return people_field.suggestions(self._context, request, choices)

    async def chips(self, request: WebRequest) -> bytes:
        context = self._context
        try:
            text = await people_field.with_usernames(context, request.form().text("text", ""))
            names = await context.environment.run_in_thread(self._cloud.renamed.parse_list, text)
        except AmbiguousNames as error:
            return people_field.chips(context, request, (), sentence(error))
        if len(names) > MAX_ENTRIES:
            return people_field.chips(context, request, ())  # They are checked with the form.
        people = await self._cloud.people.get_many(names)
        takes_guests = request.form().text("kind", "") == "guests"
        choices = await gather(
            self._guest(request.login.name, name)
            if takes_guests and "@" in name
            else self._choice(people[name])
            for name in names
        )
        return people_field.chips(context, request, choices)

    async def _guest(self, inviter: str, address: str) -> Choice:
        try:
            await self._cloud.guests.check(inviter, address)
        except CannotInvite as error:
            return Choice(address, address, Person(address), sentence(error))
        return Choice(
            address, address, Person(address, translate(tr("{name} (guest)", name=address)))
        )

    async def _choice(self, person: Person) -> Choice:
        name, problem = person.name, ""
        if "@" in name:
            problem = tr("“{name}” is not an address in a domain of this cloud.", name=name[:100])
        elif await self._cloud.accounts.exists(name):
            pass
        elif group := await find_group(self._cloud.table, name):
            person = Person(name, is_group=True, has_guests=bool(group.guests))
            problem = (
                "" if self._with_groups else tr("{name} is a group. Enter its members.", name=name)
            )
        elif self._with_groups:
            problem = tr("There is no user or group “{name}”.", name=name[:100])
        else:
            problem = tr("There is no user “{name}”.", name=name[:100])
        return Choice(person.username, person.username, person, problem)
