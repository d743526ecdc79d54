"""`penncloud ldap`: take people and groups from LDAP or Active Directory."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Awaitable, Callable
from typing import Any, Final

from msgspec.structs import replace

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import (
    DONE,
    FAILED,
    UNAVAILABLE,
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_table,
    format_time,
    print_list,
    read_input,
)
from penncloud.cli._preview import awaited_preview, failed_preview, print_preview
from penncloud.cli.data._import_origin import read_password
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import account_name
from penncloud.platform.stored import known_fields
from penncloud.services.base.consequences import Consequence, Preview
from penncloud.services.base.findings import worst_level
from penncloud.services.cloud import Cloud
from penncloud.services.formats.times import utc_time
from penncloud.services.ldap.administration import LdapAdministration
from penncloud.services.ldap.feature import LdapFeature
from penncloud.services.ldap.rows import Consent, Status
from penncloud.services.ldap.settings import MAX_SETTINGS_BYTES, LdapUnavailable, Settings, Setup
from penncloud.services.ldap.steps import Plan

_PREVIEW_WAIT_S: Final = 30.0  # A sync can affect many people.
_TEXTS: Final = {
    "bind_dn": (
        "DN",
        "the account that the cloud uses to read the directory; prompts for its password",
    ),
    "base_dn": ("DN", "where to search for people and groups (default: the whole directory)"),
    "group_base_dn": ("DN", "where to search for groups (default: the base DN)"),
    "user_filter": ("FILTER", "who gets an account (default: all people)"),
    "group_filter": ("FILTER", "which groups are synced (default: all that are not built in)"),
    "name_attribute": ("NAME", "the attribute with the username (default: uid or sAMAccountName)"),
}


def add_to(commands: Any) -> None:
    actions = add_group(commands, "ldap", "sync people and groups from LDAP or Active Directory")
    set_ = _add_set(actions)
    sync = add_command(actions, "sync", "sync with the directory now, and print the changes", _sync)
    for parser in (set_, sync):
        parser.add_argument("--dry-run", action="store_true", help="only print what would change")
        parser.add_argument(
            "--link-existing",
            action="store_true",
            help="link local accounts and groups to the directory entries with the same name",
        )
        parser.add_argument(
            "--accept-losses",
            action="store_true",
            help="confirm the large changes that this command prints",
        )
    sync.add_argument(
        "--previewed",
        metavar="CODE",
        help="confirm large changes only if they are still those for which --dry-run has printed CODE",
    )
    status = add_command(actions, "status", "print the settings and the last result", _status)
    for parser in (set_, sync, status):
        add_json_option(parser)
    link = add_command(
        actions,
        "link",
        "choose the account for a person in the directory",
        _link,
        details="The account is created if it does not exist. Otherwise its password and sessions are"
        " revoked.",
        example="penncloud ldap link ada alovelace",
    )
    unlink = add_command(
        actions,
        "unlink",
        "make an account or a group local",
        _unlink,
        details="The user is logged out, and needs a new password.",
    )
    for parser in (link, unlink):
        parser.add_argument("name", metavar="NAME", help="the user or group in the cloud")
    link.add_argument("entry", metavar="ENTRY", help="its name in the directory")
    link.add_argument("--group", action="store_true", help="link a group")
    disconnect = add_command(
        actions,
        "disconnect",
        "stop using the directory",
        _disconnect,
        details="Its people keep their accounts and data, but need new passwords.",
    )
    disconnect.add_argument("--yes", action="store_true", help="confirm")
    for parser in (set_, sync, status, link, unlink, disconnect):
        add_cluster_options(parser)


def _add_set(actions: Any) -> argparse.ArgumentParser:
    parser = add_command(
        actions,
        "set",
        "connect a directory, or change its settings",
        _set,
        details="Omitted settings keep their values, and an empty string restores the default. Without"
        " a terminal, the password is read from stdin.",
        example="penncloud ldap set ldaps://dc.example.org --bind-dn cloud@example.org --dry-run",
    )
    parser.add_argument(
        "servers", nargs="*", metavar="URL", help="ldaps://HOST, or ldap://HOST for StartTLS"
    )
    for name, (metavar, text) in _TEXTS.items():
        parser.add_argument(f"--{name.replace('_', '-')}", metavar=metavar, help=text)
    parser.add_argument(
        "--ca-file", metavar="FILE", help="CA certificate for the directory servers, as PEM"
    )
    parser.add_argument(
        "--groups", action=argparse.BooleanOptionalAction, help="also sync groups (initially on)"
    )
    parser.add_argument(
        "--new-password", action="store_true", help="prompt for a new password and store it"
    )
    return parser


def _run(
    arguments: argparse.Namespace, command: Callable[[LdapAdministration], Awaitable[int | None]]
) -> int:
    async def run(cloud: Cloud) -> int | None:
        try:
            return await command(cloud.feature(LdapFeature).admin)
        except LdapUnavailable as error:
            # The usual explanation would blame the cloud's own servers.
            print(f"penncloud: {error}", file=sys.stderr)
            return UNAVAILABLE

    return with_cloud(arguments, run)


def _set(arguments: argparse.Namespace) -> int:
    given = {name: getattr(arguments, name) for name in _TEXTS}
    given["servers"] = " ".join(arguments.servers) or None
    given["has_groups"] = arguments.groups
    path = arguments.ca_file
    given["authority"] = path and read_input(path, MAX_SETTINGS_BYTES).decode(errors="replace")
    changes = {name: value for name, value in given.items() if value is not None}
    password = ""
    if arguments.servers or arguments.bind_dn or path is not None or arguments.new_password:
        password = read_password("Password of the cloud's account in the directory: ")

    async def set_(admin: LdapAdministration) -> int:
        old = (await admin.state()).setup
        settings = replace(old.settings if old else Settings(), **changes)
        setup = admin.prepare(settings, password, old)
        consent = Consent(arguments.link_existing, arguments.accept_losses)
        plan = await admin.preview(setup, consent)
        return await _follow(arguments, admin, setup, consent, plan)

    return _run(arguments, set_)


def _sync(arguments: argparse.Namespace) -> int:
    async def sync(admin: LdapAdministration) -> int:
        setup, code = await admin.setup(), (arguments.previewed or "").strip().lower()
        consent = Consent(arguments.link_existing, arguments.accept_losses or bool(code), code)
        plan = await admin.preview(setup, consent)
        status = await _follow(arguments, admin, setup, consent, plan)
        if code and plan.losses:
            print(
                "The changes differ from that preview, so they were not confirmed.", file=sys.stderr
            )
        return status

    return _run(arguments, sync)


async def _follow(
    arguments: argparse.Namespace,
    admin: LdapAdministration,
    setup: Setup,
    consent: Consent,
    plan: Plan,
) -> int:
    found: list[Consequence] = []
    try:
        preview = await awaited_preview(
            admin.consequences(plan, found.append),
            admin.clock,
            is_dry_run=arguments.dry_run,
            wait_s=_PREVIEW_WAIT_S,
        )
    except Exception as error:  # noqa: BLE001 - it reads data that the sync does not need
        preview = failed_preview(found, error)
    _print_plan(arguments, plan, preview)
    if plan.losses:
        advice = f"run `penncloud ldap sync --previewed {plan.code}`"
        if arguments.dry_run and setup != (await admin.state()).setup:
            advice = "add --accept-losses"
        print(f"Large changes wait. To confirm them, {advice}.", file=sys.stderr)
    if arguments.dry_run:
        print("Nothing was changed.", file=sys.stderr)
        return DONE
    # The sync reads the directory again, and must not remove more than was printed.
    await admin.start(actor(), setup, replace(consent, previewed=consent.previewed or plan.code))
    code = _report(await admin.run_now())
    return FAILED if plan.losses else code


def _print_plan(arguments: argparse.Namespace, plan: Plan, preview: Preview) -> None:
    rows: list[tuple[str, str, str]] = [
        (each.action, account_name(each.name), str(each.detail)) for each in plan.steps
    ]
    rows += [("left-out", each.name, str(each.text)) for each in plan.problems]
    rows += [("held-back", "", str(each)) for each in plan.losses]
    if plan.losses:
        rows += [
            ("waiting", account_name(x.name), f"{x.action} {x.detail}".strip()) for x in plan.large
        ]
    changes = [dict(zip(("action", "name", "detail"), each, strict=True)) for each in rows]
    code = plan.code if plan.large else None
    print_list(
        arguments, ("ACTION", "NAME", "DETAIL"), rows, changes=changes, preview=preview, code=code
    )
    # It goes to stderr in a dry run too, because scripts read the table.
    print_preview(preview, is_dry_run=False)
    if plan.has_namesakes:
        print("If those that exist here are the same, add --link-existing.", file=sys.stderr)


def _report(status: Status) -> int:
    for each in status.findings:
        print(f"{each.text}; {each.advice}", file=sys.stderr)
    return FAILED if worst_level(status.findings) == "bad" else DONE


def _status(arguments: argparse.Namespace) -> int:
    async def show(admin: LdapAdministration) -> int:
        values = known_fields((await admin.setup()).settings)
        status = (await admin.state()).status or Status()
        last_read = utc_time(status.read_at) if status.read_at else None
        values |= {"people": status.people, "groups": status.groups, "left_out": status.problems}
        if arguments.json:
            print(format_json(**values, last_read=last_read))
        else:
            values["authority"] = "own" if values["authority"] else "those of the system"
            print(format_table(("last_read", format_time(last_read)), list(values.items())))
        return _report(status)

    return _run(arguments, show)


def _link(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.name)

    async def link(admin: LdapAdministration) -> int:
        change = admin.link_group if arguments.group else admin.link_user
        await change(actor(), name, arguments.entry)
        return _report(await admin.run_now())

    return _run(arguments, link)


def _unlink(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.name)

    async def unlink(cloud: Cloud) -> None:
        await cloud.feature(LdapFeature).admin.unlink(actor(), cloud.renamed.key(name))

    return with_cloud(arguments, unlink)


def _disconnect(arguments: argparse.Namespace) -> int:
    if not arguments.yes:
        raise ConfigurationError("all people of the directory will need new passwords; add --yes")

    async def disconnect(admin: LdapAdministration) -> None:
        await admin.disconnect(actor())
        await admin.run_now()

    return _run(arguments, disconnect)
