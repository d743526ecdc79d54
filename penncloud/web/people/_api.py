"""Endpoints for profiles: finding colleagues, and changing one's own profile or, as an administrator, any."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.identity.accounts import AccountLeaving, NoSuchAccount, get_account
from penncloud.services.identity.logins.api_tokens import ACCOUNT_SCOPE, ADMIN_SCOPE
from penncloud.services.identity.profiles import BadProfile, Person, Photo, ProfileChange
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES, make_photo
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import FORM_BYTES
from penncloud.web.core.endpoints import Base64, Body, Name, Refusal

own_api = Endpoints(ACCOUNT_SCOPE)
api = Endpoints(ADMIN_SCOPE)

_NO_SUCH_USER: Final = Refusal(404, "no_such_user", NoSuchAccount)
_REFUSALS: Final = (
    Refusal(409, "bad_profile", BadProfile),
    Refusal(409, "being_deleted", AccountLeaving),
)
_Text = Annotated[str, Meta(max_length=1000)]


class Profile(msgspec.Struct):
    """A user or a group as others see it. `full_name` and `time_zone` are empty if they are not set."""

    name: str
    full_name: str
    time_zone: str
    has_photo: bool
    is_group: bool


class FullProfile(Profile):
    """A profile with the choices that others do not see. Empty ones follow the browser."""

    language: str
    region: str


class FoundPeople(msgspec.Struct):
    people: list[Profile]


class ProfilePhoto(msgspec.Struct):
    """A square picture."""

    content_type: str
    content: Base64


class NewProfile(Body, frozen=True):
    """Missing fields stay as they are. An empty text removes a value, and null the photo.

    `time_zone` is a name such as Europe/Berlin. `photo` is a picture file, whose middle is used.
    `language` is a tag such as de. `region`, such as de-CH, chooses the formats of dates and numbers.
    """

    full_name: _Text | UnsetType = UNSET
    time_zone: _Text | UnsetType = UNSET
    photo: Base64 | UnsetType | None = UNSET
    language: _Text | UnsetType = UNSET
    region: _Text | UnsetType = UNSET


def _profile(person: Person) -> Profile:
    return Profile(
        person.name, person.full_name, person.time_zone, bool(person.photo), person.is_group
    )


def _full_profile(person: Person) -> FullProfile:
    public = msgspec.structs.asdict(_profile(person))
    return FullProfile(**public, language=person.language, region=person.region)


def _max_body_bytes(_: object) -> int:
    return MAX_PICTURE_BYTES * 4 // 3 + FORM_BYTES


async def _change(call: Call, name: str, body: NewProfile) -> FullProfile:
    photo: Photo | UnsetType | None
    if isinstance(body.photo, bytes):
        photo = await make_photo(call.context.renderer, call.user, body.photo)
    else:
        photo = body.photo
    change = ProfileChange(body.full_name, body.time_zone, photo, body.language, body.region)
    return _full_profile(await call.cloud.user_admin.change_profile(call.user, name, change))


@own_api.route("GET", "/people")
async def find_people(call: Call, q: Name) -> FoundPeople:
    """Return up to eight users and groups in whose names each word of `q` begins a word.

    Case and accents do not matter.
    """
    return FoundPeople(list(map(_profile, await call.cloud.people.suggest(q, with_groups=True))))


@own_api.route("GET", "/people/{name}", _NO_SUCH_USER)
async def get_profile(call: Call, name: Name) -> Profile:
    """Return the profile of a user."""
    account = await get_account(call.cloud.table, call.name(name))
    return _profile(await call.cloud.people.get(account.name))


@own_api.route("GET", "/people/{name}/photo", Refusal(404, "no_such_photo", NoSuchAccount))
async def get_photo(call: Call, name: Name) -> ProfilePhoto:
    """Return the photo of a user."""
    photo = await call.cloud.people.photo(call.name(name), is_large=True)
    if photo is None:
        raise NoSuchAccount(f"There is no photo of {name}.")
    return ProfilePhoto(photo.content_type, photo.content)


@own_api.route("GET", "/account/profile")
async def get_own_profile(call: Call) -> FullProfile:
    """Return your profile, with your language and region."""
    return _full_profile(await call.cloud.people.get(call.user))


@own_api.route("PATCH", "/account/profile", *_REFUSALS, max_body_bytes=_max_body_bytes)
async def change_own_profile(call: Call, body: NewProfile) -> FullProfile:
    """Change your full name, time zone, language, region or photo."""
    return await _change(call, call.user, body)


@api.route(
    "PATCH", "/users/{name}/profile", _NO_SUCH_USER, *_REFUSALS, max_body_bytes=_max_body_bytes
)
async def change_profile(call: Call, name: Name, body: NewProfile) -> FullProfile:
    """Change the full name, time zone, language, region or photo of a user."""
    return await _change(call, call.name(name), body)
