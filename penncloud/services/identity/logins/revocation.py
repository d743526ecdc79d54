"""Revokes an account's credentials, and what a former administrator has issued, such as invitations.

Every way to recover an account is a revocation: a new password, whoever sets it, a reset link, and
`user revoke`. Only users who change their own password can keep some of their credentials.

One mutation deletes the credentials in the account's row, and writes the cell `revoking`. While that cell
exists, no app password, token, webhook or forwarding works, and none can be added (see `requesters`). Then
each login method and each feature deletes its own credentials, and the cell is deleted. After an
interruption, a job finishes the work. Shares and public links are only paused, see `given_access`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.i18n import Listed, account_name, tr, trc, trn
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.declarations import Feature
from penncloud.services.base.jobs.queue import MARGIN_S, JobKind, Jobs
from penncloud.services.base.revocable import (
    PENDING_WORK,
    PENDING_WORK_KEY,
    Revocable,
    pending_work,
    revocable_key,
)
from penncloud.services.formats.times import day_message, utc_time
from penncloud.services.identity.accounts import Account, Accounts, Revocation, get_account
from penncloud.services.identity.credentials import (
    KEPT_BY_REVOCATION,
    PAUSES_ALL,
    REVOKING,
    SESSIONS,
)
from penncloud.services.identity.given_access import EVERY_SHARE, PAUSED_PAGE, PAUSED_SHARES
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.ways import LoginMethod
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Conflict, Table, Unavailable

FINISH_REVOCATION: Final = JobKind(
    "revocation",
    "Completes an interrupted revocation, and passes on the duties of a disabled user.",
    delay_s=2 * MARGIN_S,
    is_per_owner=True,
)
END_ADMINISTRATION: Final = JobKind(
    "former-administrator",
    "Deletes the invitations of an administrator who was demoted or disabled.",
    delay_s=2 * MARGIN_S,
)
# The ways to log in have their own labels.
_ENDED: Final[Mapping[str, str]] = {
    "sessions": trc("ended", "sessions"),
    "recovery_addresses": trc("ended", "recovery addresses"),
    "invitations": trc("ended", "invitations"),
    "machine_invitations": trc("ended", "machine invitations"),
    "webhooks": trc("ended", "webhooks"),
    "scheduled_messages": trc("ended", "scheduled messages"),
    "other_mail_accounts": trc("ended", "other mail accounts"),
    "forwarding_addresses": trc("ended", "forwarding addresses"),
    "mail_delegates": trc("ended", "mail delegates"),
    "application_logins": trc("ended", "logins to applications"),
    "push_devices": trc("ended", "push devices"),
    "moves": trc("ended", "moves from old systems"),
}
# These end at any logout, so they need no notification.
_OF_SESSIONS: Final = frozenset({"sessions", "push_devices", "application_logins"})
_SECRETS: Final = frozenset({"app_passwords", "tokens"})
_SHARES_PAGE: Final = "/file/shared"


class Revoked(msgspec.Struct, frozen=True):
    """The result of revoking an account's access.

    `ended` counts the revoked items by kind, such as `app_passwords`. `paused_shares` is the number of
    shares and public links that were paused.

    The password and the second factor stay. An account that was linked to a provider has to be linked
    again, or unlinked, before `access_ends`.
    """

    ended: dict[str, int]
    has_password: bool
    two_factor: bool
    access_ends: datetime | None


@frozen
class Revocations:
    """Revokes accounts' credentials, alone or together with a password change.

    Methods raise Unavailable, and the errors of the `Accounts` method with the same name.
    """

    _table: Table
    _accounts: Accounts
    _jobs: Jobs
    _audit: AuditLog
    _credential_issuer: CredentialIssuer
    _authenticator: Authenticator
    _features: Sequence[Feature]

    async def revoke(
        self,
        actor: str,
        name: str,
        password: str | None = None,
        *,
        pauses_all: bool = False,
        may_be_common: bool = False,
    ) -> Revoked:
        """Revoke all of a user's credentials, except the password and the second factor.

        An administrator does this, and can set a new `password` at the same time.
        For `pauses_all`, see `Revocation`.
        """
        old, ended = await self._prepare(name)
        revocation = Revocation(is_by_administrator=True, pauses_all=pauses_all)
        if password is None:
            new = await self._accounts.revoke(name, revocation)
        else:
            new = await self._accounts.set_password(
                name, password, may_be_common=may_be_common, revocation=revocation
            )
        return await self._complete(actor, old, new, ended)

    async def revocable(self, account: Account) -> list[Revocable]:
        """Return what a user can choose to keep at a change of the password."""
        found: list[Revocable] = []
        for way in self._ending_ways():
            found += await way.revocable(account.name)
        for feature in self._features:
            found += await feature.revocable(account.name)
        if address := account.recovery_address:
            label = tr("Recovery email {address}", address=address)
            found.append(Revocable("recovery_addresses", address, label))
        work = [each.label for each in found if each.kind == PENDING_WORK]
        if account.is_admin:
            work.append(tr("Invitations, reset links and migrations for other people"))
        found = [each for each in found if each.kind != PENDING_WORK]
        return [*found, pending_work(Listed.of(work, "; "))] if work else found

    async def change_password(
        self, account: Account, password: str, kept: Collection[str] = ()
    ) -> Account:
        """Change a user's own password, and revoke all of `revocable` but those whose keys are `kept`."""
        name = account.name
        keys = frozenset(
            each.key
            for each in await self.revocable(account)
            if each.key in kept or (each.kind == PAUSED_SHARES and EVERY_SHARE in kept)
        )
        old, ended = await self._prepare(name, keys)
        new = await self._accounts.change_password(
            account, password, client=name, revocation=Revocation(keys)
        )
        await self._record_own_password(new)
        # The password has changed, so the request cannot be repeated. The job does the rest.
        with suppress(Unavailable):
            await self._complete(name, old, new, ended)
        return new

    async def reset_password(self, name: str, token: str, password: str, *, client: str) -> Account:
        """Set a password through a reset link, and revoke all other credentials.

        An unused account keeps what administrators have prepared, such as its link to a provider.
        """
        await self._accounts.check_reset_token(name, token)
        old, ended = await self._prepare(name)
        is_welcome = await self.is_unused(old)
        prepared = await self.revocable(old) if is_welcome else []
        kept = frozenset(each.key for each in prepared if each.kind not in _SECRETS)
        new = await self._accounts.reset_password(name, token, password, client=client, kept=kept)
        await self._record_own_password(new, "with a link")
        # The link is used up, so the request cannot be repeated. The job does the rest.
        with suppress(Unavailable):
            await (self.finish(name) if is_welcome else self._complete(name, old, new, ended))
        return new

    async def _record_own_password(self, account: Account, details: str = "") -> None:
        if account.is_admin:
            await self._audit.record(account.name, "change password", account.name, details)

    async def is_unused(self, account: Account) -> bool:
        """Return whether an invited user has neither chosen a password nor logged in."""
        return account.awaits_first_password and not await self._accounts.last_login(account.name)

    async def follow_directory(self, actor: str, account: Account, stamp: str) -> None:
        """Revoke all credentials of a user whose LDAP password has changed, and store the new `stamp`."""
        old, ended = await self._prepare(account.name)
        new = await self._accounts.link_to_ldap(
            account, account.ldap_id, stamp, end_sessions=True, revocation=Revocation()
        )
        await self._complete(actor, old, new, ended)

    async def finish(self, name: str) -> None:
        """Run the `FINISH_REVOCATION` job: end an account's remaining credentials.

        The sweep also runs it for disabled accounts without a job.
        """
        await self._tell_user(name, await self._end_the_rest(name))
        account = await self._accounts.get(name)
        if account is not None and account.disabled:
            for feature in self._features:
                await feature.account_disabled(name)
        await self._credential_issuer.announce_postponed(name)

    async def end_administration(self, name: str) -> None:
        """Let each feature revoke what a former administrator issued (the `END_ADMINISTRATION` job)."""
        account = await self._accounts.get(name)
        if account is None or account.disabled or not account.is_admin:
            for feature in self._features:
                await feature.end_administration(name)

    async def follow_lost_role(self, name: str) -> None:
        """Delete a former administrator's invitations.

        A job retries this, and catches invitations that were still being created.
        """
        await self._jobs.expect_change(END_ADMINISTRATION, name)
        with suppress(Unavailable):
            await self.end_administration(name)

    async def follow_disabling(self, account: Account) -> None:
        """Tell the features that an account has been disabled. The job retries."""
        await self._jobs.expect_change(FINISH_REVOCATION, account.name)
        if account.is_admin:
            await self.follow_lost_role(account.name)
        for feature in self._features:
            with suppress(Unavailable):
                await feature.account_disabled(account.name)

    def sentences(self, revoked: Revoked, name: str) -> list[str]:
        """Describe a revocation for an administrator: what was revoked, and what remains to be done."""
        found: list[str] = [tr("Ended: {things}.", things=self._summary(revoked.ended))]
        if paused := revoked.ended.get(PAUSED_SHARES):
            found.append(_paused_text(paused))
        if not revoked.has_password:
            found.append(
                tr(
                    "{name} has no password, and needs a link to choose one.",
                    name=account_name(name),
                )
            )
        if revoked.two_factor:
            found.append(
                tr("Two-factor methods are kept. Turn them off if an intruder has added one.")
            )
        if revoked.access_ends:
            found.append(
                tr(
                    "Access ends on {day}, unless the account is linked to the provider again, or you"
                    " run “penncloud oidc unlink {name}”.",
                    day=day_message(revoked.access_ends),
                    name=account_name(name),
                )
            )
        return found

    def _summary(self, ended: Mapping[str, int]) -> str:
        labels = {**_ENDED, **{way.name: way.label for way in self._ending_ways()}}
        counts = [
            Listed.of((labels.get(kind, kind.replace("_", " ")), f"({count})"), " ")
            for kind, count in ended.items()
            if kind != PAUSED_SHARES
        ]
        return Listed.of(counts, ", ") if counts else trc("ended", "nothing")

    def _ending_ways(self) -> list[LoginMethod]:
        return [each for each in self._authenticator.ways if not each.survives_revocation]

    async def _prepare(self, name: str, kept: Collection[str] = ()) -> tuple[Account, Counter[str]]:
        """Schedule `FINISH_REVOCATION`. Return the account and how many credentials will end, by kind."""
        account = await get_account(self._table, name)
        await self._jobs.expect_change(FINISH_REVOCATION, name)
        counts = Counter(sessions=len(await USER_ROWS.open(self._table, name).keys(SESSIONS)))
        for way in self._ending_ways():
            counts[way.name] = len(await _ending(way, name, kept))
        return account, counts

    async def _complete(
        self, actor: str, old: Account, new: Account, ended: Counter[str]
    ) -> Revoked:
        # A link's subject is recorded, because an administrator needs it to restore the link.
        subject = old.link.subject if old.link else ""
        target = f"{new.name}, linked to {subject}" if subject and not new.is_linked else new.name
        entry = await self._audit.start(actor, "revoke access", target)
        ended["recovery_addresses"] = int(old.recovery_address != new.recovery_address)
        ended += await self._end_the_rest(new.name)
        ends = utc_time(new.access_ends) if new.access_ends else None
        revoked = Revoked(dict(ended), new.has_password, new.two_factor, ends)
        await self._audit.finish(entry, f"ended {self._summary(ended)}")
        await self._tell_user(new.name, ended)
        if new.recovery_address != old.recovery_address:
            await self._credential_issuer.tell_listeners(old)
        return revoked

    async def _tell_user(self, name: str, ended: Counter[str]) -> None:
        if paused := ended[PAUSED_SHARES]:
            text = tr(
                "An intruder may have made them. Open this to resume those that you recognize."
            )
            await self._credential_issuer.announce(
                name, _paused_text(paused), PAUSED_PAGE, text, tells_outside=False
            )
        if set(+ended) - _OF_SESSIONS - {PAUSED_SHARES}:
            title = tr("Ended: {things}.", things=self._summary(+ended))
            text = tr(
                "Your password was changed, or your access was reset. Open this to review your shares and"
                " public links."
            )
            await self._credential_issuer.announce(
                name, title, _SHARES_PAGE, text, tells_outside=False
            )
        for way in self._ending_ways():
            if ended[way.name] and way.revocation_notice:
                heading, advice = way.revocation_notice
                await self._credential_issuer.announce(
                    name, heading, way.page, advice, tells_outside=False
                )

    async def _name_removed_settings(
        self, name: str, feature: Feature, kept: Collection[str]
    ) -> None:
        for each in await feature.revocable(name):
            if each.page and each.key not in kept:
                title = tr("Removed: {setting}", setting=each.label)
                text = tr("Access to your account was reset. If this was yours, set it up again.")
                await self._credential_issuer.announce(
                    name, title, each.page, text, tells_outside=False
                )

    async def _end_the_rest(self, name: str) -> Counter[str]:
        row, ended = USER_ROWS.open(self._table, name), Counter[str]()
        mark, choice = await row.read_many((REVOKING, KEPT_BY_REVOCATION))
        if not mark:
            return ended
        kept = frozenset(choice.value_or([]) if choice.version == mark.version else [])
        # Also those in the account's row: some can have been added just before the first mutation.
        for way in self._ending_ways():
            for id_ in await _ending(way, name, kept):
                await way.end(name, id_)
        account = await self._accounts.get(name)
        for feature in self._features:
            await self._name_removed_settings(name, feature, kept)
            ended.update(await feature.revoke(name, kept))
            if account is not None and account.is_admin and PENDING_WORK_KEY not in kept:
                ended.update(await feature.end_administration(name))
        # Conflict: another revocation has begun, and deletes the cell itself.
        with suppress(Conflict):
            await row.mutate(
                [*mark.replace(None), KEPT_BY_REVOCATION.delete(), PAUSES_ALL.delete()]
            )
        return ended


def _paused_text(count: int) -> str:
    return trn("{count} share or link was paused.", "{count} shares and links were paused.", count)


async def _ending(way: LoginMethod, user: str, kept: Collection[str]) -> list[str]:
    """Return the ids of a user's credentials of one kind that are not `kept`."""
    return [each for each in await way.held(user) if revocable_key(way.name, each) not in kept]
