"""The access that a restore closes if the old cloud is gone, and its revocations are unknown. No I/O.

The assumed cells stand for the running cloud in the features' access rules. So the same rules close the
access, and `--reopen` has the same names. Memberships and the local targets of aliases stay, because mail to
them would bounce. They give nothing to a disabled account.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Reopenable
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.strictness import EARLIEST
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.grants import Grant
from penncloud.services.identity.logins.two_factor import SecondFactors
from penncloud.services.identity.rows import Deletion, Group, Guest

_NO_SECRET: Final = "!"
# Returns the assumed value of a cell, or None for no cell. It gets the saved value and the time.
_Assumption = Callable[[Any, float], Any]

NOTHING_KNOWN: Final = Consequence(
    "unknown",
    "access",
    "",
    "Nothing here tells what was revoked after the backup, so all access counts as revoked, and queued mail"
    " is on hold. Accounts still receive mail. The audit log ends at the backup. Before you enable accounts,"
    " check the members of groups and private channels, and the aliases: they are as in the backup.",
)
HOW_TO_REOPEN: Final = Consequence(
    "change",
    "reopen",
    "",
    "To list what is closed, run `penncloud restore TARGET --access-only`, with your --key-file. To reopen"
    " it, add `--reopen all:NAME` for one person, `--reopen KIND` for one kind, or `--reopen all`.",
)


def _gone(*_: object) -> None:
    return None


def _account(saved: Account, _: float) -> Account:
    if saved.is_leaving:
        return saved
    is_refusing = saved.disabled and saved.mail == "refuse"
    return replace(
        saved,
        disabled=True,
        is_disabled_by_ldap=False,
        mail="refuse" if is_refusing else "keep",
        administrator=False,
        recovery_address="",
        password_hash=_NO_SECRET if saved.has_local_password else saved.password_hash,
    )


def _second_factors(saved: SecondFactors, _: float) -> SecondFactors:
    """Only a passkey works without the password."""
    return replace(saved, passkeys=())


def _guest(saved: Guest, now: float) -> Guest:
    return replace(saved, expires=EARLIEST.merge(saved.expires, now))


def _grant(saved: Grant, _: float) -> Grant | None:
    """The document of a channel follows the channel's members."""
    return saved if saved.audience else None


def _group(saved: Group, _: float) -> Group:
    return replace(saved, outside=())


def _alias(saved: tuple[str, ...], _: float) -> tuple[str, ...]:
    return tuple(target for target in saved if "@" not in target)


def _deletion(saved: Deletion, _: float) -> Deletion:
    return replace(saved, is_paused=True) if saved.can_cancel else saved


def _application(saved: Any, _: float) -> Any:
    return replace(saved, secret_hash=_NO_SECRET) if saved.secret_hash else saved


def _sign_up(saved: Any, _: float) -> Any:
    return replace(saved, sign_up="invitation") if saved.sign_up == "open" else saved


# By feature and column. Other cells are assumed to be unchanged.
ASSUMPTIONS: Final[dict[str, dict[str, _Assumption]]] = {
    "identity": {
        "account": _account,
        "two-factor": _second_factors,
        "guest": _guest,
        "session/HASH": _gone,
        "app/HASH": _gone,
        "token/ID": _gone,
        "reset": _gone,
        "guest-codes": _gone,
        "pending-logins": _gone,
        "trusted-devices": _gone,
        "known-clients": _gone,
        "DAY/ID": _gone,  # logins of apps that are in progress
        "HASH": _gone,  # invitations
        "NAME": _group,
        "to/FEATURE/ITEM/GRANTEE": _grant,
        "settings": _sign_up,
    },
    "applications": {"client/ID": _application},
    "booking": {"pages": _gone},
    "calendars": {"collection/NAME": _gone, "trashed-collection/ID": _gone},
    "chat": {"webhook/ID": _gone},
    "files": {"grant/ITEM/GRANTEE": _grant, "link/TOKEN": _gone},
    "forms": {"form": _gone, "trashed": _gone},
    "leaving": {"owner/NAME": _deletion},
    "lists": {"subscriber/ADDRESS": _gone},
    "mail": {
        "USER": _gone,  # the forwarding of a disabled user
        "settings": _gone,
        "LOCAL\0DOMAIN": _alias,
        "item/ID": _gone,
        "due/MS/ID": _gone,
    },
    "push": {"devices": _gone},
}


def assumption_for(feature: str, rule: AccessRule) -> _Assumption | None:
    return ASSUMPTIONS.get(feature, {}).get(rule.pattern)


def reworded(consequence: Consequence) -> Consequence:
    """Correct the sentences of rules that speak of a changed secret, of which nothing is known."""
    texts = {
        "password": "The password of {name} does not work.",
        "application": "The secret of the application {name} does not work.",
    }
    kind, name = consequence.kind, consequence.subject
    if kind not in texts:
        return consequence
    return Reopenable.of(kind, name, texts[kind].format(name=name))


def is_reopenable(consequence: Consequence) -> bool:
    return isinstance(consequence, Reopenable)


def summary(consequences: Sequence[Consequence]) -> Iterator[Consequence]:
    """Replace the list of closed access, which has everything in the backup, by a count of each kind."""
    counts = Counter(each.kind for each in consequences if is_reopenable(each))
    yield from (x for x in consequences if not (is_reopenable(x) or x.kind == "reopened"))
    if counts:
        kinds = ", ".join(f"{kind} ({count:,})" for kind, count in sorted(counts.items()))
        yield Consequence("loss", "closed", "", f"Closed until you reopen it: {kinds}.")
        yield HOW_TO_REOPEN
