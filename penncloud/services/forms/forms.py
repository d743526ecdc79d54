"""Creating, opening, changing and deleting forms.

`Read` is the right to answer. `Edit` is that of the owner, or of the owning group's members but its readers.

A form with an *audience*, such as the members of a chat channel, is a poll that only these people can see.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Generic, TypeVar, cast

from attrs import define, evolve, field, frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import Blobs
from penncloud.services.base.concurrency import KeyedLock, gather_limited, retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import USED, Columns, Row
from penncloud.services.base.rights import (
    Checked,
    Edit,
    Level,
    NotAllowed,
    Read,
    Right,
    check_right,
)
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.base.strictness import allows_more
from penncloud.services.common import Common
from penncloud.services.forms.merging import merge_designs
from penncloud.services.forms.questions import BadForm, Design, checked_design, revised
from penncloud.services.forms.rows import (
    ANSWERED,
    DELETED,
    FILES,
    FLOW,
    FORM,
    FORM_LINK,
    FORM_ROWS,
    ID_CHARS,
    LINK_ROW,
    LINKS,
    OWNED,
    OWNER_ROWS,
    POLL_ROW,
    POLLS,
    SHEET_FLOW,
    TOTALS,
    TRASHED,
    UPKEEP,
    Form,
    FormKind,
)
from penncloud.services.forms.totals import Totals
from penncloud.services.identity.accounts import Account, find_account, find_identity
from penncloud.services.identity.audiences import Audiences
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.group_changes import AccessStamp, read_group_state
from penncloud.services.identity.groups import find_group, find_owner
from penncloud.services.identity.links.kinds import LinkChange
from penncloud.services.identity.links.limits import Limits
from penncloud.services.identity.links.link import Linked, LinkState, PublicLink
from penncloud.store.table import Conflict, SubOperation, Unavailable

T = TypeVar("T")

ADDRESS: Final = re.compile(f"([0-9a-f]{{{ID_CHARS}}})(?:-([0-9a-f]{{1,64}}))?")
# Enough for a full queue of answers, because places go in the order of arrival.
_MAX_WAIT_S: Final = 300.0
# Each conflict means that another frontend has made a change, and all of a crowd can be there.
_MAX_ATTEMPTS: Final = 1000
_OPENED_AT_ONCE: Final = 16
# The time in which a new poll has to be posted.
_POSTING_S: Final = 3600.0
_FLOW_DELAY_S: Final = 5.0

NO_LINK: Final = tr("This form has no public link.")
SEALED: Final = tr("The responses to an anonymous form are shown after it has closed.")


def is_sealed(form: Form, now: float) -> bool:
    """Return whether nobody may see a form's answers, since each could be identified by its arrival."""
    return form.design.is_anonymous and form.is_open(now)


class NoSuchForm(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("This form does not exist, or is not open to you."))


class FormChanged(PennCloudError):
    """The form is no longer the one that the user has seen."""


@frozen
class Access(Generic[Checked]):
    """A form as it was read for a user, with the user's right. The user None is not logged in.

    is_insider: the owner, or any member of the owning group.
    is_sealed: only the number of the answers may be shown, see the function of this name.
    link_state: that of the public link. It is None without one, and for users who cannot edit.
    """

    form: Form
    totals: Totals
    user: str | None
    right: Right
    is_insider: bool = False
    is_sealed: bool = False
    link_state: LinkState | None = None

    @property
    def can_edit(self) -> bool:
        return self.right >= Right.EDIT

    @property
    def sees_totals(self) -> bool:
        return self.is_insider or (self.form.design.shows_results and not self.form.is_paused)

    @property
    def sees_answers(self) -> bool:
        return self.is_insider or (self.sees_totals and self.form.kind != "form")

    @property
    def has_waiting(self) -> bool:
        return self.form.design.has_waiting_list or bool(self.totals.waiting)

    @property
    def has_decisions(self) -> bool:
        return self.form.design.needs_approval or self.totals.decided > 0

    def check_unsealed(self) -> None:
        """Raise NotAllowed while nobody may see the answers."""
        if self.is_sealed:
            raise NotAllowed(SEALED)

    def require(self, level: type[Level]) -> Access[Level]:
        """Check that the user has a permission level on the form, and return `self` typed with that level.

        Raises NotAllowed.
        """
        check_right(self.right, level, tr("Only the owner can do this."))
        return cast("Access[Level]", self)


