"""Endpoints for accounts: the caller's own, and all of them for administrators."""

from __future__ import annotations

from typing import Annotated, Final, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.base.consequences import Action, MailChoice, Preview
from penncloud.services.identity.accounts import (
    AccountLeaving,
    BadName,
    ManagedByDirectory,
    NameTaken,
    NoSuchAccount,
)
from penncloud.services.identity.administration import AlwaysAdministrator, OwnAccount, User
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.identity.logins.api_tokens import (
    ACCOUNT_SCOPE,
    ADMIN_SCOPE,
    ApiToken,
    NoSuchToken,
)
from penncloud.services.identity.logins.revocation import Revoked
from penncloud.services.identity.passwords import MAX_BYTES, MIN_CHARACTERS, BadPassword
from penncloud.services.identity.profiles import BadProfile
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.leaving.deletions import DeletionRefused, DeletionStatus
from penncloud.services.mail.addresses.disabled_users import BadForward
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Download, Name, Page, Paging, Refusal, matching

own_api = Endpoints(ACCOUNT_SCOPE)
api = Endpoints(ADMIN_SCOPE)

NO_SUCH_USER: Final = Refusal(404, "no_such_user", NoSuchAccount)
BAD_NAME: Final = Refusal(409, "bad_name", BadName)
NAME_TAKEN: Final = Refusal(409, "name_taken", NameTaken)
DELETION_REFUSED: Final = Refusal(409, "deletion_refused", DeletionRefused)
_BAD_PASSWORD: Final = Refusal(409, "bad_password", BadPassword)
_OWN_ACCOUNT: Final = Refusal(409, "own_account", OwnAccount)
_LEAVING: Final = Refusal(409, "being_deleted", AccountLeaving)
BAD_FORWARD: Final = Refusal(409, "bad_forward", BadForward)
_MANAGED: Final = Refusal(409, "managed_by_directory", ManagedByDirectory)

NewName = Annotated[
    str,
    matching(
        "[A-Za-z][A-Za-z0-9._-]{0,31}",
        "a letter from a to z, and up to 31 more, or digits, dots, underscores or hyphens",
        examples=["ada"],
    ),
]
_Password = Annotated[str, Meta(min_length=MIN_CHARACTERS, max_length=MAX_BYTES)]
_Quota = Annotated[int, Meta(ge=0, le=10**18)]


class NewUser(Body, frozen=True):
    name: NewName
    password: _Password
    full_name: Annotated[str, Meta(max_length=1000)] = ""


class UserChange(Body, frozen=True):
    """Changes to a user.

    Omitted fields stay unchanged. `quota_bytes` is null for the default, and 0 for no limit.
    `mail` is what happens to the mail of a disabled user: it is kept unless you choose otherwise.
    For `forward`, `forward_to` is a user, a group or an outside address.
    """

    enabled: bool | UnsetType = UNSET
    mail: MailChoice | UnsetType = UNSET
    forward_to: Name | UnsetType = UNSET
    administrator: bool | UnsetType = UNSET
    quota_bytes: _Quota | UnsetType | None = UNSET


class NewPassword(Body, frozen=True):
    """A user's new password. All other credentials are revoked, whatever `revoke` says."""

    password: _Password
    revoke: bool = True


class ResetLink(msgspec.Struct):
    url: str


@own_api.route("GET", "/account")
async def get_account(call: Call) -> User:
    """Return your account, with its quota and the used space."""
    return (await call.cloud.user_admin.user(call.user)).public


@api.route("GET", "/users")
async def list_users(call: Call, paging: Paging) -> Page[User]:
    """List the users in the order of their names."""
    names = await call.cloud.accounts.find_names("", paging.limit + 1, paging.after)
    page = paging.cut(names, str)
    users = [x for x in await call.cloud.user_admin.users(page.items) if not x.account.is_leaving]
    return Page([await call.cloud.mail.disabled_users.public(each) for each in users], page.after)


@api.route(
    "POST",
    "/users",
    BAD_NAME,
    NAME_TAKEN,
    _BAD_PASSWORD,
    Refusal(409, "bad_profile", BadProfile),
    status=201,
)
async def create_user(call: Call, body: NewUser) -> User:
    """Create a user."""
    await call.cloud.user_admin.create_user(
        call.user, call.cloud.renamed.parse_new(body.name), body.password, body.full_name
    )
    return await get_user(call, body.name)


@api.route("GET", "/users/{name}", NO_SUCH_USER)
async def get_user(call: Call, name: Name) -> User:
    """Return a user, by name or mail address."""
    details = await call.cloud.user_admin.user(call.name(name))
    if details.account.is_leaving:
        raise NoSuchAccount(f"The account {name} has been deleted.")
    return await call.cloud.mail.disabled_users.public(details)


