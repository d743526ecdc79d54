"""The profile page, on which users or administrators edit a profile; also profile photos and cards."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final

from penncloud.platform.i18n import tr
from penncloud.platform.i18n.formats import date_text
from penncloud.platform.i18n.locales import names_of
from penncloud.services.identity.accounts import get_account
from penncloud.services.identity.profiles import (
    PROFILE_FIELDS,
    BadProfile,
    Person,
    ProfileChange,
    city_zones,
    language_options,
)
from penncloud.services.identity.regions import REGIONS, region_label
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES, make_photo
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest

_LABELS: Final = {
    **conflict_labels(PROFILE_FIELDS),
    "photo": Shown(tr("Photo"), lambda photo: photo and tr("New photo")),
    "language": Shown(tr("Language"), lambda tag: tag and names_of(tag)[0]),
    "region": Shown(tr("Date and number format"), lambda tag: tag and region_label(tag)),
}


class ProfilePages(Pages):
    """Pages that show and edit profiles. Routes without `name` are for the user's own profile."""

    async def show(self, request: WebRequest, name: str = "") -> bytes:
        return await self._page(request, name, _form_values(await self._person(request, name)))

    async def read_own(self, request: WebRequest) -> dict[str, Any]:
        return _form_values(request.login.person)

    async def change(self, request: WebRequest, name: str = "") -> bytes:
        """Save the submitted profile fields, all or none."""
        form, picture = request.form_with_file("photo")
        actor, person = request.login.name, await self._person(request, name)
        try:
            changes = ProfileChange(**PROFILE_FIELDS.parse(form.fields))
            if "remove_photo" in form.fields:
                changes.photo = None
            elif picture:
                changes.photo = await make_photo(self._context.renderer, actor, picture)
        except BadProfile as error:
            return await self._page(request, name, _form_values(person, form), sentence(error))
        with ask_on_conflict(_LABELS, form, has_file=bool(picture)):
            await self._cloud.user_admin.change_profile(
                actor, person.name, changes, read_base(form)
            )
        path = f"/admin/users/{person.username}/profile" if name else "/account/profile"
        return see_other(request, f"{path}?saved=1")

    async def photo(self, request: WebRequest, name: str) -> bytes:
        """Respond with a profile photo. Its URL contains the photo's id, so browsers can cache it."""
        is_large = request.query.text("size", "") == "large"
        photo = await self._cloud.people.photo(self._user_name(name), is_large=is_large)
        is_present = photo is not None and request.query.text("id", "") == photo.id
        # A guest knows the id only from a page that has shown the person.
        if photo is None or (request.login.is_guest and not is_present):
            raise WebError(404, tr("There is no such photo."))
        request.setHeader("content-type", photo.content_type)
        request.setHeader(
            "cache-control", "private, max-age=31536000, immutable" if is_present else "no-store"
        )
        return photo.content

    async def card(self, request: WebRequest, name: str) -> bytes:
        """Return the profile card of a user, guest or group, with the details that every user may see."""
        name = self._user_name(name)
        who = (await self._cloud.people.get_many([name], must_be_exact=True))[name]
        guest = await self._cloud.guests.get(who.name)
        if not who.is_group and guest is None:
            await get_account(self._cloud.table, who.name)
        now = datetime.fromtimestamp(self._context.environment.now(), who.zone)
        local_time = f"{now:%H:%M}" if who.time_zone else ""
        return self._context.page(
            request,
            "people/card.html",
            who=who,
            address=guest.address if guest else self._context.cloud.renamed.address(who.name),
            local_time=local_time,
            clock=date_text(now, "jm") or local_time,
        )

    async def _person(self, request: WebRequest, name: str) -> Person:
        """Return the named user's profile, or without a name the requester's. Raises NoSuchAccount."""
        if not name:
            return request.login.person
        account = await get_account(self._cloud.table, self._user_name(name))
        return await self._cloud.people.get(account.name)

    async def _page(
        self, request: WebRequest, name: str, values: dict[str, Any], problem: str = ""
    ) -> bytes:
        done = tr("Profile saved.") if request.query.text("saved", "") else ""
        if name:
            return self._context.page(request, "people/profile.html", problem, done=done, **values)
        return await self._context.settings_page(
            request, "people/profile_form.html", problem, done=done, **values
        )


def _form_values(person: Person, sent: Form | None = None) -> dict[str, Any]:
    inputs = Inputs.of(PROFILE_FIELDS, person, sent)
    return {
        "who": person,
        "inputs": inputs,
        "base": inputs.base.with_defaults({"photo": person.photo}),
        "languages": language_options(),
        "regions": {each: region_label(each) for each in (*REGIONS, person.region) if each},
        "zones": city_zones(),
        "max_bytes": MAX_PICTURE_BYTES,
    }