@define
class Change:
    """One attempt of `Forms.change`. The callback sets `form`, modifies `totals`, and adds operations."""

    row: Row
    form: Form
    totals: Totals
    operations: list[SubOperation] = field(factory=list)
    leaves_garbage: bool = False
    audit: Callable[[], Awaitable[None]] | None = None  # called after the mutation

    def set_link(self, change: LinkChange[PublicLink], user: str) -> None:
        self.form = self.form.with_link(change.link)
        self.audit = partial(change.record, user)


class Forms:
    """Creates, opens, changes and deletes forms.

    Every method raises Unavailable. Those that take an `Access` also raise NoSuchForm.
    """

    def __init__(self, common: Common) -> None:
        self._common = common
        self._table = common.table
        self._audiences = Audiences(common.features)
        self._changing = KeyedLock(common.environment.reactor, _MAX_WAIT_S)
        self.people = common.people
        self.blobs = Blobs(common.table, common.environment)
        self.tokens = SignedTokens(common.table, common.environment)

    def row(self, form_id: str) -> Row:
        return FORM_ROWS.open(self._table, form_id)

    async def create(
        self,
        user: str,
        design: Design,
        *,
        owner: str = "",
        kind: FormKind = "form",
        audience: str = "",
        token: str = "",
        zone: str = "",
    ) -> Access[Edit]:
        """Create a form of the user or of a group, once for each `token`.

        Raises BadForm, NotAllowed, QuotaExceeded, UpgradePending.
        """
        common = self._common
        owner = owner or user
        await self._check_may_create(user, owner, audience)
        await self._check_finalized(design)
        form_id = common.environment.entropy(ID_CHARS // 2).hex()
        if token:
            form_id = await self._id_for_token(user, owner, audience, token)
        form = Form(
            id=form_id,
            owner=owner,
            kind=kind,
            design=self.checked(design),
            created_s=int(common.environment.now()),
            audience=audience,
            zone=zone,
        )
        if owner != user:
            form = replace(form, creator=await find_identity(self._table, user))
        if audience:
            await common.jobs.schedule(UPKEEP, form_id, _POSTING_S)  # for `is_abandoned`
        if not await self.row(form_id).has_any():
            await self._add(user, form)
        access = (await self.open(user, form_id)).require(Edit)
        await self.count(access.form)
        return access

    async def _add(self, user: str, form: Form) -> None:
        (await self._common.quotas.room(form.owner)).check(len(FORM.encode(form)))
        change = Change(self.row(form.id), form, Totals())
        await self._switch_link(change, user)
        await self.enlist(form)
        written = FORM.put(change.form)
        totals = TOTALS.put(Totals(size_bytes=len(written.value)))
        with suppress(Conflict):
            await change.row.mutate([FORM.if_missing(), DELETED.if_missing(), written, totals])
            if change.audit:
                await change.audit()

    async def _check_may_create(self, user: str, owner: str, audience: str) -> None:
        may_own = (
            owner == user or member_right(await find_group(self._table, owner), user) >= Right.EDIT
        )
        may_ask = not audience or await self._audiences.includes(audience, user)
        if not (may_own and may_ask and await find_account(self._table, user)):
            raise NotAllowed(tr("You cannot create a form there."))

    async def _check_finalized(self, design: Design) -> None:
        # The previous release would ignore locks, and take several answers for one.
        if design.handles_requests:
            await self._common.migrations.require_finalized(NEW_FORMATS)

    async def _id_for_token(self, user: str, owner: str, audience: str, token: str) -> str:
        """Return the same id for each repetition of a request. The signature keeps it unguessable."""
        identity = await find_identity(self._table, user)
        form_id = digest_of(await self.tokens.sign(f"form {identity} {owner} {audience} {token}"))
        # A form in the trash keeps its row. Polls with an audience have no trash.
        while not audience and await self.row(form_id).read(TRASHED):
            form_id = digest_of(form_id)
        return form_id

    async def find(
        self, user: str | None, address: str, *, is_unlocked: bool = False
    ) -> Access[Read] | None:
        """Return a form if the user may answer it. Members need only its id; others, its secret link.

        A link with a password works only with `is_unlocked`. Then the caller has to check the password.
        """
        match = ADDRESS.fullmatch(address)
        if match is None:
            return None
        form_id, secret = match.groups()
        found = await self.as_system(form_id)
        if found is None:
            return None
        form = found.form
        if form.audience and not (user and await self._audiences.includes(form.audience, user)):
            return None
        if form.audience and await self._audiences.is_archived(form.audience):
            form = replace(form, is_closed=True)
        owner = await find_owner(self._table, form.owner)
        if owner is None:
            return None
        item, now = form.linked, self._common.environment.now()
        if isinstance(owner, Account):
            if owner.is_suspended(now) and not form.audience:
                return None
            right = Right.EDIT if user == form.owner else Right.NONE
        elif owner.is_leaving:
            return None
        else:
            right = member_right(owner, user) if user else Right.NONE
        if item and right >= Right.EDIT:
            state = await FORM_LINK.state(self._table, owner, item.link, now)
            found = evolve(found, link_state=state)
        if right:
            return evolve(found, form=form, user=user, right=right)
        has_link = (
            item
            and item.link.has_token(secret or "")
            and (is_unlocked or not item.link.password_hash)
            and await FORM_LINK.state(self._table, owner, item.link, now) == "active"
        )
        if form.audience or has_link or (user and await find_account(self._table, user)):
            return evolve(found, form=form, user=user, right=Right.READ, is_insider=False)
        return None

    async def open(self, user: str | None, address: str) -> Access[Read]:
        """Like `find`, but raise NoSuchForm."""
        access = await self.find(user, address)
        if access is None:
            raise NoSuchForm
        return access

    async def as_system(self, form_id: str) -> Access[Edit] | None:
        """Return a form without an access check, for jobs and for features that have checked themselves."""
        form, totals = await self.row(form_id).read_many((FORM, TOTALS))
        if form.value is None:
            return None
        return Access(
            form=form.value,
            totals=totals.value_or(Totals()),
            user=None,
            right=Right.EDIT,
            is_insider=True,
            is_sealed=is_sealed(form.value, self._common.environment.now()),
        )

    async def all_of(self, owner: str) -> AsyncIterator[Access[Edit]]:
        """Yield all forms of an owner, like `as_system`."""
        async for entry in OWNER_ROWS.open(self._table, owner).scan(OWNED):
            found = await self.as_system(entry.key[-ID_CHARS:])
            if found and (found.form.owner, found.form.position) == (owner, entry.key):
                yield found

    async def owned(
        self, user: str, owner: str, last: str, limit: int
    ) -> tuple[list[Access[Read]], str]:
        """Return a page of an owner's forms without an audience, and the next cursor. Raises NotAllowed."""
        if owner != user and not member_right(await find_group(self._table, owner), user):
            raise NotAllowed(tr("You are not a member of this group."))
        found, last = await self._listed(user, owner, OWNED, last, limit)
        return [each for each in found if each.form.owner == owner], last

    async def answered(self, user: str, last: str, limit: int) -> tuple[list[Access[Read]], str]:
        """Return a page of the forms that a user has answered non-anonymously, and the next cursor."""
        return await self._listed(user, user, ANSWERED, last, limit)

    async def _listed(
        self, user: str, owner: str, columns: Columns[str, Any], last: str, limit: int
    ) -> tuple[list[Access[Read]], str]:
        # The positions of forms without an audience begin with "f", and all end with the id.
        span = columns.starting_with("f").after(last)
        keys = (await OWNER_ROWS.open(self._table, owner).take(span, limit + 1)).keys()
        found = await gather_limited(
            _OPENED_AT_ONCE, (self.find(user, x[-ID_CHARS:]) for x in keys[:limit])
        )
        listed = [x for key, x in zip(keys, found, strict=False) if x and x.form.position == key]
        next_last = keys[limit - 1] if len(keys) > limit else ""
        return listed, next_last

    def checked(self, design: Design) -> Design:
        """Validate a form design, and return it as it would be stored. Raises BadForm."""
        return checked_design(design, self._new_id)

    async def revise(
        self,
        access: Access[Edit],
        design: Design,
        revision: int | None = None,
        base: Base = NO_BASE,
    ) -> Form:
        """Save an edited design: merge it by its `base`, or else replace it if `revision` is still current.

        Raises BadForm, EditConflict, FormChanged, QuotaExceeded, UpgradePending.
        """
        design = self.checked(design)
        await self._check_finalized(design)
        user = access.user or access.form.owner
        room = await self._common.quotas.room(access.form.owner)

        async def apply(change: Change) -> Form:
            old = change.form
            merged = self.checked(merge_designs(base, design, old.design)) if base else design
            used = change.totals.used_tallies
            if used and old.design.is_anonymous:
                # Otherwise removing an option would tell whether somebody has chosen it.
                used |= old.design.all_tallies
            new = revised(old.design, merged, used)
            if new == old.design:
                return old
            if not base and revision not in (None, old.revision):
                raise FormChanged(tr("Somebody has changed this form in the meantime."))
            change.form = replace(old, design=new, revision=old.revision + 1)
            if new.is_public > old.design.is_public or allows_more(new, old.design):
                opened = change.form.opened(user, self._common.environment.now())
                change.form = replace(opened, is_paused=old.is_paused and old.is_shared)
            await self._switch_link(change, user)
            if (added := len(FORM.encode(change.form)) - len(FORM.encode(old))) > 0:
                room.check(added)
            change.totals.promote(new)
            return change.form

        return await self.change(access.form.id, apply)

    async def _switch_link(self, change: Change, user: str) -> None:
        """Create or revoke the link of a form, if its design asks for that. Raises BadForm."""
        form, old = change.form, change.form.linked
        if form.design.is_public and not old:
            change.set_link(await self.new_link(user, form), user)
        elif old and not form.design.is_public:
            change.form = form.with_link(None)
            change.audit = partial(FORM_LINK.revoked, self._common, user, old)

    async def new_link(self, user: str, form: Form) -> LinkChange[PublicLink]:
        """Prepare a user's new public link to a form. A password stays. Raises BadForm."""
        if form.audience:
            raise BadForm(tr("This poll cannot have a public link."))
        kept = form.linked.link.password_hash if form.linked else ""
        link = PublicLink(created=0.0, password_hash=kept, is_paused=form.is_paused)
        return await FORM_LINK.create(self._common, user, Linked(form.owner, form.id, link))

    async def change_link(self, access: Access[Edit], limits: Limits) -> None:
        """Change the password or expiry of the public link, and take it over if one of its makers has left.

        Raises BadForm, EditConflict, UpgradePending.
        """
        common, user = self._common, access.user or access.form.owner

        async def apply(change: Change) -> None:
            if (old := change.form.linked) is None:
                raise BadForm(NO_LINK)
            link = await limits.apply(common, user, old.link, BadForm)
            change.set_link(await FORM_LINK.change(common, user, old, link, takes_over=True), user)

        await self.change(access.form.id, apply)

    async def set_closed(self, access: Access[Edit], *, is_closed: bool, outcome: str = "") -> Form:
        """Close or reopen a form. The first `outcome` stays until it is reopened.

        Raises BadForm, NotAllowed.
        """

        async def apply(change: Change) -> Form:
            if change.form.event and not is_closed:
                raise NotAllowed(
                    tr("The date is already chosen. Change the event in the calendar instead.")
                )
            chosen = (change.form.outcome or outcome) if is_closed else ""
            change.form = replace(change.form, is_closed=is_closed, outcome=chosen)
            return change.form

        return await self.change(access.form.id, apply)

    async def delete(self, access: Access[Edit]) -> None:
        """Delete a form with its answers and files forever. Users delete with `FormTrash.add`."""
        form = access.form
        operations: list[SubOperation] = [FORM.delete(), TOTALS.delete(), DELETED.put(form)]
        await self._common.jobs.mutate(self.row(form.id), operations, UPKEEP, form.id)
        await self.erase(form.id)

    async def is_abandoned(self, access: Access[Edit]) -> bool:
        """Return whether this is a poll that was never posted, for example because of a crash."""
        form = access.form
        # Searching a channel is slow. Whoever has voted or closed the poll has seen it there.
        if not form.audience or access.totals.answers or form.is_closed:
            return False
        began = self._common.environment.now()
        if await self._audiences.shows_poll(form.audience, form.id):
            return False
        # Each attempt to post requests a later run, and one may be in progress.
        job = await self._common.jobs.find(UPKEEP, form.id)
        return not (job and any(at > began for at in job.requests))

    async def erase(self, form_id: str) -> None:
        """Delete the remaining cells and files of a form that no longer exists."""
        row = self.row(form_id)
        async for file in row.scan(FILES):
            await self.blobs.delete_now(file.value.blob)
        # Without any waiting time, this also deletes the unfinished uploads.
        await self.blobs.collect(row, grace_s=float("-inf"), expire_s=float("-inf"))
        # `DELETED` goes last, because a repetition after a crash needs the owner from it.
        await row.delete_all_but(DELETED)
        if form := await row.get(DELETED):
            await self.count(form)
            if form.audience:
                await POLL_ROW.open(self._table).delete(POLLS[form.audience, form.id])
            await self._common.purging.request_notifications()
            await row.delete(DELETED)

    async def change(self, form_id: str, apply: Callable[[Change], Awaitable[T]]) -> T:
        """Make a change in one mutation. `apply` is repeated if another frontend was faster."""
        async with self._changing.hold(form_id):
            await self._common.jobs.expect_change(UPKEEP, form_id)
            for _ in range(_MAX_ATTEMPTS):
                with suppress(Conflict):
                    return await self._attempt(form_id, apply)
        raise Unavailable("too many concurrent changes")

    async def _attempt(self, form_id: str, apply: Callable[[Change], Awaitable[T]]) -> T:
        row = self.row(form_id)
        form, stored, flow = await row.read_many((FORM, TOTALS, FLOW))
        if form.value is None or stored.value is None:
            raise NoSuchForm
        totals = stored.value
        old_size_bytes = totals.size_bytes
        totals.changes += 1
        change = Change(row, form.value, totals)
        result = await apply(change)
        if change.form is not form.value:
            self._check_stays_closed(form.value, change)
            written = FORM.put(change.form)
            change.operations.append(written)
            totals.size_bytes += len(written.value) - form.size
        await row.mutate([*stored.replace(totals), *change.operations])
        if change.audit:
            await change.audit()
        with suppress(Unavailable):  # The job that is requested already makes up for it.
            if totals.size_bytes != old_size_bytes:
                await self.count(change.form)
            if totals.untold or change.leaves_garbage:
                await self._common.jobs.schedule_within(UPKEEP, form_id, 1.0)
            if flow.value and flow.value.is_behind(totals):
                await self._common.jobs.schedule_within(SHEET_FLOW, form_id, _FLOW_DELAY_S)
        return result

    def _check_stays_closed(self, old: Form, change: Change) -> None:
        """Refuse to reopen an anonymous form. Comparing its results would identify later answers."""
        now = self._common.environment.now()
        if change.totals.answers and is_sealed(change.form, now) and not old.is_open(now):
            raise BadForm(
                tr("An anonymous form with responses cannot be reopened. Make a copy instead.")
            )

    async def enlist(self, form: Form) -> None:
        """Add a form to its owner's list. This precedes storing it, so that a deletion finds all rows."""
        entry = OWNED[form.position]
        with suppress(Conflict):
            await OWNER_ROWS.open(self._table, form.owner).mutate(
                [entry.if_missing(), entry.put(0)]
            )
        if form.linked:
            await FORM_LINK.enlist(self._table, form.linked)
        if form.audience:
            await POLL_ROW.open(self._table).mark(POLLS[form.audience, form.id])

    @retry_on_conflict
    async def count(self, form: Form) -> None:
        """Update the owner's list of forms and storage usage from the form's row."""
        row = OWNER_ROWS.open(self._table, form.owner)
        # The entry is read first. If a later size is copied meanwhile, the mutation fails.
        entry = await row.read(OWNED[form.position])
        found = await self.as_system(form.id)
        size = found.totals.size_bytes if found and found.form.owner == form.owner else None
        # The link of a form in the trash stays listed, so that administrators can revoke it.
        if size is None and not await self.row(form.id).read(TRASHED):
            await LINK_ROW.open(self._table).delete(LINKS[f"{form.owner} {form.id}"])
        if size != entry.value:
            await row.mutate([*entry.replace(size), USED.add((size or 0) - entry.value_or(0))])

    async def stamp(self, form: Form) -> AccessStamp:
        """Return a stamp that changes when somebody may have lost the right to see a form's totals."""
        account = await find_account(self._table, form.owner)
        groups = () if account else (await read_group_state(self._table, form.owner),)
        is_suspended = account and account.is_suspended(self._common.environment.now())
        stamp = AccessStamp(f"{form.owner} {form.revision} {is_suspended} {form.is_paused}", groups)
        return stamp + await self._audiences.stamp(form.audience) if form.audience else stamp

    def watched_rows(self, form_id: str) -> Sequence[bytes]:
        """Return the store rows to watch for changes of a form's results (`Totals.changes`)."""
        return (FORM_ROWS.row(form_id),)

    def _new_id(self) -> str:
        return self._common.environment.entropy(4).hex()


def digest_of(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:ID_CHARS]