@api.route(
    "PATCH",
    "/users/{name}",
    NO_SUCH_USER,
    _OWN_ACCOUNT,
    _LEAVING,
    _MANAGED,
    BAD_FORWARD,
    Refusal(409, "always_administrator", AlwaysAdministrator),
)
async def change_user(call: Call, name: Name, body: UserChange) -> User:
    """Disable or enable a user, or change the rights or the quota.

    Disabling ends the user's sessions and tokens, and a change of the rights ends the sessions.
    """
    await call.cloud.accounts.check_changeable(call.name(name))
    admin, user = call.cloud.user_admin, await get_user(call, name)
    disabling = Action(
        "disable", user.name, mail=body.mail or None, forward_to=call.name(body.forward_to or "")
    )
    chooses_mail = bool(body.mail or body.forward_to)
    if chooses_mail:
        stays_enabled = user.enabled if body.enabled is UNSET else body.enabled
        if stays_enabled:
            raise BadForward("The fields mail and forward_to are only for a disabled user.")
        await call.cloud.mail.disabled_users.check(disabling)
    # First the changes that can be refused.
    if body.administrator is not UNSET and body.administrator != user.administrator:
        await admin.set_administrator(call.user, user.name, body.administrator)
    if chooses_mail:
        await call.cloud.mail.disabled_users.disable(call.user, disabling)
    elif body.enabled is not UNSET and body.enabled != user.enabled:
        await admin.set_enabled(call.user, user.name, body.enabled)
    if body.quota_bytes is not UNSET and body.quota_bytes != user.quota_bytes:
        await admin.set_quota(call.user, user.name, body.quota_bytes)
    return await get_user(call, name)


@api.route("PUT", "/users/{name}/password", NO_SUCH_USER, _BAD_PASSWORD, _LEAVING, _MANAGED)
async def set_password(call: Call, name: Name, body: NewPassword) -> None:
    """Set a user's password, and revoke all other credentials of the account."""
    await call.cloud.user_admin.set_password(call.user, call.name(name), body.password)


@api.route("POST", "/users/{name}/revoke", NO_SUCH_USER, _OWN_ACCOUNT, _LEAVING)
async def revoke_user(call: Call, name: Name) -> Revoked:
    """Revoke all credentials of an account, except its password and second factor."""
    return await call.cloud.user_admin.revoke(call.user, call.name(name))


@api.route("POST", "/users/{name}/unlock", NO_SUCH_USER, _OWN_ACCOUNT)
async def unlock_user(call: Call, name: Name) -> None:
    """End a lockout after too many wrong passwords or verification codes. Nothing is revoked."""
    await call.cloud.user_admin.end_lockout(call.user, call.name(name))


@api.route("POST", "/users/{name}/reset-link", NO_SUCH_USER, _LEAVING, _MANAGED)
async def create_reset_link(call: Call, name: Name) -> ResetLink:
    """Create a link with which a user can choose a new password within a day.

    This revokes the user's other credentials, now and when the link is used.
    """
    admin, cloud_url = call.cloud.user_admin, call.context.config.lb_url
    url = await admin.create_reset_link(
        call.user, call.name(name), cloud_url, requester=call.rights.account
    )
    return ResetLink(url)


@api.route("POST", "/users/{name}/reset-two-factor", NO_SUCH_USER, _OWN_ACCOUNT, _LEAVING)
async def reset_two_factor(call: Call, name: Name) -> None:
    """Turn off two-factor authentication for a user who has lost the second factor."""
    await call.cloud.user_admin.turn_off_two_factor(call.user, call.name(name))


@api.route("GET", "/users/{name}/tokens", NO_SUCH_USER)
async def list_user_tokens(call: Call, name: Name, paging: Paging) -> Page[ApiToken]:
    """List the tokens of a user, the oldest first."""
    return paging.cut(await call.cloud.api_tokens.all(call.name(name)), ApiToken.position)


@api.route(
    "DELETE", "/users/{name}/tokens/{id}", NO_SUCH_USER, Refusal(404, "no_such_token", NoSuchToken)
)
async def revoke_user_token(call: Call, name: Name, id: Name) -> None:
    """Revoke a user's API token, and all tokens that were created with it."""
    await call.cloud.api_tokens.revoke(call.name(name), id, actor=call.user)


