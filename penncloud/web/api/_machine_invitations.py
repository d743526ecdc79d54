"""Endpoints for the tokens with which machines join the cloud."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from penncloud.services.base.records import AccountKey
from penncloud.services.cluster.machine_invitations import (
    DEFAULT_MINUTES,
    MAX_MINUTES,
    MachineInvitations,
    NoSuchInvitation,
    NotInvited,
)
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal

api = Endpoints(ADMIN_SCOPE)

_REFUSED: Final = Refusal(409, "invitation_refused", NotInvited)


class MachineInvitationRequest(Body, frozen=True):
    """A request for a machine's join token. `password` is the password set with `penncloud node password`."""

    password: Annotated[str, Meta(max_length=1024)]
    minutes: Annotated[int, Meta(ge=1, le=MAX_MINUTES)] = DEFAULT_MINUTES


class MachineToken(msgspec.Struct):
    """The token to pass to `penncloud join`. It is not shown again."""

    id: str
    token: str
    expires: datetime


class MachineInvitation(msgspec.Struct):
    """An invitation for a machine to join the cloud. `machine` is the machine that used it, or empty."""

    id: str
    by: AccountKey
    expires: datetime
    machine: str


def _invitations(call: Call) -> MachineInvitations:
    return MachineInvitations(call.cloud.environment, call.context.directory, call.cloud.audit)


@api.route("GET", "/machine-invitations", _REFUSED, items="invitations")
async def list_machine_invitations(call: Call, paging: Paging) -> Page[MachineInvitation]:
    """List the invitations for machines that have not expired, in the order of their ids."""
    found = (await _invitations(call).list()).invitations
    listed = (MachineInvitation(it.id, it.by, utc_time(it.expires), it.machine) for it in found)
    return paging.cut(listed, lambda each: each.id)


@api.route("POST", "/machine-invitations", _REFUSED, status=201)
async def invite_machine(call: Call, body: MachineInvitationRequest) -> MachineToken:
    """Create a token with which one machine can join the cloud."""
    made = await _invitations(call).create(call.user, body.minutes, body.password)
    return MachineToken(made.id, made.token, utc_time(made.expires))


@api.route(
    "DELETE",
    "/machine-invitations/{id}",
    Refusal(404, "no_such_invitation", NoSuchInvitation),
    _REFUSED,
)
async def revoke_machine_invitation(call: Call, id: Name) -> None:
    """Revoke a machine's unused join token."""
    await _invitations(call).revoke(call.user, id)
