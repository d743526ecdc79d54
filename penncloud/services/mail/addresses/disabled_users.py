"""The mail of disabled users, which is refused, kept or forwarded as an administrator has chosen.

The choice is in the account, so the mutation that enables the user ends it. The target of a forward is in a
row of its own, where the deletion of that target finds it. It counts only while the account says "forward".

The choice applies to the mail that would otherwise be refused: that to the user's address, and to aliases and
groups that reach nobody else. So no other mail of a group is forwarded, and no post of a mailing list.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from attrs import evolve
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.consequences import Action
from penncloud.services.base.records import TEXT, RowKind
from penncloud.services.common import Common
from penncloud.services.formats.addresses import BadAddress
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.administration import User, UserDetails
from penncloud.services.identity.groups import find_owner
from penncloud.services.mail.addresses.aliases import outside_address
from penncloud.services.mail.addresses.destinations import Destination, LocalRecipient

FORWARD_ROW: Final = RowKind("mail-forwards", "Where the mail of disabled users is forwarded.")
_TARGETS: Final = FORWARD_ROW.columns("USER", TEXT, "a user, a group or an outside address")
# Disabled users who forward to one another.
_MAX_HOPS: Final = 5


class BadForward(PennCloudError):
    """The mail of a disabled user cannot be forwarded to this target. The message says why."""


class DisabledUsers:
    """Disables users with a choice for their mail. Every method raises Unavailable."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self._row = FORWARD_ROW.open(common.table)

    async def disable(self, actor: str, action: Action) -> Account:
        """Disable a user, or change the choice for a disabled one.

        Raises the errors of `check` and of `UserAdministration.set_enabled`.
        """
        admin = self._common.user_admin
        await admin.check_disabling(actor, action.name)
        await self.check(action)
        if action.mail == "forward":
            await self._row.put(_TARGETS[action.name], action.forward_to)
        account = await admin.set_enabled(actor, action.name, False, action.mail)
        if action.mail:
            target = f"{action.name} to {action.forward_to}" if action.forward_to else action.name
            await self._common.audit.record(actor, f"{action.mail} mail of disabled user", target)
        return account

    async def check(self, action: Action) -> None:
        """Raise BadForward unless the action's choice for the mail is possible."""
        target = action.forward_to
        if (action.mail == "forward") != bool(target):
            raise BadForward(tr("To forward the mail, choose forwarding and name its recipient."))
        if "@" in target:
            try:
                outside_address(target)
            except BadAddress as error:
                raise BadForward(
                    tr("“{name}” is not an email address: {error}", name=target, error=error)
                ) from error
        elif target:
            owner = await find_owner(self._common.table, target)
            if owner is None:
                raise BadForward(
                    tr("There is no user or group {owner}.", owner=account_name(target))
                )
            if target == action.name or (isinstance(owner, Account) and owner.disabled):
                raise BadForward(
                    tr(
                        "Mail cannot be forwarded to the disabled user {name}.",
                        name=account_name(target),
                    )
                )

    async def target(self, user: str) -> str:
        """Return where the mail of a user goes whose choice is "forward", or "" if that is deleted."""
        return await self._row.get(_TARGETS[user], "")

    async def public(self, details: UserDetails) -> User:
        """Return a user for the API and `--json`, with the target of their mail."""
        user = details.public
        if user.mail != "forward":
            return user
        target = await self.target(details.account.name)
        return replace(user, forward_to=self._common.renamed.username(target) or None)

    async def targets(self) -> dict[str, str]:
        """Return the targets by user, also of some users who are enabled again."""
        return {each.key: each.value async for each in self._row.scan(_TARGETS)}

    @retry_on_conflict
    async def replace_target(self, name: str, successor: str) -> None:
        """Redirect the forwards to a deleted owner to `successor`, or end them. End the owner's own."""
        async for each in self._row.scan(_TARGETS):
            if each.key == name:
                await self._row.mutate(each.replace(None))
            elif each.value == name:
                await self._row.mutate(each.replace(successor or None))


async def redirect(
    found: Destination,
    target_of: Callable[[str], Awaitable[str]],
    resolve: Callable[[Iterable[str]], Awaitable[Destination]],
    path: tuple[str, ...] = (),
) -> Destination:
    """Apply the choices of the disabled users behind a destination that reaches nobody.

    Mail whose forward leads nowhere, or in a cycle, is kept. `path` has the users who have forwarded it.
    """
    parts: list[Destination] = []
    for user in found.recipients:
        if user.mail == "refuse" or user.user in path:
            continue
        forwarded = Destination()
        if user.mail == "forward" and len(path) < _MAX_HOPS:
            target = await target_of(user.user)
            forwarded = await resolve([target] if target else [])
            if not forwarded.is_active:
                forwarded = await redirect(forwarded, target_of, resolve, (*path, user.user))
        if forwarded.is_active:
            recipients = [evolve(each, is_forwarded=True) for each in forwarded.enabled]
            parts.append(evolve(forwarded, recipients=recipients))
        else:
            parts.append(Destination([evolve(user, is_disabled=False, is_kept=True)]))
    if not parts:
        return found
    by_name: dict[str, LocalRecipient] = {x.user: x for part in parts for x in part.recipients}
    return Destination(
        recipients=list(by_name.values()),
        outside=list(dict.fromkeys(x for part in parts for x in part.outside)),
        closed_groups=[x for part in (found, *parts) for x in part.closed_groups],
        groups=[x for part in (found, *parts) for x in part.groups],
        lists=[x for part in parts for x in part.lists],
    )
