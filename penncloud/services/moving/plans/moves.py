"""The use cases of migrations (*moves*), for pages, commands and the API.

Nothing here copies. A method changes cells, and `wake` requests the jobs that do the work, see `lanes`.

- A move goes through the stages "survey", "copying", "finishing" and "finished", unless it is cancelled.
- A *mover* is one of its users or groups. A new *round* makes all movers due for another run.
- Its *maker* has created it. Its *holder* is the user whose files have the export.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr, translate
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.jobs.queue import MARGIN_S
from penncloud.services.base.records import Identity, Row, name_of
from penncloud.services.base.rights import COMMAND_SUFFIX, NotAllowed
from penncloud.services.base.throttle import Limit
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.common import Common
from penncloud.services.formats.csv_tables import write_rows
from penncloud.services.formats.sources import SourceError
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.user_names import bare_address
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.imports.logins import MicrosoftUser, PendingConsent
from penncloud.services.moving.plans import reports
from penncloud.services.moving.plans.lanes import wake
from penncloud.services.moving.plans.lifetimes import EXPIRY, LIFETIME_S, Lifetimes
from penncloud.services.moving.plans.origins import check_export, guard
from penncloud.services.moving.plans.people_lists import MAX_PEOPLE, MovePerson, too_many_people
from penncloud.services.moving.plans.reports import (
    AbsentItem,
    LeftOutItem,
    ListedResult,
    MoveStatus,
    MoveSummary,
    PersonalResult,
    some_names,
)
from penncloud.services.moving.plans.results import (
    absent_items,
    find_mover,
    left_out_items,
    shown_place,
)
from penncloud.services.moving.plans.rows import (
    ABSENCES,
    ACCESS,
    CONSENTS,
    CREDENTIALS_ROW,
    MAX_TEXT_CHARS,
    MOVE_ROWS,
    MOVERS,
    MOVES,
    MOVES_ROW,
    PASSWORDS,
    Access,
    Move,
    Mover,
    OldPassword,
    storable,
)
from penncloud.services.moving.plans.systems import (
    BadMove,
    BadPeople,
    BadPlace,
    Export,
    ImapServer,
    OldSystem,
    needs_password,
    normalized,
)

DEFAULT_AT_ONCE: Final = 4
MAX_AT_ONCE: Final = 16
# Maximum number of running migrations. As many reports of ended migrations are kept.
MAX_MOVES: Final = 50
MAX_OWN_MOVES: Final = 3
# Each makes the cloud log in somewhere, so this keeps users from guessing passwords through it.
ATTEMPTS: Final = Limit("move-attempts", 20, 3600.0)
_AT_ONCE: Final = 20
_CSV_ROWS: Final = 250

# Gets the stored system, and the login of the person. Returns whether a correction replaces them.
_Decide = Callable[[OldSystem | None, str], bool]


class NoSuchMove(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("there is no such migration"))


class Moves:
    """Creates, controls and reports on the data migrations that one user or administrator may access.

    With a `requester`, these are the user's own ones; without, those of all administrators. The methods
    raise BadMove, NoSuchMove, NotAllowed and Unavailable, and for a user's own also TooManyAttempts.

    `MovingFeature` returns it.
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
        self._moves = MOVES_ROW.open(common.table)
        self._credentials = CREDENTIALS_ROW.open(common.table)
        self._old_system = common.feature(MailFeature).old_system

    async def all(self) -> list[MoveSummary]:
        """Return the summaries of the actor's migrations, the newest first."""
        return [reports.summary(each) for each in await self._all()]

    async def status(self, move_id: str) -> MoveStatus:
        move = await self._get(move_id)
        movers = await self._row(move).values(MOVERS)
        server = "" if move.is_own else await self._old_system.server()
        marked = set(await self._old_system.marked() if server else ())

        async def progress(mover: Mover) -> reports.MoveProgress:
            is_needed = reports.needed_bytes(mover) > 0
            free = (await self._common.quotas.room(mover.name)).free if is_needed else 0
            return reports.progress(move, mover, free, is_at_old_server=mover.name in marked)

        people = await gather_limited(_AT_ONCE, map(progress, movers))
        return reports.status(move, movers, people, await self._free_bytes(), server)

    async def system(self, move_id: str) -> OldSystem | None:
        """Return a migration's old system, or None after a restore. Its credentials must not be shown."""
        access = await self._credentials.get(ACCESS[(await self._running(move_id)).id])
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
            raise BadMove(tr("the address or the credentials are too long"))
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
        self, move_id: str, user: str = "", after: str = "", limit: int = 100
    ) -> list[LeftOutItem]:
        """Return a page of the items that copying skipped or changed, for one person or for all.

        The page begins after the item with the id `after`.
        """
        row = self._row(await self._get(move_id))
        return await left_out_items(row, user, after, limit)

    async def left_out_csv(self, move_id: str, user: str = "") -> AsyncGenerator[bytes, None]:
        items = await self.left_out(move_id, user, "", _CSV_ROWS)
        yield write_rows([("account", "kind", "outcome", "item", "cause")])
        while items:
            rows = (
                (x.user, x.kind, x.outcome, translate(x.position), translate(x.cause))
                for x in items
            )
            yield write_rows(rows, is_start=False)
            items = await self.left_out(move_id, user, items[-1].id, _CSV_ROWS)

    async def absent(self, move_id: str, after: str = "", limit: int = 100) -> list[AbsentItem]:
        """Return a page of the items that the last checks have reported, after the id `after`."""
        return await absent_items(self._row(await self._get(move_id)), "", after, limit)

    async def result(self, move_id: str, user: str, after: str, limit: int) -> PersonalResult:
        """Return one person's last check result. Users see their own, even in an admin's migration."""
        if self._is_own:
            await self._authority()
            user = self._actor
        else:
            await self._get(move_id)
        if (found := await find_mover(self._common, move_id, user)) is None:
            raise NoSuchMove
        move, mover = found
        items = await absent_items(self._row(move), user, after, limit) if mover.check else []
        check = reports.last_check(mover)
        if check and check.problem and self._is_own and not move.is_own:
            check = replace(check, problem=tr("your administrator can see the cause"))
        return PersonalResult(user, shown_place(move), check, items)

    async def results(self) -> list[ListedResult]:
        """Return a user's check results in the migrations of administrators, the newest first."""
        await self._authority()
        moves = [each for each in await self._moves.values(MOVES) if not each.is_own]
        moves.sort(key=lambda each: -each.created)
        lookups = (find_mover(self._common, each.id, self._actor) for each in moves)
        return [
            ListedResult(move.id, shown_place(move), check)
            for move, mover in filter(None, await gather_limited(_AT_ONCE, lookups))
            if (check := reports.last_check(mover))
        ]

    async def create(
        self,
        system: OldSystem,
        people: Sequence[MovePerson],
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
            raise BadMove(tr("choose from 1 to {limit} people at once", limit=MAX_AT_ONCE))
        move = Move(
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
            raise BadMove(tr("list at least one person"))
        await self._check_passwords(system, found)
        await self._check_export(move, system)
        await self._count_attempt()
        await common.jobs.schedule(EXPIRY, move.id, EXPIRY.delay_s)
        await self._moves.put(MOVES[move.id], move)
        await self._keep_within_limit(move)
        await self._store(move, system, found)
        await wake(common, move)
        await self._record("create move", move, [name_of(each) for each in found])
        return move.id

    async def correct(
        self,
        move_id: str,
        system: OldSystem | None = None,
        people: Sequence[MovePerson] = (),
        unused_columns: Sequence[str] = (),
        *,
        decide: _Decide | None = None,
    ) -> None:
        """Replace the old system, add or correct people, and retry. With neither, only retry.

        A login or password that is empty stays. Another server gets none of the stored passwords.
        With `decide`, there is at most one person.
        """
        move = await self._running(move_id)
        found = await self._resolve(people)
        if found and move.kind in ("takeout", "pst"):
            self._require_holder(move)  # A person's login chooses among the holder's files.
        if len({*await self._row(move).keys(MOVERS), *map(name_of, found)}) > MAX_PEOPLE:
            raise too_many_people()
        if system is not None:
            system = normalized(system)
            if system.kind != move.kind:
                raise BadMove(tr("a different type of source needs a new migration"))
            await self._check_export(move, system)
            move = replace(move, place=system.place)
        await self._count_attempt()
        await wake(self._common, move, MARGIN_S)
        if decide is None:
            await self._store(move, system, found)
        elif not await self._store_decided(move, system, found, decide):
            return
        if found:
            await self._change(move, lambda old: replace(old, unused_columns=tuple(unused_columns)))
        if system is not None or not found:
            await self._next_round(move, lambda old: old.with_place(move.place))
        else:
            await wake(self._common, move)
        await self._record("change move", move, [name_of(each) for each in found])

    async def remove_people(self, move_id: str, users: Sequence[str]) -> None:
        """Stop copying for some people. What has been copied stays."""
        move = await self._running(move_id)
        for name in (names := await self._members(move, users)):
            await self._lifetimes.remove_person(move, name)
        await wake(self._common, move)
        await self._record("remove from move", move, names)

    async def start(self, move_id: str, *, gradually: bool = False) -> None:
        """Start copying what is not here yet. This can be repeated, and postpones the migration's expiry.

        gradually: the mail of all its people goes on to `old_server` until they are switched.
        """
        move = await self._running(move_id)
        if gradually and (
            move.is_own or move.kind != "imap" or not await self._old_system.server()
        ):
            raise BadMove(
                tr("a gradual migration needs IMAP, and the setting old_server in [smtp]")
            )
        await self._count_attempt()
        # A repetition must not send the mail of those who have switched back to the old server.
        if gradually and (move.stage == "survey" or not move.is_gradual):
            await self._change(move, lambda old: replace(old, is_gradual=True))
            for mover in await self._row(move).values(MOVERS):
                await self._old_system.mark(mover.name, mover.login)
            if await self._lifetimes.running(move.id) is None:
                await self._lifetimes.switch_all(move)
        ends = self._now() + LIFETIME_S

        def started(old: Move) -> Move:
            stage = "copying" if old.stage == "survey" else old.stage
            return replace(old, stage=stage, ends=ends, unused_columns=())

        await self._next_round(move, started)
        await self._record("start move gradually" if gradually else "start move", move)

    async def switch(self, move_id: str, users: Sequence[str] | None) -> None:
        """Route the mail of `users` (None for everybody) here instead of to the old server."""
        move = await self._running(move_id)
        if move.is_own:
            raise NotAllowed(tr("Only administrators can do this."))
        if users is None:
            names = await self._row(move).keys(MOVERS)
        else:
            names = await self._members(move, users)
        for name in names:
            await self._old_system.unmark(name)
        await self._record("switch mail", move, names)

    async def check(self, move_id: str) -> None:
        """Schedule a verification that each person's data has arrived from the old system."""
        move = await self._running(move_id)
        await self._count_attempt()
        await wake(self._common, move, MARGIN_S)
        await self._change(move, lambda old: replace(old, checks=old.checks + 1))
        await wake(self._common, move)
        await self._record("check move", move)

    async def finish(self, move_id: str) -> None:
        """Begin the final stage: route everybody's mail here, copy a last time, and check.

        The migration ends when nothing more can arrive.
        """
        if (await self._get(move_id)).stage == "finished":
            return
        move = await self._running(move_id)
        if move.stage == "survey":
            raise BadMove(tr("this migration has not been started; start or cancel it"))
        await self._count_attempt()
        if move.is_gradual:
            await self._lifetimes.switch_all(move)
        await self._next_round(move, lambda old: replace(old, stage="finishing"))
        await self._record("finish move", move)

    async def cancel(self, move_id: str) -> None:
        """Stop a migration and delete its credentials. The copied data and the report are kept."""
        await self._lifetimes.end(await self._get(move_id), "cancelled", self._actor)

    async def delete(self, move_id: str) -> None:
        """Cancel a migration, and delete its report."""
        move = await self._get(move_id)
        await self._lifetimes.end(move, "cancelled", self._actor)
        await self._lifetimes.delete(move.id)
        await self._record("delete move", move)

    async def _authority(self) -> str:
        """Check the actor's permission, and return a string that changes when it is revoked."""
        authority = await self._lifetimes.authority(self._actor, is_own=self._is_own)
        if self._requester is not None:
            await account_for(self._common.table, self._actor, self._requester)
        if authority is None:
            raise NotAllowed(tr("Only administrators can do this."))
        return authority

    async def _visible(self, moves: Sequence[Move | None]) -> list[Move]:
        await self._authority()
        if not self._is_own:
            return [each for each in moves if each and not each.is_own]
        identity = await find_identity(self._common.table, self._actor)
        return [each for each in moves if each and each.is_own and each.maker == identity]

    async def _all(self) -> list[Move]:
        stored = await self._moves.values(MOVES)
        moves = await self._visible(stored)
        return sorted(moves, key=lambda each: -each.created)

    async def _get(self, move_id: str) -> Move:
        stored = await self._moves.get(MOVES[storable(move_id)[:50]])
        visible = await self._visible([stored])
        if not visible:
            raise NoSuchMove
        return visible[0]

    async def _running(self, move_id: str) -> Move:
        if move := await self._lifetimes.running((await self._get(move_id)).id):
            return move
        raise _ended()

    def _row(self, move: Move) -> Row:
        return MOVE_ROWS.open(self._common.table, move.id)

    async def _record(self, action: str, move: Move, names: Sequence[str] = ()) -> None:
        await self._lifetimes.record(self._actor, action, move, some_names(names))

    async def _count_attempt(self) -> None:
        if self._is_own:
            await self._common.throttle.take(ATTEMPTS, self._actor)

    async def _keep_within_limit(self, new: Move) -> None:
        """Delete the new migration and raise BadMove if too many are running. Prune old ended ones.

        Counting after the write also enforces the limit for concurrent requests.
        """
        moves = await self._all()
        limit = MAX_OWN_MOVES if self._is_own else MAX_MOVES
        if sum(not each.has_ended for each in moves) > limit:
            await self._lifetimes.delete(new.id)
            raise BadMove(
                tr("up to {limit} migrations can run at once; finish or cancel one", limit=limit)
            )
        for old in [each for each in moves if each.has_ended][limit:]:
            await self._lifetimes.delete(old.id)

    async def _check_passwords(
        self, system: OldSystem, people: Mapping[Identity, MovePerson]
    ) -> None:
        without = [name_of(identity) for identity, each in people.items() if not each.password]
        groups = {each.name for each in await self._common.groups.find_all(without)}
        if names := [each for each in without if needs_password(system, is_group=each in groups)]:
            raise BadPeople(tr("the old password is missing for {names}", names=some_names(names)))

    def _require_holder(self, move: Move) -> None:
        if name_of(move.holder) != self._actor and not self._actor.endswith(COMMAND_SUFFIX):
            raise BadPlace(tr("the export has to be in your own files; create a new migration"))

    async def _check_export(self, move: Move, system: OldSystem) -> None:
        if not isinstance(system, Export):
            return
        self._require_holder(move)
        try:
            await check_export(self._common, move, system)
        except SourceError as error:
            raise BadPlace(message_of(error)) from error

    async def _resolve(self, people: Sequence[MovePerson]) -> dict[Identity, MovePerson]:
        if len(people) > MAX_PEOPLE:
            raise too_many_people()
        found: dict[Identity, MovePerson] = {}
        unknown = []
        for person in people:
            name = self._common.renamed.parse(person.user)
            if self._is_own and name != self._actor:
                raise BadPeople(tr("you can migrate only your own data"))
            identity = await find_identity(self._common.table, name)
            if not await self._lifetimes.exists(identity):
                unknown.append(person.user)
            elif max(map(len, (person.user, person.login, person.password))) > MAX_TEXT_CHARS:
                raise BadPeople(tr("the login or password of {name} is too long", name=name))
            elif found.setdefault(identity, person) != person:
                raise BadPeople(
                    tr(
                        "{name} is listed twice; a second mailbox needs a second migration",
                        name=name,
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

    async def _members(self, move: Move, users: Sequence[str]) -> list[str]:
        names = {self._common.renamed.parse(each) for each in users}
        included = await self._row(move).keys(MOVERS)
        if others := sorted(names.difference(included)):
            raise BadMove(tr("this migration does not include {names}", names=some_names(others)))
        return sorted(names)

    @retry_on_conflict
    async def _store_decided(
        self,
        move: Move,
        system: OldSystem | None,
        people: Mapping[Identity, MovePerson],
        decide: _Decide,
    ) -> bool:
        """Save a migration's source system and people if the callback `decide` agrees. Return whether it did.

        The system and the login are each written only if they are as `decide` saw them.

        They are stored as by `_store`.
        """
        row = self._row(move)
        access = await self._credentials.read(ACCESS[move.id])
        movers = [await row.read(MOVERS[name_of(each)]) for each in people]
        login = next((each.value.login for each in movers if each.value), "")
        if not decide(access.value.system if access.value else None, login):
            return False
        if system is not None:
            await self._credentials.mutate(access.replace(self._access(access.value, system)))
        for mover, (identity, person) in zip(movers, people.items(), strict=True):
            corrected = await self._correction(move, identity, person)
            await row.mutate(mover.replace(corrected(mover.value)))
        await self._store(move, None, people)
        return True

    async def _store(
        self, move: Move, system: OldSystem | None, people: Mapping[Identity, MovePerson]
    ) -> None:
        if system is not None:
            await self._credentials.update(ACCESS[move.id], lambda old: self._access(old, system))
        await gather_limited(_AT_ONCE, (self._store_person(move, *x) for x in people.items()))
        # The end may have deleted the credentials before these writes.
        if await self._lifetimes.running(move.id) is None:
            await self._lifetimes.release(move.id)
            raise _ended()

    def _access(self, old: Access | None, system: OldSystem) -> Access:
        """Build the stored credentials for a corrected source system, keeping fields of newer releases.

        A new login inherits no unknown fields, which can be secrets.
        """
        if old and isinstance(old.system, ImapServer):
            old = replace(old, system=replace(old.system, login=None))
        return keep_unknown(old, Access(system, self._now()))

    async def _correction(
        self, move: Move, identity: Identity, person: MovePerson
    ) -> Callable[[Mover | None], Mover]:
        name = name_of(identity)
        login = person.login.strip()
        edition = self._common.environment.entropy(4).hex()
        is_group = bool(await self._common.groups.find_all([name]))

        def corrected(old: Mover | None) -> Mover:
            if old is not None and login in ("", old.login):
                return replace(old, edition=edition, round=0)
            # Another login is another old account, so the counts and the check start over.
            lane = None if old is None else old.lane
            address = login or bare_address(person.user)
            return Mover(identity, address, edition, is_group, lane=lane, checks=move.checks)

        return corrected

    async def _store_person(self, move: Move, identity: Identity, person: MovePerson) -> None:
        name = name_of(identity)
        row = self._row(move)
        corrected = await self._correction(move, identity, person)
        if person.password:
            password = OldPassword(move.place, person.password)
            await self._credentials.put(PASSWORDS[move.id, name], password)
        # The mail of a new person goes to the old server. A correction undoes no switch.
        is_marked = move.is_gradual and (
            await row.get(MOVERS[name]) is None or name in await self._old_system.addresses([name])
        )
        mover = await row.update(MOVERS[name], corrected)
        if mover is not None and mover.check is None:
            # The items of an earlier check may be from somebody else's mailbox.
            await row.delete_all(ABSENCES.under(name))
        if is_marked and mover is not None:
            await self._old_system.mark(name, mover.login)

    async def _change(self, move: Move, change: Callable[[Move], Move]) -> None:
        def changed(old: Move | None) -> Move:
            if old is None or old.has_ended:
                raise _ended()
            return change(old)

        await self._moves.update(MOVES[move.id], changed)

    async def _next_round(self, move: Move, change: Callable[[Move], Move]) -> None:
        await wake(self._common, move, MARGIN_S)  # in case this process dies after the change
        await self._change(move, lambda old: replace(change(old), round=old.round + 1))
        await wake(self._common, move)

    async def _free_bytes(self) -> int | None:
        """Estimate how much more data the cluster can store, or return None.

        Data is spread evenly, so the fullest disk decides.
        """
        cluster = self._common.cluster
        if self._is_own or cluster.store.blobs:
            return None
        uses = await self._common.feature(ClusterFeature).history.disks(days=0.25)
        if not (latest := [each[-1] for each in uses.values()]):
            return None
        copies = min(cluster.replication_factor, len(latest))
        return min(each.free_bytes for each in latest) * len(latest) // copies


def _ended() -> BadMove:
    return BadMove(tr("this migration has ended; a new one copies only what is not here yet"))
