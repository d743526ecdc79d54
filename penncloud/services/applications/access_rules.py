"""Keeps applications removed or restricted after a restore. Every restore revokes their tokens."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.applications.rows import (
    CLIENT_ROWS,
    CLIENTS,
    FORMER_CLIENTS,
    KNOWN_USERS,
    LOGIN_ROWS,
    PROVIDER_ROW,
    Client,
    FormerClient,
    KnownUser,
    Login,
)
from penncloud.services.applications.usernames import as_former
from penncloud.services.base.access_rules import (
    AccessRule,
    Comparison,
    Difference,
    keep_present,
    replaced_key,
)
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.strictness import stricter
from penncloud.services.identity.access_rules import was_deleted
from penncloud.services.identity.accounts import find_person_account

_NO_SECRET: Final = "!"  # no hash equals it
_NOBODY: Final = KnownUser(subject="")


async def _client(cell: Difference[Client | None]) -> Client | None:
    client, present, comparison = cell.saved, cell.present, cell.comparison
    if client is None:
        if present is not None:
            await _later_client(cell, present)
        return None
    name = client.settings.name
    if present is None or present.is_removed:
        text = f"The application {name} stays removed."
        return cell.choose(replace(client, is_removed=True), "application", client.id, text)
    if client.settings.backchannel_logout_uri != present.settings.backchannel_logout_uri:
        text = (
            f"The back-channel logout URI of {name} has changed, and returns as in the backup. The"
            " application may miss logouts, so check the URI, and end its sessions there."
        )
        comparison.report(Consequence("change", "application", client.id, text))
    if client.settings.uses_directory_address != present.settings.uses_directory_address:
        text = (
            f"The email claim of {name} has changed, and returns as in the backup. Check `--email-claim`,"
            " because the application may recognize people by their addresses."
        )
        comparison.report(Consequence("change", "application", client.id, text))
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
    """Return the saved application without the people and redirect URIs that the present one lacks."""
    # An application for all users has no groups, and admits each group of the other version.
    if saved.settings.allows_all_users:
        saved = replace(saved, groups=present.groups)
    if present.settings.allows_all_users:
        present = replace(present, groups=saved.groups)
    limited = stricter(saved, present)
    # An application needs a redirect URI.
    if saved.settings.redirect_uris and not limited.settings.redirect_uris:
        return replace(limited, is_removed=True)
    return limited


async def _later_client(cell: Difference[Client | None], client: Client) -> None:
    """Treat an application that the backup lacks as removed, so that its usernames stay reserved."""
    comparison = cell.comparison
    if await CLIENT_ROWS.open(comparison.present, client.id).has_any(KNOWN_USERS):
        cell.new_cells.append(FORMER_CLIENTS[client.id].put(as_former(client, comparison.now)))
    if not client.is_removed:
        text = (
            f"The application {client.name} was added after the backup, and is removed. It is not told"
            " of logouts, so end its sessions there. If you add it again, its usernames stay reserved."
        )
        comparison.report(Consequence("loss", "application", client.id, text))


async def _former_client(cell: Difference[FormerClient | None]) -> FormerClient | None:
    if await _saved_client(cell.comparison, cell.key):
        return cell.saved
    return await keep_present(cell)


async def _known_user(cell: Difference[KnownUser | None]) -> KnownUser | None:
    """Keep a name reserved that was used after the backup. The application still has its account."""
    saved, present, comparison = cell.saved, cell.present, cell.comparison
    if present is None or (saved is not None and saved.subject == present.subject):
        return saved
    client = await _saved_client(comparison, cell.owner)
    if client is None:
        return saved or KnownUser(present.subject)
    user = present.name
    if saved is not None:
        name = saved.name or user or "one of its names or addresses"
        text = (
            f"{client.name} has known somebody else as {name} since the backup. Nobody gets that"
            " account before `penncloud app release`."
        )
        return cell.choose(_NOBODY, "application", client.id, text)
    if not user or await _is_same_person(comparison, user):
        return present
    text = (
        f"{client.name} keeps its account for {user}. If you add {user} again, that user can log in there"
        " only after `penncloud app release`."
    )
    comparison.report(Consequence("change", "application", client.id, text))
    return KnownUser(present.subject)


async def _login(cell: Difference[Login | None]) -> Login | None:
    """Keep a later login without its tokens, so that the application is told when it ends."""
    if cell.saved is not None or cell.present is None:
        return cell.saved
    client = await _saved_client(cell.comparison, cell.key.partition("/")[0])
    if client is None or not client.settings.backchannel_logout_uri:
        return None
    return cell.present.without_tokens()


async def _last_use(cell: Difference[float | None]) -> float | None:
    """Keep a later use, of which an administrator is warned when the user's access ends."""
    comparison = cell.comparison
    if await _saved_client(comparison, cell.key) and await _is_same_person(comparison, cell.owner):
        return await keep_present(cell)
    return cell.saved


async def _saved_client(comparison: Comparison, client_id: str) -> Client | None:
    return await PROVIDER_ROW.open(comparison.saved).get(CLIENTS[client_id])


async def _is_same_person(comparison: Comparison, name: str) -> bool:
    """Return whether a name belongs to the same user or guest in the backup and in the cloud."""
    is_saved = await find_person_account(comparison.saved, name) is not None
    return is_saved and not await was_deleted(comparison, name)


ACCESS_RULES: Final = (
    AccessRule(PROVIDER_ROW, "client/ID", _client, sees_new=True),
    AccessRule(PROVIDER_ROW, "former/ID", _former_client, sees_new=True),
    AccessRule(CLIENT_ROWS, "user/NAME", _known_user, sees_new=True),
    AccessRule(LOGIN_ROWS, "login/CLIENT/ID", _login, sees_new=True),
    AccessRule(LOGIN_ROWS, "last/CLIENT", _last_use, sees_new=True),
    replaced_key(PROVIDER_ROW, "keys", "key for logins to applications"),
)
