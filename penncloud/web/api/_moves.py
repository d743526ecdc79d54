"""Endpoints for migrations of an organisation's data from its old system. The routes say `moves`."""

from __future__ import annotations

from typing import Annotated, Final, Literal

import msgspec

from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.services.moving.plans.people_lists import PersonEntry
from penncloud.services.moving.plans.reports import (
    AbsentItem,
    LeftOutItem,
    MigrationStatus,
    MigrationSummary,
)
from penncloud.services.moving.plans.service import (
    DEFAULT_AT_ONCE,
    MAX_AT_ONCE,
    MigrationService,
    NoSuchMigration,
)
from penncloud.services.moving.plans.systems import BadMigration, OldSystem
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal

api = Endpoints(ADMIN_SCOPE)

_MISSING: Final = Refusal(404, "no_such_move", NoSuchMigration)
_BAD: Final = Refusal(409, "bad_move", BadMigration)


class NewMigration(Body, frozen=True):
    """A new migration from an old system.

    `at_once` is the number of people whose data is copied concurrently.
    """

    system: OldSystem
    people: list[PersonEntry]
    at_once: Annotated[int, msgspec.Meta(ge=1, le=MAX_AT_ONCE)] = DEFAULT_AT_ONCE


class MigrationChange(Body, frozen=True):
    """Changes to a migration.

    `system` replaces the old system's settings and credentials. `people` are added or corrected.
    """

    system: OldSystem | None = None
    people: tuple[PersonEntry, ...] = ()


def _service(call: Call) -> MigrationService:
    return call.cloud.moving.administered(call.user)


@api.route("GET", "/moves")
async def list_moves(call: Call, paging: Paging) -> Page[MigrationSummary]:
    """List the migrations from an old system that administrators have created."""
    return paging.cut(await _service(call).all(), lambda each: each.id)


@api.route("POST", "/moves", _BAD, status=201)
async def create_move(call: Call, body: NewMigration) -> MigrationStatus:
    """Plan a migration. This counts the old system's data, and copies nothing until it is started."""
    move = await _service(call).create(body.system, body.people, at_once=body.at_once)
    return await _service(call).status(move)


@api.route("GET", "/moves/{move}", _MISSING)
async def get_move(call: Call, move: Name) -> MigrationStatus:
    """Return a migration's progress for each person, the counts on both sides, and the next steps."""
    return await _service(call).status(move)


@api.route("PATCH", "/moves/{move}", _MISSING, _BAD)
async def change_move(call: Call, move: Name, body: MigrationChange) -> MigrationStatus:
    """Correct a migration's old system or its people, and retry."""
    await _service(call).correct(move, body.system, body.people)
    return await _service(call).status(move)


@api.route("DELETE", "/moves/{move}", _MISSING)
async def delete_move(call: Call, move: Name) -> None:
    """Cancel a migration and delete its report. Data that was already copied stays."""
    await _service(call).delete(move)


@api.route("POST", "/moves/{move}/steps/{step}", _MISSING, _BAD)
async def control_move(
    call: Call,
    move: Name,
    step: Literal["start", "start-gradually", "switch", "check", "finish", "cancel"],
) -> None:
    """Start or repeat a migration's copying, switch everybody's mail to this cloud, check, or end it.

    `check` compares the old system with the accounts, and copies nothing. `finish` deletes the credentials
    after a last fetch and a check, and `cancel` at once.
    """
    service = _service(call)
    if step == "switch":
        await service.switch(move, None)
    elif step == "check":
        await service.check(move)
    elif step == "finish":
        await service.finish(move)
    elif step == "cancel":
        await service.cancel(move)
    else:
        await service.start(move, gradually=step == "start-gradually")


@api.route("POST", "/moves/{move}/people/{user}/switch", _MISSING, _BAD)
async def switch_person(call: Call, move: Name, user: Name) -> None:
    """Switch one person's incoming mail from the old server to this cloud."""
    await _service(call).switch(move, [user])


@api.route("DELETE", "/moves/{move}/people/{user}", _MISSING, _BAD)
async def remove_from_move(call: Call, move: Name, user: Name) -> None:
    """Remove a person from a migration. Data that was already copied stays."""
    await _service(call).remove_people(move, [user])


@api.route("GET", "/moves/{move}/left-out", _MISSING, items="items")
async def list_left_out(call: Call, move: Name, paging: Paging) -> Page[LeftOutItem]:
    """List the items that a migration skipped or altered, with the reasons."""
    following = await _service(call).left_out(move, "", paging.after, paging.limit + 1)
    return paging.page(following, lambda each: each.id)


@api.route("GET", "/moves/{move}/absent", _MISSING, items="items")
async def list_absent(call: Call, move: Name, paging: Paging) -> Page[AbsentItem]:
    """List the items that each person's last migration check did not find here, or could not confirm."""
    following = await _service(call).absent(move, paging.after, paging.limit + 1)
    return paging.page(following, lambda each: each.id)
