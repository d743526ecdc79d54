"""The job that syncs users and groups from the LDAP directory, and reports its problems."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, message_of, tr, trn
from penncloud.services.base.findings import Finding, Level
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.common import Common
from penncloud.services.ldap.links import ACTOR, Links
from penncloud.services.ldap.plans import make_plan
from penncloud.services.ldap.rows import (
    CONSENT,
    GROUPS,
    LDAP_ROW,
    PEOPLE,
    PRINCIPALS,
    SETUP,
    STATUS,
    WAITING,
    Consent,
    Status,
)
from penncloud.services.ldap.settings import LdapUnavailable
from penncloud.services.ldap.steps import Plan, Problem
from penncloud.store.table import Conflict

FOLLOW_DIRECTORY: Final = JobKind("ldap", "Makes accounts and groups follow the LDAP directory.")
INTERVAL_S: Final = 180.0
_LATE_S: Final = 10 * INTERVAL_S
# If more removals wait, new ones of their kind wait with them.
_MAX_WAITING: Final = 20_000


class LdapSync:
    """Runs the LDAP sync and reports its problems. Methods raise Unavailable if the store is down."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self._now = common.environment.now
        self._row = LDAP_ROW.open(common.table)

    async def run(self, _: str) -> float | None:
        """Sync with the directory once, and return the time of the next run (the `FOLLOW_DIRECTORY` job).

        An LDAP outage does not fail the job, because its backoff would then delay the next sync.
        """
        setup, consent, last, waiting = await self._row.read_many((SETUP, CONSENT, STATUS, WAITING))
        if setup.value is None:
            await self._unlink_all()
            return None
        if consent:
            # It is for what the preview has shown, and so must not wait for the end of an outage.
            with suppress(Conflict):
                await self._row.mutate(consent.replace(None))
        try:
            plan = await make_plan(self._common, setup.value, consent.value_or(Consent()))
        except LdapUnavailable as error:
            advice = tr(
                "until this is repaired, its people can only use open sessions and app passwords"
            )
            failure = _finding("bad", "unavailable", message_of(error), advice)
            status = replace(last.value_or(Status()), findings=(failure,))
        else:
            digests = tuple(sorted(plan.waiting)) if len(plan.waiting) <= _MAX_WAITING else ()
            if digests != waiting.value_or(()):
                await self._row.mutate([WAITING.put(digests) if digests else WAITING.delete()])
            await _execute(plan)
            status = Status(
                self._now(), plan.people, plan.groups, len(plan.problems), tuple(_findings(plan))
            )
        await self._row.put(STATUS, status)
        return self._now() + INTERVAL_S

    async def _unlink_all(self) -> None:
        links = Links(self._common)
        async for each in self._row.scan(PEOPLE):
            await links.unlink(ACTOR, each.key)
        await self._row.delete_all(GROUPS)
        await self._row.delete_all(PRINCIPALS)
        await self._row.mutate([STATUS.delete(), WAITING.delete()])

    async def findings(self) -> list[Finding]:
        setup, stored = await self._row.read_many((SETUP, STATUS))
        if not setup or (status := stored.value) is None:
            return []
        found = list(status.findings)
        if self._now() - status.read_at > _LATE_S and all(x.key != "unavailable" for x in found):
            text = tr("has not been read for over half an hour")
            found.append(_finding("warn", "late", text, tr("run `penncloud ldap sync`")))
        if not await self._common.accounts.has_administrator(lambda each: each.has_local_password):
            text = tr("no administrator can log in while the directory is down")
            found.append(
                _finding("warn", "administrator", text, tr("make a local user an administrator"))
            )
        text = tr(
            "accounts: {people}, groups: {groups}", people=status.people, groups=status.groups
        )
        found = found or [_finding("ok", "", text, "")]
        if await self._common.is_sign_up_surely_open():
            text = tr("anybody can sign up, and take the name of a future colleague")
            found.append(_finding("warn", "sign-up", text, tr("turn off sign-up in the settings")))
        return found


async def _execute(plan: Plan) -> None:
    """Execute all steps. A refused step is reported as a problem, and does not stop the others."""
    for step in plan.steps:
        try:
            await step.execute()
        except PennCloudError as error:
            if error.retryable:
                raise
            plan.problems.insert(0, Problem(step.name, message_of(error)))
    for note in plan.notes:
        await note()


def _findings(plan: Plan) -> Iterator[Finding]:
    if plan.losses:
        advice = tr(
            "review the changes in the admin console, or with `penncloud ldap sync --dry-run`"
        )
        level: Level = "bad" if plan.is_severe else "warn"
        yield _finding(level, "losses", Listed.of(plan.losses, "; "), advice)
    if plan.server_problems:
        text = tr("uses a later server: {problem}", problem=plan.server_problems[0])
        yield _finding(
            "warn", "replica", text, tr("repair the server, or remove it from the settings")
        )
    if plan.problems:
        first = plan.problems[0]
        text = trn(
            "{count} thing is left out: {problem}",
            "{count} things are left out, such as {problem}",
            len(plan.problems),
            problem=Listed.of([each for each in (first.name, first.text) if each], ": "),
        )
        yield _finding("warn", "left-out", text, tr("see `penncloud ldap sync --dry-run`"))


def _finding(level: Level, key: str, text: str, advice: str) -> Finding:
    return Finding(
        level=level, subject="LDAP", text=text, advice=advice, key=key, url="/admin/ldap"
    )
