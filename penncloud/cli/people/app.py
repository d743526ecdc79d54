"""`penncloud app`: manage the applications to which users log in with their accounts."""

from __future__ import annotations

import argparse
import sys
from typing import Any, Final

from msgspec.structs import replace

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, http_section
from penncloud.cli._command import add_command, add_group, add_json_option, format_json, print_list
from penncloud.cli._fields import add_field_options
from penncloud.services.applications.admission import Admission, admission_of, read_settings
from penncloud.services.applications.clients import Clients, base_of
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.rows import Client
from penncloud.services.applications.settings import CLIENT_FIELDS, BadApplication, ClientSettings
from penncloud.services.cloud import Cloud

_OPTIONS: Final = {
    "redirect_uris": "--redirect-uri",
    "post_logout_redirect_uris": "--post-logout-redirect-uri",
    "allows_guests": "--guests",
    "allows_provider_users": "--provider-users",
}


def add_to(commands: Any) -> None:
    actions = add_group(commands, "app", "let users log in to other applications (OpenID Connect)")
    list_ = add_command(actions, "list", "list the applications", _list)
    show = add_command(
        actions, "show", "show who can get into an application, by every route", _show
    )
    add = add_command(
        actions,
        "add",
        "add an application, and print its client ID and secret",
        _add,
        details="If the cloud has groups, choose who can log in with --group or --all-users. Otherwise, all"
        " users can. The secret is not shown again.",
        example="penncloud app add Wiki --redirect-uri https://wiki.example.org/callback",
    )
    set_ = add_command(
        actions,
        "set",
        "change an application",
        _set,
        details='An option replaces all its previous values, and "" removes them.',
    )
    secret = add_command(actions, "new-secret", "replace the secret of an application", _new_secret)
    release = add_command(
        actions,
        "release",
        "let the next owner of a deleted user's name log in to an application",
        _release,
        details="First delete or rename the old account in the application.",
    )
    remove = add_command(actions, "remove", "remove an application, and revoke its logins", _remove)
    for parser in (show, add, set_, secret, release, remove):
        parser.add_argument("name", metavar="NAME", help="the name that users see")
    release.add_argument("username", metavar="USER", help="the username, or an email address")
    add.add_argument(
        "--public",
        action="store_true",
        help="a client without a secret, such as a mobile or browser app; it must use PKCE",
    )
    _add_settings(add, is_new=True)
    _add_settings(set_, is_new=False)
    for parser in (list_, show, add, secret):
        add_json_option(parser)
    for parser in (list_, show, add, set_, secret, release, remove):
        add_cluster_options(parser)


def _add_settings(parser: argparse.ArgumentParser, *, is_new: bool) -> None:
    add_field_options(
        parser,
        CLIENT_FIELDS,
        _OPTIONS,
        without=("name", "allows_all_users", "uses_directory_address"),
        required=("redirect_uris",) if is_new else (),
    )
    users = parser.add_mutually_exclusive_group()
    users.add_argument(
        "--group", action="append", help="allow only the members of this group; may be repeated"
    )
    users.add_argument("--all-users", action="store_true", help="allow all users")
    parser.add_argument(
        "--email-claim",
        choices=("directory", "cloud"),
        help="the address that it gets for users from LDAP (default for a new application: directory)",
    )


def _with_options(settings: ClientSettings, arguments: argparse.Namespace) -> ClientSettings:
    # The argument NAME selects an application, and does not rename it.
    changes = CLIENT_FIELDS.read(arguments) | {"name": settings.name}
    if arguments.group or arguments.all_users:
        changes["allows_all_users"] = arguments.all_users
    if arguments.email_claim:
        changes["uses_directory_address"] = arguments.email_claim == "directory"
    return replace(settings, **changes)


def _groups(arguments: argparse.Namespace) -> list[str]:
    return sorted({each.strip().lower() for each in arguments.group or () if each})


def _clients(cloud: Cloud) -> Clients:
    return cloud.feature(ApplicationsFeature).clients


def _credentials(arguments: argparse.Namespace, client_id: str, secret: str, **more: Any) -> str:
    if arguments.json:
        return format_json(client_id=client_id, client_secret=secret or None, **more)
    return (
        f"client_id: {client_id}\nclient_secret: {secret}" if secret else f"client_id: {client_id}"
    )


async def _admission(arguments: argparse.Namespace, cloud: Cloud, client: Client) -> Admission:
    return admission_of(client, await read_settings(cloud, [client], http_section(arguments)))


def _routes_text(client: Client, admission: Admission) -> str:
    texts = [each.text for each in admission.routes] or ["Nobody"]
    return "\n  ".join([f"Who can get into {client.name}:", *texts])


