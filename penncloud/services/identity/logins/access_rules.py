"""Keeps accounts disabled, and their credentials revoked, after a restore."""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Difference, keep_present
from penncloud.services.base.consequences import Consequence, MailChoice
from penncloud.services.base.strictness import intersection, stricter
from penncloud.services.identity.access_rules import was_deleted
from penncloud.services.identity.accounts import Account, Revocation, find_account
from penncloud.services.identity.credentials import (
    ResetLink,
    StoredAppPassword,
    StoredClients,
    StoredSession,
    StoredToken,
)
from penncloud.services.identity.logins.app_logins import APP_LOGIN_ROW
from penncloud.services.identity.logins.two_factor import SecondFactors
from penncloud.services.identity.rows import USER_ROWS, Guest

_NO_PASSWORD: Final = "!"


async def _account(cell: Difference[Account]) -> Account | None:
    account, present, name = cell.saved, cell.present, cell.owner
    keeps_closed = cell.comparison.keeps_closed
    if present is None or await was_deleted(cell.comparison, name):
        text = (
            f"The deleted account {name} returns with its data, but disabled. Check its password,"
            " groups and shares before you enable it."
        )
        if account.mail == "refuse":
            text += f" Its mail bounces unless you run `penncloud user disable {name} --mail keep`."
        closed = replace(account, disabled=True, is_disabled_by_ldap=False)
        return cell.choose(closed, "account", name, text)
    if account.leaving is not None:  # The deletion has been canceled.
        account = replace(account, disabled=account.leaving.was_disabled, leaving=None)
    if (
        present.disabled
        and (not account.disabled or account.is_disabled_by_ldap)
        and keeps_closed("account", name, f"{name} stays disabled.")
    ):
        by_ldap = present.is_disabled_by_ldap
        account = replace(account, disabled=True, is_disabled_by_ldap=by_ldap)
    if account.disabled:
        account = replace(account, mail=_mail_choice(cell, present))
    if (
        account.administrator
        and not present.administrator
        and keeps_closed("administrator", name, f"{name} does not become an administrator again.")
    ):
        account = replace(account, administrator=False)
    if account.recovery_address not in ("", present.recovery_address):
        text = f"The former recovery email of {name}, {account.recovery_address}, stays removed."
        if keeps_closed("recovery-email", name, text):
            account = replace(account, recovery_address="")
    subject = present.link.subject if present.link else ""
    is_unlinked = account.link is not None and account.link.subject not in ("", subject)
    if is_unlinked and keeps_closed(
        "provider", name, f"{name} stays unlinked from the identity provider."
    ):
        account = Revocation(keeps_recovery_address=True).applied_to(account)
    return _with_safe_password(cell, _with_two_factor(cell, account, present), present)


def _mail_choice(cell: Difference[Account], present: Account) -> MailChoice:
    """Return what happens to the mail of a user who is disabled after the restore. A forward needs both."""
    saved, name = cell.saved, cell.owner
    if saved.mail == present.mail:
        return saved.mail
    kept = f"The mail of {name} is kept in the mailbox, and no longer forwarded."
    if present.mail == "forward":  # An intruder may have chosen the target.
        cell.comparison.report(Consequence("change", "forwarding", name, kept))
    elif saved.mail == "forward" and not cell.comparison.keeps_closed("forwarding", name, kept):
        return "forward"
    return "keep"


def _with_two_factor(cell: Difference[Account], account: Account, present: Account) -> Account:
    name, comparison = cell.owner, cell.comparison
    if account.two_factor == present.two_factor:
        return account
    if present.two_factor:
        text = f"{name} still needs a second factor."
    elif comparison.choices.trusts_new_secrets:
        text = _changed_factors(name)
    else:
        return account
    if not comparison.keeps_closed("second-factor", name, text):
        return account
    return replace(account, two_factor=present.two_factor)


def _with_safe_password(cell: Difference[Account], account: Account, present: Account) -> Account:
    """Disable a password that has changed. The old one may be phished, and the new one an intruder's."""
    name, comparison = cell.owner, cell.comparison
    is_in_directory = bool(account.ldap_id) and account.ldap_id == present.ldap_id
    if is_in_directory or account.password_hash == present.password_hash:
        return account
    if comparison.choices.trusts_new_secrets:
        text, kept = f"{name} keeps the present password.", present.password_hash
    else:
        text = (
            f"The password of {name} has changed, so neither the old nor the new one works. Set"
            f" another with `penncloud user passwd {name}`, or send a reset link."
        )
        kept = _NO_PASSWORD if account.has_password else account.password_hash
    if not comparison.keeps_closed("password", name, text):
        return account
    # The directory cannot enable an account that it no longer manages.
    return replace(account, password_hash=kept, default_password=False, is_disabled_by_ldap=False)


def _changed_factors(name: str) -> str:
    return f"{name} keeps the present second factors."


