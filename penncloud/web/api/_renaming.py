"""The endpoint that renames a user."""

from __future__ import annotations

import msgspec

from penncloud.services.base.consequences import Consequence
from penncloud.services.identity.accounts import AccountLeaving
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.services.identity.renaming import TooManyNames
from penncloud.web.api._users import BAD_NAME, NAME_TAKEN, NO_SUCH_USER, NewName
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Refusal

api = Endpoints(ADMIN_SCOPE)


class NewUsername(Body, frozen=True):
    """A user's new name. With `dry_run`, nothing is changed.

    With `hide_old_names`, logins and searches accept only the new name. Without it, the earlier choice stays.
    """

    name: NewName
    dry_run: bool = False
    hide_old_names: bool | None = None


class Renamed(msgspec.Struct):
    """The user's name after the request, and what the rename changes."""

    name: str
    consequences: tuple[Consequence, ...]


@api.route(
    "POST",
    "/users/{name}/rename",
    NO_SUCH_USER,
    BAD_NAME,
    NAME_TAKEN,
    Refusal(409, "being_deleted", AccountLeaving),
    Refusal(409, "too_many_names", TooManyNames),
)
async def rename_user(call: Call, name: Name, body: NewUsername) -> Renamed:
    """Change a username and the mail address. The old name remains an alias, and by default a login."""
    key, renaming = call.name(name), call.cloud.renaming
    preview = await renaming.preview(key, body.name, hides_old=body.hide_old_names)
    if not body.dry_run:
        await renaming.rename(call.user, key, body.name, hides_old=body.hide_old_names)
    return Renamed(call.cloud.renamed.username(key), preview.consequences)
