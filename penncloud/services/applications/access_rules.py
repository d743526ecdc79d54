"""Keeps applications removed or restricted after a restore. Every restore revokes their tokens."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.applications.rows import PROVIDER_ROW, Client
from penncloud.services.base.access_rules import AccessRule, Difference, intersection, replaced_key

_NO_SECRET: Final = "!"  # no hash equals it


async def _client(cell: Difference[Client]) -> Client | None:
    client, present, comparison = cell.saved, cell.present, cell.comparison
    name = client.settings.name
    if present is None or present.is_removed:
        text = f"The application {name} stays removed."
        return cell.choose(replace(client, is_removed=True), "application", client.id, text)
    if client.secret_hash != present.secret_hash:
        text = f"The secret of {name} has changed, so neither works. Create a new one."
        secret_hash = _NO_SECRET
        if comparison.choices.trusts_new_secrets:
            text, secret_hash = f"{name} keeps its present secret.", present.secret_hash
        if comparison.keeps_closed("application", client.id, text):
            client = replace(client, secret_hash=secret_hash)
    limited = _limited(client, present)
    text = f"{name} stays closed to the users and redirect URIs that were removed."
    if limited != client and comparison.keeps_closed("application", client.id, text):
        return limited
    return client


def _limited(saved: Client, present: Client) -> Client:
    old, new = saved.settings, present.settings
    if new.allows_all_users:
        groups = saved.groups
    elif old.allows_all_users:
        groups = present.groups
    else:
        groups = intersection(saved.groups, present.groups)
    settings = replace(
        old,
        allows_all_users=old.allows_all_users and new.allows_all_users,
        allows_guests=old.allows_guests and new.allows_guests,
        redirect_uris=intersection(old.redirect_uris, new.redirect_uris),
    )
    # An application needs a redirect URI.
    is_removed = saved.is_removed or (bool(old.redirect_uris) and not settings.redirect_uris)
    return replace(saved, settings=settings, groups=groups, is_removed=is_removed)


ACCESS_RULES: Final = (
    AccessRule(PROVIDER_ROW, "client/ID", _client),
    replaced_key(PROVIDER_ROW, "keys", "key for logins to applications"),
)
