"""The use cases of migrations, for pages, commands and the API.

Nothing here copies. A method changes cells, and `wake` requests the jobs that do the work, see `workers`.

- A migration has the stages "survey", "copying", "finishing" and "finished", unless it is cancelled.
- Its *people* are users or groups. A new *round* makes all of them due for another run.
- Its *maker* has created it. Its *holder* is the user whose files have the export.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, message_of, tr, translate
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.jobs.queue import MARGIN_S
from penncloud.services.base.records import Identity, Row, name_of
from penncloud.services.base.rights import COMMAND_SUFFIX, NotAllowed
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.formats.csv_tables import write_rows
from penncloud.services.formats.sources import SourceError
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.user_names import bare_address
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.imports.logins import MicrosoftUser, PendingConsent
from penncloud.services.moving.plans import reports
from penncloud.services.moving.plans.advice import advice_for, some_names
from penncloud.services.moving.plans.lifetimes import EXPIRY, LIFETIME_S, Lifetimes
from penncloud.services.moving.plans.origins import check_export, guard
from penncloud.services.moving.plans.people_lists import MAX_PEOPLE, PersonEntry, too_many_people
from penncloud.services.moving.plans.reports import (
    AbsentItem,
    LeftOutItem,
    ListedResult,
    MigrationStatus,
    MigrationSummary,
    PersonalResult,
)
from penncloud.services.moving.plans.results import (
    absent_items,
    find_person,
    left_out_items,
    shown_place,
)
from penncloud.services.moving.plans.rows import (
    ABSENCES,
    ACCESS,
    CONSENTS,
    CREDENTIALS_ROW,
    LIST_ROW,
    MAX_TEXT_CHARS,
    MIGRATIONS,
    PASSWORDS,
    PEOPLE,
    PROGRESS_ROWS,
    Access,
    OldPassword,
    PersonState,
    StoredMigration,
    storable,
)
from penncloud.services.moving.plans.systems import (
    BadMigration,
    BadPeople,
    BadPlace,
    Export,
    ImapServer,
    OldSystem,
    needs_password,
    normalized,
)
from penncloud.services.moving.plans.workers import wake

DEFAULT_AT_ONCE: Final = 4
MAX_AT_ONCE: Final = 16
# Maximum number of running migrations. As many reports of ended migrations are kept.
MAX_MIGRATIONS: Final = 50
MAX_OWN_MIGRATIONS: Final = 3
# Each makes the cloud log in somewhere, so this keeps users from guessing passwords through it.
ATTEMPTS: Final = Limit("move-attempts", 20, 3600.0)
_AT_ONCE: Final = 20
_CSV_ROWS: Final = 250

# Gets the stored system, and the login of the person. Returns whether a correction replaces them.
_Decide = Callable[[OldSystem | None, str], bool]
_Change = Callable[[StoredMigration], StoredMigration]


class NoSuchMigration(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("there is no such migration"))


class MigrationService:
    """Creates, controls and reports on the data migrations that one user or administrator may access.

    With a `requester`, these are the user's own ones; without, those of all administrators. The methods
    raise BadMigration, NoSuchMigration, NotAllowed and Unavailable, and for a user's own also
    TooManyAttempts. `MovingFeature` returns it.
    """

    def __init__(
        self, common: Common, lifetimes: Lifetimes, actor: str, requester: Requester | None
    ) -> None:
        self._common = common
        self._lifetimes = lifetimes
        self._actor = actor
        self._requester = requester
        self._is_own = requester is not None
        self._now = common.environment.now
        self._list = LIST_ROW.open(common.table)
        self._credentials = CREDENTIALS_ROW.open(common.table)
        self._old_system = common.feature(MailFeature).old_system

    async def all(self) -> list[MigrationSummary]:
        """Return the summaries of the actor's migrations, the newest first."""
        return [reports.summary(each) for each in await self._all()]

    async def status(self, migration_id: str) -> MigrationStatus:
        migration = await self._get(migration_id)
        people = await self._row(migration).values(PEOPLE)
        server = "" if migration.is_own else await self._old_system.server()
        marked = set(await self._old_system.marked() if server else ())

        async def progress(person: PersonState) -> reports.PersonProgress:
            is_needed = reports.needed_bytes(person) > 0
            free = (await self._common.quotas.room(person.name)).free if is_needed else 0
            return reports.progress(migration, person, free, is_at_old_server=person.name in marked)

        rows = await gather_limited(_AT_ONCE, map(progress, people))
        status = reports.status(migration, people, rows, await self._free_bytes(), server)
        return replace(status, advice=list(advice_for(migration, status)))

    async def system(self, migration_id: str) -> OldSystem | None:
        """Return a migration's old system, or None after a restore. Its credentials must not be shown."""
        access = await self._credentials.get(ACCESS[(await self._running(migration_id)).id])
        return access.system if access else None

    async def consent(
        self, tenant: str, client_id: str, user_code: str = ""
    ) -> MicrosoftUser | PendingConsent:
        """Start or poll a Microsoft OAuth device login: return the code to enter, or the completed login.

        Raises SourceError and TryLater too.
        """
        from penncloud.services.moving.imap_origin import finish_consent, start_consent

        await self._authority()
        if len(tenant + client_id) > MAX_TEXT_CHARS:
            raise BadMigration(tr("the address or the credentials are too long"))
        await self._count_attempt()
        network = self._common.environment, guard(self._common)
        cell = CONSENTS[self._actor]
        stored = await self._credentials.get(cell)
        old = stored.pending if stored else None
        if not old or (old.tenant, old.client_id, old.user_code) != (tenant, client_id, user_code):
            pending = await start_consent(*network, tenant, client_id)
            await self._lifetimes.keep_consent(self._actor, pending)
            return pending
        if login := await finish_consent(*network, old):
            await self._credentials.delete(cell)
        return login or old

    async def left_out(
        self, migration_id: str, user: str = "", after: str = "", limit: int = 100
    ) -> list[LeftOutItem]:
        """Return a page of the items that copying skipped or changed, for one person or for all.

        The page begins after the item with the id `after`.
        """
        row = self._row(await self._get(migration_id))
        return await left_out_items(row, user, after, limit)

    async def left_out_csv(self, migration_id: str, user: str = "") -> AsyncGenerator[bytes]:
        items = await self.left_out(migration_id, user, "", _CSV_ROWS)
        yield write_rows([("account", "kind", "outcome", "item", "cause")])
        while items:
            rows = (
                (x.user, x.kind, x.outcome, translate(x.position), translate(x.cause))
                for x in items
            )
            yield write_rows(rows, is_start=False)
            items = await self.left_out(migration_id, user, items[-1].id, _CSV_ROWS)

    async def absent(
        self, migration_id: str, after: str = "", limit: int = 100
    ) -> list[AbsentItem]:
        """Return a page of the items that the last checks have reported, after the id `after`."""
        return await absent_items(self._row(await self._get(migration_id)), "", after, limit)

    async def result(self, migration_id: str, user: str, after: str, limit: int) -> PersonalResult:
        """Return one person's last check result. Users see their own, even in an admin's migration."""
        if self._is_own:
            await self._authority()
            user = self._actor
        else:
            await self._get(migration_id)
        if (found := await find_person(self._common, migration_id, user)) is None:
            raise NoSuchMigration
        migration, person = found
        items = await absent_items(self._row(migration), user, after, limit) if person.check else []
        check = reports.last_check(person)
        if check and check.problem and self._is_own and not migration.is_own:
            check = replace(check, problem=tr("your administrator can see the cause"))
        return PersonalResult(user, shown_place(migration), check, items)

    async def results(self) -> list[ListedResult]:
        """Return a user's check results in the migrations of administrators, the newest first."""
        await self._authority()
        migrations = [each for each in await self._list.values(MIGRATIONS) if not each.is_own]
        migrations.sort(key=lambda each: -each.created)
        lookups = (find_person(self._common, each.id, self._actor) for each in migrations)
        return [
            ListedResult(migration.id, shown_place(migration), check)
            for migration, person in filter(None, await gather_limited(_AT_ONCE, lookups))
            if (check := reports.last_check(person))
        ]

    async def create(
        self,
        system: OldSystem,
        people: Sequence[PersonEntry],
        *,
        at_once: int = DEFAULT_AT_ONCE,
        holder: str = "",
        unused_columns: Sequence[str] = (),
    ) -> str:
        """Create a migration, start measuring its data, and return its id.

        Only a command names the `holder` of an export.
        """
        common = self._common
        system = normalized(system)
        if not 1 <= at_once <= MAX_AT_ONCE:
            raise BadMigration(tr("choose from 1 to {limit} people at once", limit=MAX_AT_ONCE))
        migration = StoredMigration(
            id=common.environment.entropy(6).hex(),
            kind=system.kind,
            place=system.place,
            maker=await find_identity(common.table, self._actor),
            authority=await self._authority(),
            is_own=self._is_own,
            holder=await find_identity(common.table, holder or self._actor),
            at_once=1 if self._is_own else at_once,
            created=self._now(),
            ends=self._now() + LIFETIME_S,
            unused_columns=tuple(unused_columns),
        )
        if not (found := await self._resolve(people)):
            raise BadMigration(tr("list at least one person"))
        await self._check_passwords(system, found)
        await self._check_export(migration, system)
        await self._count_attempt()
        await common.jobs.schedule(EXPIRY, migration.id, EXPIRY.delay_s)
        await self._list.put(MIGRATIONS[migration.id], migration)
        await self._keep_within_limit(migration)
        await self._store(migration, system, found)
        await wake(common, migration)
        await self._record("create move", migration, [name_of(each) for each in found])
        return migration.id

    async def correct(
        self,
        migration_id: str,
        system: OldSystem | None = None,
        people: Sequence[PersonEntry] = (),
        unused_columns: Sequence[str] = (),
        *,
        decide: _Decide | None = None,
    ) -> None:
        """Replace the old system, add or correct people, and retry. With neither, only retry.

        A login or password that is empty stays. Another server gets none of the stored passwords.
        With `decide`, there is at most one person.
        """
        migration = await self._running(migration_id)
        found = await self._resolve(people)
        if found and migration.kind in ("takeout", "pst"):
            self._require_holder(migration)  # A person's login chooses among the holder's files.
        if len({*await self._row(migration).keys(PEOPLE), *map(name_of, found)}) > MAX_PEOPLE:
            raise too_many_people()
        if system is not None:
            system = normalized(system)
            if system.kind != migration.kind:
                raise BadMigration(tr("a different type of source needs a new migration"))
            await self._check_export(migration, system)
            migration = replace(migration, place=system.place)
        await self._count_attempt()
        await wake(self._common, migration, MARGIN_S)
        if decide is None:
            await self._store(migration, system, found)
        elif not await self._store_decided(migration, system, found, decide):
            return
        if found:
            unused = tuple(unused_columns)
            await self._change(migration, lambda old: replace(old, unused_columns=unused))
        if system is not None or not found:
            await self._next_round(migration, lambda old: old.with_place(migration.place))
        else:
            await wake(self._common, migration)
        await self._record("change move", migration, [name_of(each) for each in found])

    async def remove_people(self, migration_id: str, users: Sequence[str]) -> None:
        """Stop copying for some people. What has been copied stays."""
        migration = await self._running(migration_id)
        for name in (names := await self._members(migration, users)):
            await self._lifetimes.remove_person(migration, name)
        await wake(self._common, migration)
        await self._record("remove from move", migration, names)

    async def start(self, migration_id: str, *, gradually: bool = False) -> None:
        """Start copying what is not here yet. This can be repeated, and postpones the migration's expiry.

        gradually: the mail of all its people goes on to `old_server` until they are switched.
        """
        migration = await self._running(migration_id)
        if gradually and (
            migration.is_own or migration.kind != "imap" or not await self._old_system.server()
        ):
            raise BadMigration(
                tr("a gradual migration needs IMAP, and the setting old_server in [smtp]")
            )
        await self._count_attempt()
        # A repetition must not send the mail of those who have switched back to the old server.
        if gradually and (migration.stage == "survey" or not migration.is_gradual):
            await self._change(migration, lambda old: replace(old, is_gradual=True))
            for person in await self._row(migration).values(PEOPLE):
                await self._old_system.mark(person.name, person.login)
            if await self._lifetimes.running(migration.id) is None:
                await self._lifetimes.switch_all(migration)
        ends = self._now() + LIFETIME_S

        def started(old: StoredMigration) -> StoredMigration:
            stage = "copying" if old.stage == "survey" else old.stage
            return replace(old, stage=stage, ends=ends, unused_columns=())

        await self._next_round(migration, started)
        await self._record("start move gradually" if gradually else "start move", migration)

    async def switch(self, migration_id: str, users: Sequence[str] | None) -> None:
        """Route the mail of `users` (None for everybody) here instead of to the old server."""
        migration = await self._running(migration_id)
        if migration.is_own:
            raise NotAllowed(tr("Only administrators can do this."))
        if users is None:
            names = await self._row(migration).keys(PEOPLE)
        else:
            names = await self._members(migration, users)
        for name in names:
            await self._old_system.unmark(name)
        await self._record("switch mail", migration, names)

    async def check(self, migration_id: str) -> None:
        """Schedule a verification that each person's data has arrived from the old system."""
        migration = await self._running(migration_id)
        await self._count_attempt()
        await wake(self._common, migration, MARGIN_S)
        await self._change(migration, lambda old: replace(old, checks=old.checks + 1))
        await wake(self._common, migration)
        await self._record("check move", migration)

    async def finish(self, migration_id: str) -> None:
        """Begin the final stage: route everybody's mail here, copy a last time, and check.

        The migration ends when nothing more can arrive.
        """
        if (await self._get(migration_id)).stage == "finished":
            return
        migration = await self._running(migration_id)
        if migration.stage == "survey":
            raise BadMigration(tr("this migration has not been started; start or cancel it"))
        await self._count_attempt()
        if migration.is_gradual:
            await self._lifetimes.switch_all(migration)
        await self._next_round(migration, lambda old: replace(old, stage="finishing"))
        await self._record("finish move", migration)

    async def cancel(self, migration_id: str) -> None:
        """Stop a migration and delete its credentials. The copied data and the report are kept."""
        await self._lifetimes.end(await self._get(migration_id), "cancelled", self._actor)

    async def delete(self, migration_id: str) -> None:
        """Cancel a migration, and delete its report."""
        migration = await self._get(migration_id)
        await self._lifetimes.end(migration, "cancelled", self._actor)
        await self._lifetimes.delete(migration.id)
        await self._record("delete move", migration)

    async def _authority(self) -> str:
        """Check the actor's permission, and return a string that changes when it is revoked."""
        authority = await self._lifetimes.authority(self._actor, is_own=self._is_own)
        if self._requester is not None:
            await account_for(self._common.table, self._actor, self._requester)
        if authority is None:
            raise NotAllowed(tr("Only administrators can do this."))
        return authority

    async def _visible(self, migrations: Sequence[StoredMigration | None]) -> list[StoredMigration]:
        await self._authority()
        if not self._is_own:
            return [each for each in migrations if each and not each.is_own]
        identity = await find_identity(self._common.table, self._actor)
        return [each for each in migrations if each and each.is_own and each.maker == identity]

    async def _all(self) -> list[StoredMigration]:
        stored = await self._list.values(MIGRATIONS)
        return sorted(await self._visible(stored), key=lambda each: -each.created)

    async def _get(self, migration_id: str) -> StoredMigration:
        stored = await self._list.get(MIGRATIONS[storable(migration_id)[:50]])
        if visible := await self._visible([stored]):
            return visible[0]
        raise NoSuchMigration

    async def _running(self, migration_id: str) -> StoredMigration:
        if migration := await self._lifetimes.running((await self._get(migration_id)).id):
            return migration
        raise _ended()

    def _row(self, migration: StoredMigration) -> Row:
        return PROGRESS_ROWS.open(self._common.table, migration.id)

    async def _record(
        self, action: str, migration: StoredMigration, names: Sequence[str] = ()
    ) -> None:
        await self._lifetimes.record(self._actor, action, migration, some_names(names))

    async def _count_attempt(self) -> None:
        if self._is_own:
            await self._common.throttle.take(ATTEMPTS, self._actor)

    async def _keep_within_limit(self, new: StoredMigration) -> None:
        """Delete the new migration and raise BadMigration if too many are running. Prune old ended ones.

        Counting after the write also enforces the limit for concurrent requests.
        """
        migrations = await self._all()
        limit = MAX_OWN_MIGRATIONS if self._is_own else MAX_MIGRATIONS
        if sum(not each.has_ended for each in migrations) > limit:
            await self._lifetimes.delete(new.id)
            raise BadMigration(
                tr("up to {limit} migrations can run at once; finish or cancel one", limit=limit)
            )
        for old in [each for each in migrations if each.has_ended][limit:]:
            await self._lifetimes.delete(old.id)

    async def _check_passwords(
        self, system: OldSystem, people: Mapping[Identity, PersonEntry]
    ) -> None:
        without = [name_of(identity) for identity, each in people.items() if not each.password]
        groups = {each.name for each in await self._common.groups.find_all(without)}
        if names := [each for each in without if needs_password(system, is_group=each in groups)]:
            raise BadPeople(tr("the old password is missing for {names}", names=some_names(names)))

    def _require_holder(self, migration: StoredMigration) -> None:
        if name_of(migration.holder) != self._actor and not self._actor.endswith(COMMAND_SUFFIX):
            raise BadPlace(tr("the export has to be in your own files; create a new migration"))

    async def _check_export(self, migration: StoredMigration, system: OldSystem) -> None:
        if not isinstance(system, Export):
            return
        self._require_holder(migration)
        try:
            await check_export(self._common, migration, system)
        except SourceError as error:
            raise BadPlace(message_of(error)) from error

    async def _resolve(self, people: Sequence[PersonEntry]) -> dict[Identity, PersonEntry]:
        if len(people) > MAX_PEOPLE:
            raise too_many_people()
        found: dict[Identity, PersonEntry] = {}
        unknown = []
        for entry in people:
            name = self._common.renamed.parse(entry.user)
            if self._is_own and name != self._actor:
                raise BadPeople(tr("you can migrate only your own data"))
            identity = await find_identity(self._common.table, name)
            if not await self._lifetimes.exists(identity):
                unknown.append(entry.user)
            elif max(map(len, (entry.user, entry.login, entry.password))) > MAX_TEXT_CHARS:
                raise BadPeople(
                    tr("the login or password of {name} is too long", name=account_name(name))
                )
            elif found.setdefault(identity, entry) != entry:
                raise BadPeople(
                    tr(
                        "{name} is listed twice; a second mailbox needs a second migration",
                        name=account_name(name),
                    )
                )
        if unknown:
            raise BadPeople(
                tr(
                    "there are no accounts for {names}; create them first, or use a list with the"
                    " headings “account,login” if their names here are different",
                    names=some_names(unknown),
                )
            )
        return found

    async def _members(self, migration: StoredMigration, users: Sequence[str]) -> list[str]:
        names = {self._common.renamed.parse(each) for each in users}
        included = await self._row(migration).keys(PEOPLE)
        if others := sorted(names.difference(included)):
            raise BadMigration(
                tr("this migration does not include {names}", names=some_names(others))
            )
        return sorted(names)

    @retry_on_conflict
    async def _store_decided(
        self,
        migration: StoredMigration,
        system: OldSystem | None,
        people: Mapping[Identity, PersonEntry],
        decide: _Decide,
    ) -> bool:
        """Save a migration's source system and people if the callback `decide` agrees. Return whether it did.

        The system and the login are each written only if they are as `decide` saw them.

        They are stored as by `_store`.
        """
        row = self._row(migration)
        access = await self._credentials.read(ACCESS[migration.id])
        slots = [await row.read(PEOPLE[name_of(each)]) for each in people]
        login = next((each.value.login for each in slots if each.value), "")
        if not decide(access.value.system if access.value else None, login):
            return False
        if system is not None:
            await self._credentials.mutate(access.replace(self._access(access.value, system)))
        for slot, (identity, entry) in zip(slots, people.items(), strict=True):
            corrected = await self._correction(migration, identity, entry)
            await row.mutate(slot.replace(corrected(slot.value)))
        await self._store(migration, None, people)
        return True

    async def _store(
        self,
        migration: StoredMigration,
        system: OldSystem | None,
        people: Mapping[Identity, PersonEntry],
    ) -> None:
        if system is not None:
            await self._credentials.update(
                ACCESS[migration.id], lambda old: self._access(old, system)
            )
        await gather_limited(_AT_ONCE, (self._store_person(migration, *x) for x in people.items()))
        # The end may have deleted the credentials before these writes.
        if await self._lifetimes.running(migration.id) is None:
            await self._lifetimes.release(migration.id)
            raise _ended()

    def _access(self, old: Access | None, system: OldSystem) -> Access:
        """Build the stored credentials for a corrected source system, keeping fields of newer releases.

        A new login inherits no unknown fields, which can be secrets.
        """
        if old and isinstance(old.system, ImapServer):
            old = replace(old, system=replace(old.system, login=None))
        return keep_unknown(old, Access(system, self._now()))

    async def _correction(
        self, migration: StoredMigration, identity: Identity, entry: PersonEntry
    ) -> Callable[[PersonState | None], PersonState]:
        name = name_of(identity)
        login = entry.login.strip()
        edition = self._common.environment.entropy(4).hex()
        is_group = bool(await self._common.groups.find_all([name]))

        def corrected(old: PersonState | None) -> PersonState:
            if old is not None and login in ("", old.login):
                return replace(old, edition=edition, round=0)
            # Another login is another old account, so the counts and the check start over.
            worker = None if old is None else old.worker
            address = login or bare_address(entry.user)
            return PersonState(
                identity, address, edition, is_group, worker=worker, checks=migration.checks
            )

        return corrected

    async def _store_person(
        self, migration: StoredMigration, identity: Identity, entry: PersonEntry
    ) -> None:
        name = name_of(identity)
        row = self._row(migration)
        corrected = await self._correction(migration, identity, entry)
        if entry.password:
            password = OldPassword(migration.place, entry.password)
            await self._credentials.put(PASSWORDS[migration.id, name], password)
        # The mail of a new person goes to the old server. A correction undoes no switch.
        is_marked = migration.is_gradual and (
            await row.get(PEOPLE[name]) is None or name in await self._old_system.addresses([name])
        )
        person = await row.update(PEOPLE[name], corrected)
        if person is not None and person.check is None:
            # The items of an earlier check may be from somebody else's mailbox.
            await row.delete_all(ABSENCES.under(name))
        if is_marked and person is not None:
            await self._old_system.mark(name, person.login)

    async def _change(self, migration: StoredMigration, change: _Change) -> None:
        def changed(old: StoredMigration | None) -> StoredMigration:
            if old is None or old.has_ended:
                raise _ended()
            return change(old)

        await self._list.update(MIGRATIONS[migration.id], changed)

    async def _next_round(self, migration: StoredMigration, change: _Change) -> None:
        await wake(self._common, migration, MARGIN_S)  # in case this process dies after the change
        await self._change(migration, lambda old: replace(change(old), round=old.round + 1))
        await wake(self._common, migration)

    async def _free_bytes(self) -> int | None:
        """Return how much more data the cloud can store; None if it is unknown or not for this user."""
        return None if self._is_own else await self._common.space.free_bytes()


def _ended() -> BadMigration:
    return BadMigration(tr("this migration has ended; a new one copies only what is not here yet"))
