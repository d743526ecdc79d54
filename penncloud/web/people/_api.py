"""API endpoints for finding people and changing profiles: your own, or any as an administrator."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.base.edits import values_of
from penncloud.services.base.records import AccountKey
from penncloud.services.identity.accounts import AccountLeaving, NoSuchAccount, get_account
from penncloud.services.identity.logins.api_tokens import ACCOUNT_SCOPE, ADMIN_SCOPE
from penncloud.services.identity.profiles import (
    PROFILE_FIELDS,
    BadProfile,
    LocaleTag,
    Person,
    Photo,
    ProfileChange,
)
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES, make_photo
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import FORM_BYTES
from penncloud.web.core.endpoints import Base64, Body, Name, Refusal
from penncloud.web.core.fields import with_fields

own_api = Endpoints(ACCOUNT_SCOPE)
api = Endpoints(ADMIN_SCOPE)

_NO_SUCH_USER: Final = Refusal(404, "no_such_user", NoSuchAccount)
_REFUSALS: Final = (
    Refusal(409, "bad_profile", BadProfile),
    Refusal(409, "being_deleted", AccountLeaving),
)
_PRIVATE: Final = [name for name, each in PROFILE_FIELDS.items() if isinstance(each, LocaleTag)]
_TEXTS: Final = [name for name, value in PROFILE_FIELDS.read(Person()).items() if value == ""]
_Text = Annotated[str, Meta(max_length=1000)]


@with_fields(PROFILE_FIELDS, "response", without=_PRIVATE)
class Profile(msgspec.Struct):
    """The profile of a user or group, as others see it. Unset fields are empty strings."""

    name: AccountKey
    has_photo: bool
    is_group: bool


@with_fields(PROFILE_FIELDS, "response")
class FullProfile(Profile):
    """A profile including its private settings. Empty settings follow the browser."""


class FoundPeople(msgspec.Struct):
    people: list[Profile]


class ProfilePhoto(msgspec.Struct):
    """A square profile photo."""

    content_type: str
    content: Base64


@with_fields(PROFILE_FIELDS, "patch", types=dict.fromkeys(_TEXTS, _Text))
class NewProfile(Body, frozen=True):
    """Changes to a profile.

    Omitted fields stay unchanged. An empty string removes a value, and null removes the photo.

    `photo` is a picture file, which is cropped to its center.
    """

    photo: Base64 | UnsetType | None = UNSET


def _profile(person: Person) -> Profile:
    texts = values_of(person, PROFILE_FIELDS.keys() - _PRIVATE)
    return Profile(person.name, bool(person.photo), person.is_group, **texts)


def _full_profile(person: Person) -> FullProfile:
    texts = PROFILE_FIELDS.read(person)
    return FullProfile(person.name, bool(person.photo), person.is_group, **texts)


def _max_body_bytes(_: object) -> int:
    return MAX_PICTURE_BYTES * 4 // 3 + FORM_BYTES


async def _change(call: Call, name: str, body: NewProfile) -> FullProfile:
    photo: Photo | UnsetType | None
    if isinstance(body.photo, bytes):
        photo = await make_photo(call.context.renderer, call.user, body.photo)
    else:
        photo = body.photo
    change = ProfileChange(photo=photo, **PROFILE_FIELDS.read(body))
    return _full_profile(await call.cloud.user_admin.change_profile(call.user, name, change))


@own_api.route("GET", "/people")
async def find_people(call: Call, q: Name) -> FoundPeople:
    """Search users and groups by name, returning up to eight.

    Each word of `q` must be a prefix of a word in the name.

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
    """Change your profile, such as your full name or photo."""
    return await _change(call, call.user, body)


@api.route(
    "PATCH", "/users/{name}/profile", _NO_SUCH_USER, *_REFUSALS, max_body_bytes=_max_body_bytes
)
async def change_profile(call: Call, name: Name, body: NewProfile) -> FullProfile:
    """Change the profile of a user, such as the full name or photo."""
    return await _change(call, call.name(name), body)
