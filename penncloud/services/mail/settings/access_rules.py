"""Keeps forwarding, aliases and the keys for mail revoked after a restore."""

from __future__ import annotations

from typing import Final

from penncloud.services.base.access_rules import AccessRule, Difference, keep_present, replaced_key
from penncloud.services.identity.access_rules import carry_alias
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.rows import ALIAS_ROW
from penncloud.services.mail.addresses.disabled_users import FORWARD_ROW
from penncloud.services.mail.authentication.dkim_keys import DKIM_ROWS
from penncloud.services.mail.authentication.srs import SRS_ROW
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.settings.mail_settings import MailSettings


async def _forwarding(cell: Difference[MailSettings]) -> MailSettings | None:
    ended = cell.saved.forwarding_targets - (cell.present or MailSettings()).forwarding_targets
    if not ended:
        return cell.saved
    text = f"The mail of {cell.owner} is not forwarded to {', '.join(sorted(ended))}."
    return cell.choose(cell.saved.without_targets(ended), "forwarding", cell.owner, text)


async def _forward_of_disabled(cell: Difference[str]) -> str | None:
    account = await find_account(cell.comparison.saved, cell.key)
    if account is None or account.mail != "forward":  # The target is left from an earlier choice.
        return None
    text = f"The mail of the disabled user {cell.key} is not forwarded to {cell.saved}."
    return cell.choose(None, "forwarding", cell.key, text, cell.key, cell.saved)


ACCESS_RULES: Final = (
    AccessRule(FORWARD_ROW, "USER", _forward_of_disabled),
    AccessRule(MAILBOX_ROWS, "settings", _forwarding),
    AccessRule(ALIAS_ROW, "LOCAL\0DOMAIN", carry_alias),
    replaced_key(DKIM_ROWS, "keys", "DKIM key"),
    AccessRule(DKIM_ROWS, "revoked", keep_present, sees_new=True),
    replaced_key(SRS_ROW, "key", "key for the return addresses of forwarded mail"),
)