@api.route("GET", "/users/{name}/export", NO_SUCH_USER)
async def export_user(call: Call, name: Name) -> Download:
    """Download all data of a user as a zip file."""
    name = (await call.cloud.user_admin.user(call.name(name))).account.name
    return Download(
        f"penncloud-{shown_name(name)}.zip", call.cloud.exports.zip(name, actor=call.user)
    )


@api.route("DELETE", "/users/{name}", NO_SUCH_USER, DELETION_REFUSED, _OWN_ACCOUNT, status=202)
async def delete_user(
    call: Call, name: Name, transfer_to: Name | UnsetType = UNSET, *, erase_now: bool = False
) -> DeletionStatus:
    """Lock a user and begin to delete all data, after giving files and mail to `transfer_to`.

    That is a user, or a group with a team folder. The deletion continues in the background, until its
    stage is `deleted`. Deleted data is kept for 14 days, unless `erase_now` is true.
    """
    if call.name(name) == call.user:
        raise OwnAccount
    new_owner = "" if transfer_to is UNSET else call.name(transfer_to)
    if transfer_to is not UNSET and not new_owner:
        # Otherwise a script with a blank variable would delete the data instead of handing it over.
        raise NoSuchAccount("The parameter transfer_to has no name.")
    await call.cloud.deletions.start(
        call.name(name), new_owner, actor=call.user, erase_now=erase_now
    )
    return await get_deletion(call, name)


@api.route(
    "GET",
    "/preview",
    NO_SUCH_USER,
    Refusal(404, "no_such_group", NoSuchGroup),
    BAD_NAME,
    DELETION_REFUSED,
    _OWN_ACCOUNT,
    _LEAVING,
    BAD_FORWARD,
)
async def preview_action(
    call: Call,
    action: Literal["delete_user", "disable_user", "delete_group", "remove_member"],
    name: Name,
    *,
    transfer_to: Name | UnsetType = UNSET,
    member: Name | UnsetType = UNSET,
    mail: MailChoice | UnsetType = UNSET,
    forward_to: Name | UnsetType = UNSET,
) -> Preview:
    """Return what an action on a user or group would do, or its refusal. Nothing is changed.

    `transfer_to` is for deletions, `member` for `remove_member`, and `mail` and `forward_to` for
    `disable_user`.
    """
    name = call.name(name)
    if action == "remove_member":
        if member is UNSET:
            raise BadName("The action remove_member needs the parameter member.")
        planned = Action.removal(name, [call.name(member)])
    elif action == "disable_user":
        planned = Action("disable", name, mail=mail or None, forward_to=call.name(forward_to or ""))
    elif name == call.user:
        raise OwnAccount
    else:
        new_owner = call.name(transfer_to or "")
        planned = Action("delete", name, is_group=action == "delete_group", new_owner=new_owner)
    return await call.cloud.previews.of(planned, actor=call.user)


@api.route("GET", "/deletions")
async def list_deletions(call: Call, paging: Paging) -> Page[DeletionStatus]:
    """List the users and groups that are being deleted, or whose names are still reserved."""
    deletions = await call.cloud.deletions.following(paging.after, paging.limit + 1)
    return paging.page(list(map(DeletionStatus.of, deletions)), lambda each: each.name)


@api.route("GET", "/deletions/{name}", Refusal(404, "no_such_deletion", NoSuchAccount))
async def get_deletion(call: Call, name: Name) -> DeletionStatus:
    """Return the status of a user's or group's deletion."""
    deletion = await call.cloud.deletions.get(call.name(name))
    if deletion is None:
        raise NoSuchAccount(f"There is no deletion of {name}.")
    return DeletionStatus.of(deletion)


@api.route("POST", "/deletions/{name}/cancel", DELETION_REFUSED)
async def cancel_deletion(call: Call, name: Name) -> None:
    """Restore a deleted user or group, unless the data has been transferred or erased.

    If the deletion has `restores_closed`, the account returns disabled, and without its password.
    """
    await call.cloud.deletions.cancel(call.name(name), actor=call.user)


@api.route("POST", "/deletions/{name}/erase", DELETION_REFUSED, status=202)
async def erase_deleted(call: Call, name: Name) -> DeletionStatus:
    """Begin to erase the kept data of a deleted user or group. It is gone when the stage is `deleted`."""
    await call.cloud.deletions.erase(call.name(name), actor=call.user)
    return await get_deletion(call, name)


@api.route("POST", "/deletions/{name}/release", DELETION_REFUSED)
async def release_name(call: Call, name: Name) -> None:
    """Let the name of a deleted user or group be used again, or one that a renamed user no longer uses."""
    await call.cloud.deletions.release(call.cloud.renamed.parse_new(name), actor=call.user)