def _warn(admission: Admission) -> None:
    for each in admission.warnings:
        print(f"Warning: {each.text}. To fix it, {each.advice}.", file=sys.stderr)


def _admission_json(admission: Admission) -> dict[str, object]:
    return {
        "is_open_to_anybody": admission.is_open_to_anybody,
        "routes": [{"kind": each.kind, "text": str(each.text)} for each in admission.routes],
        "warnings": [each.text for each in admission.warnings],
    }


def _client_json(client: Client, groups: list[str], admission: Admission) -> dict[str, object]:
    return {
        "client_id": client.id,
        **CLIENT_FIELDS.read(client.settings),
        "groups": groups,
        "is_public": client.is_public,
        "admission": _admission_json(admission),
    }


def _show(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        client = await _clients(cloud).get(arguments.name)
        admission = await _admission(arguments, cloud, client)
        if arguments.json:
            groups = await _clients(cloud).group_names(client)
            print(format_json(**_client_json(client, groups, admission)))
            return
        print(f"client_id: {client.id}")
        print(f"type: {'public' if client.is_public else 'confidential'}")
        print(f"redirect URIs: {' '.join(client.settings.redirect_uris)}")
        print(f"email claim: {'directory' if client.settings.uses_directory_address else 'cloud'}")
        print(_routes_text(client, admission))
        _warn(admission)

    return with_cloud(arguments, run)


def _list(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        rows, listed = [], []
        clients = await _clients(cloud).all()
        cloud_settings = await read_settings(cloud, clients, http_section(arguments))
        for client in clients:
            admission = admission_of(client, cloud_settings)
            if not arguments.json:
                _warn(admission)
            settings, groups = client.settings, await _clients(cloud).group_names(client)
            users = "all" if settings.allows_all_users else ", ".join(groups)
            guests = "all" if settings.allows_guests else "-"
            rows.append((client.name, client.id, users or "-", guests, client.url or "-"))
            listed.append(_client_json(client, groups, admission))
        header = ("NAME", "CLIENT ID", "USERS", "GUESTS", "ADDRESS")
        print_list(arguments, header, rows, applications=listed)

    return with_cloud(arguments, run)


def _add(arguments: argparse.Namespace) -> int:
    async def add(cloud: Cloud, by: str) -> str:
        defaults = await _clients(cloud).defaults()
        defaults = replace(defaults, name=arguments.name)
        settings = _with_options(defaults, arguments)
        if not (settings.allows_all_users or settings.allows_guests or arguments.group):
            raise BadApplication("choose who can log in, with --group or --all-users")
        groups = [await cloud.groups.get(each) for each in _groups(arguments)]
        # A failure after the change would lose the secret.
        planned = Client("", "", settings, tuple(each.identity for each in groups))
        admission = await _admission(arguments, cloud, planned)
        client, secret = await _clients(cloud).add(
            by,
            settings,
            _groups(arguments),
            is_public=arguments.public,
            http=http_section(arguments),
        )
        if not arguments.json:
            # Scripts read the credentials from the standard output.
            print(_routes_text(client, admission), file=sys.stderr)
        _warn(admission)
        return _credentials(arguments, client.id, secret, admission=_admission_json(admission))

    return change_cloud(arguments, add)


def _set(arguments: argparse.Namespace) -> int:
    async def change(cloud: Cloud, by: str) -> str:
        clients = _clients(cloud)
        client = await clients.get(arguments.name)
        groups = await clients.group_names(client)
        base = base_of(client.settings, groups)
        if arguments.group or arguments.all_users:
            groups = _groups(arguments)
        settings = _with_options(client.settings, arguments)
        await clients.change(by, client.id, settings, groups, base, http=http_section(arguments))
        changed = await clients.get(client.id)
        admission = await _admission(arguments, cloud, changed)
        _warn(admission)
        return _routes_text(changed, admission)

    return change_cloud(arguments, change)


def _new_secret(arguments: argparse.Namespace) -> int:
    async def renew(cloud: Cloud, by: str) -> str:
        client = await _clients(cloud).get(arguments.name)
        secret = await _clients(cloud).replace_secret(by, client.id)
        return _credentials(arguments, client.id, secret)

    return change_cloud(arguments, renew)


def _release(arguments: argparse.Namespace) -> int:
    async def release(cloud: Cloud, by: str) -> None:
        client = await _clients(cloud).get(arguments.name)
        await _clients(cloud).release_name(by, client, arguments.username.strip().lower())

    return change_cloud(arguments, release)


def _remove(arguments: argparse.Namespace) -> int:
    async def remove(cloud: Cloud, by: str) -> None:
        client = await _clients(cloud).get(arguments.name)
        await _clients(cloud).remove(by, client.id)

    return change_cloud(arguments, remove)