async def _second_factors(cell: Difference[SecondFactors]) -> SecondFactors | None:
    name, comparison = cell.owner, cell.comparison
    if await find_account(comparison.saved, name) is None or await was_deleted(comparison, name):
        return cell.saved
    saved, present = cell.saved or SecondFactors(), cell.present or SecondFactors()
    keys = {each.public_key for each in saved.passkeys}
    # With the present counters, so that no code or signature works twice.
    passkeys = tuple(each for each in present.passkeys if each.public_key in keys)
    kept = replace(present, passkeys=passkeys)
    # If the password alone was enough, a new app only narrows access. A passkey needs no password.
    if saved.app_secret or saved.passkeys:
        kept = replace(
            kept,
            app_secret=saved.app_secret if saved.app_secret == present.app_secret else "",
            recovery_codes=intersection(saved.recovery_codes, present.recovery_codes),
        )
    is_whole = (saved.app_secret, saved.recovery_codes) == (kept.app_secret, kept.recovery_codes)
    if kept == present and is_whole and len(passkeys) == len(keys):
        return cell.present
    if comparison.choices.trusts_new_secrets:
        return cell.choose(cell.present, "second-factor", name, _changed_factors(name))
    text = f"The second factors that {name} has removed or used up stay invalid; new passkeys are lost."
    if not (kept.app_secret or kept.passkeys):
        text += f" None is left: run `penncloud user reset-two-factor {name}`."
    return cell.choose(kept, "second-factor", name, text)


async def _guest(cell: Difference[Guest]) -> Guest | None:
    saved, present = cell.saved, cell.present
    if present is None or present.is_leaving:
        present = replace(saved, expires=cell.comparison.now)
    text = f"The access of the guest {saved.address} stays ended or shortened."
    return cell.choose(stricter(saved, present), "guest", saved.address, text)


async def _session(cell: Difference[StoredSession]) -> StoredSession | None:
    if cell.present is not None:
        return stricter(cell.saved, cell.present)
    if cell.saved.expires <= cell.comparison.now:
        return None
    text = f"A session of {cell.owner} ({cell.saved.device or 'unknown device'}) stays ended."
    return cell.choose(None, "session", cell.owner, text)


async def _app_password(cell: Difference[StoredAppPassword]) -> StoredAppPassword | None:
    text = f"The app password “{cell.saved.label}” of {cell.owner} stays revoked."
    return cell.choose(cell.present and cell.saved, "app-password", cell.owner, text)


async def _token(cell: Difference[StoredToken]) -> StoredToken | None:
    saved, present = cell.saved, cell.present
    kept = stricter(saved, present) if present and present.hash == saved.hash else None
    text = f"The API token “{saved.label}” of {cell.owner} stays revoked or limited."
    return cell.choose(kept, "token", cell.owner, text)


async def _reset_link(cell: Difference[ResetLink]) -> ResetLink | None:
    if cell.present is not None and cell.present.token_hash == cell.saved.token_hash:
        return cell.saved
    text = f"The link with which {cell.owner} could choose a password stays invalid."
    return cell.choose(None, "reset-link", cell.owner, text)


async def _unused_codes(cell: Difference[dict[str, float]]) -> dict[str, float] | None:
    """Drop the codes of logins in progress that were used or ended."""
    return intersection(cell.saved, cell.present or {}) or None


async def _trusted_devices(cell: Difference[dict[str, float]]) -> dict[str, float] | None:
    text = f"Devices of {cell.owner} that are no longer trusted need the second factor."
    return cell.choose(await _unused_codes(cell), "session", cell.owner, text)


async def _known_clients(cell: Difference[StoredClients]) -> StoredClients:
    return stricter(cell.saved, cell.present or StoredClients(was_reset=True))


async def _revocation(cell: Difference[Any]) -> Any:
    """Keep the state of a revocation, so that an unfinished one completes after the restore."""
    is_saved = await find_account(cell.comparison.saved, cell.owner) is not None
    if not is_saved or cell.present is None or await was_deleted(cell.comparison, cell.owner):
        return cell.saved
    return await keep_present(cell)


async def _unless_gone(cell: Difference[str]) -> str | None:
    return cell.present and cell.saved


LOGIN_RULES: Final = (
    AccessRule(USER_ROWS, "account", _account),
    AccessRule(USER_ROWS, "two-factor", _second_factors, sees_new=True),
    AccessRule(USER_ROWS, "guest", _guest),
    AccessRule(USER_ROWS, "session/HASH", _session),
    AccessRule(USER_ROWS, "app/HASH", _app_password),
    AccessRule(USER_ROWS, "token/ID", _token),
    AccessRule(USER_ROWS, "reset", _reset_link),
    AccessRule(USER_ROWS, "guest-codes", _unused_codes),
    AccessRule(USER_ROWS, "pending-logins", _unused_codes),
    AccessRule(USER_ROWS, "trusted-devices", _trusted_devices),
    AccessRule(USER_ROWS, "known-clients", _known_clients),
    AccessRule(USER_ROWS, "revoked", _revocation, sees_new=True),
    AccessRule(USER_ROWS, "revoking", _revocation, sees_new=True),
    AccessRule(USER_ROWS, "revoking-all", _revocation, sees_new=True),
    AccessRule(USER_ROWS, "revoking-keeps", _revocation, sees_new=True),
    AccessRule(APP_LOGIN_ROW, "DAY/ID", _unless_gone),
)
