"""`penncloud user`: manage accounts."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec.structs import asdict

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, add_url_option, cloud_url, get_user_name
from penncloud.cli._command import (
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_time,
    read_input,
)
from penncloud.cli._fields import add_field_options
from penncloud.cli._preview import add_dry_run_option
from penncloud.cli.people._joining import add_import_command
from penncloud.cli.people._leaving import add_user_commands, show_preview, warn_of_applications
from penncloud.cli.people._renaming import add_rename_command
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.sizes import GB, parse_quota, quota_text
from penncloud.platform.text.typed_text import read_password
from penncloud.services.base.consequences import Action
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import Account, get_account
from penncloud.services.identity.profiles import PROFILE_FIELDS, ProfileChange
from penncloud.services.joining.imports import users_as_csv
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES, make_photo
from penncloud.services.previews.renderer import Renderer


def add_to(commands: Any) -> None:
    actions = add_group(commands, "user", "manage accounts")
    from_stdin = "The password is read from the terminal or from stdin."
    add = add_command(actions, "add", "create an account", _add, details=from_stdin)
    add.add_argument("--full-name", metavar="TEXT", default="", help='such as "Ada Lovelace"')
    profile = _add_profile_command(actions)
    passwd = add_command(
        actions,
        "passwd",
        "change a password, and revoke the user's other access",
        _passwd,
        details=from_stdin,
    )
    passwd.add_argument(
        "--revoke", action="store_true", help="has no effect: access is always revoked"
    )
    revoke = add_command(
        actions,
        "revoke",
        "revoke all access to an account except its password and second factor",
        _revoke,
        details="This covers sessions, open connections, app passwords, tokens, webhooks, devices, the"
        " link to an identity provider, forwarding, other mail accounts, reset links and the recovery"
        " email.",
    )
    add_json_option(revoke)
    list_ = add_command(
        actions,
        "list",
        "list accounts",
        _list,
        details="Prints name, creation time and state, separated by tabs.",
    )
    add_json_option(list_)
    list_.add_argument("--csv", action="store_true", help="print CSV for a spreadsheet")
    disable = _add_disable_command(actions)
    admin = add_command(actions, "admin", "make a user an administrator", _admin)
    admin.add_argument("--undo", action="store_true", help="remove the administrator role")
    quota = add_command(
        actions,
        "quota",
        "show or change how much a user can store",
        _quota,
        details="Without --set, shows the quota and the used space.",
    )
    quota.add_argument(
        "--set",
        metavar="GB",
        help='a number of GB, or a size such as "500 MB"; "none": no limit, "default": the cloud\'s'
        " default quota, see `penncloud settings`",
    )
    add_json_option(quota)
    app_password = add_command(
        actions,
        "app-password",
        "create an app password",
        _app_password,
        details="It is printed once.",
    )
    app_password.add_argument(
        "--label", default="Created by the administrator", help="name of the app password"
    )
    reset = add_command(
        actions,
        "reset",
        "create a password reset link for a user",
        _reset,
        details="It is valid for a day. This also revokes other access, now and when the link is"
        " used.",
    )
    reset_two_factor = add_command(
        actions,
        "reset-two-factor",
        "turn off two-factor authentication for a user who lost their phone",
        _reset_two_factor,
    )
    unlock = add_command(
        actions,
        "unlock",
        "end a lockout after too many wrong passwords or verification codes",
        _unlock,
        details="The password stays the same, and nothing is revoked.",
    )
    invite = add_command(
        actions,
        "invite",
        "create an invitation link that lets one person create an account",
        _invite,
        details='It is valid for two weeks, and requires the sign-up mode "invitation".',
    )
    invite.add_argument(
        "--note", default="", help="a note for administrators, such as the person's name"
    )
    for parser in (reset, invite):
        add_url_option(parser)
    with_name = (
        add,
        profile,
        passwd,
        revoke,
        disable,
        admin,
        quota,
        app_password,
        reset,
        reset_two_factor,
        unlock,
    )
    for parser in with_name:
        parser.add_argument("name", metavar="NAME", help="username or email address of the account")
        parser.set_defaults(run=partial(_run_with_name, parser.get_default("run")))
    for parser in (*with_name, list_, invite):
        add_cluster_options(parser)
    add_rename_command(actions)
    add_import_command(actions)
    add_user_commands(actions)


def _run_with_name(run: Callable[[argparse.Namespace], int], arguments: argparse.Namespace) -> int:
    arguments.name = get_user_name(arguments, arguments.name)
    return run(arguments)


def _add(arguments: argparse.Namespace) -> int:
    password = read_password(arguments.name)

    async def create(cloud: Cloud, by: str) -> None:
        await cloud.user_admin.create_user(by, arguments.name, password, arguments.full_name)

    return change_cloud(arguments, create)


def _passwd(arguments: argparse.Namespace) -> int:
    password = read_password(arguments.name)

    async def change(cloud: Cloud, by: str) -> None:
        admin, name = cloud.user_admin, cloud.renamed.key(arguments.name)
        revoked = await admin.set_password(by, name, password)
        print(*cloud.revocations.sentences(revoked, arguments.name), sep="\n")
        await warn_of_applications(cloud, name)

    return change_cloud(arguments, change)


def _revoke(arguments: argparse.Namespace) -> int:
    async def change(cloud: Cloud, by: str) -> None:
        name = cloud.renamed.key(arguments.name)
        revoked = await cloud.user_admin.revoke(by, name)
        if arguments.json:
            print(format_json(**asdict(revoked)))
        else:
            print(*cloud.revocations.sentences(revoked, arguments.name), sep="\n")
        await warn_of_applications(cloud, name)

    return change_cloud(arguments, change)


def _list(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        if arguments.json:
            users = await cloud.user_admin.users([name async for name in cloud.accounts.names()])
            users = [each for each in users if not each.account.is_leaving]
            print(format_json(users=[await cloud.mail.disabled_users.public(x) for x in users]))
        elif arguments.csv:
            async for piece in users_as_csv(cloud):
                sys.stdout.buffer.write(piece)
        else:
            async for account in cloud.accounts.all():
                if not account.is_leaving:
                    print(format_account(account, cloud.renamed.username(account.name)))

    return with_cloud(arguments, show)


def format_account(account: Account, username: str = "") -> str:
    created = format_time(account.created)
    return f"{username or account.name}\t{created}\t{'disabled' if account.disabled else 'enabled'}"


def _add_disable_command(actions: Any) -> argparse.ArgumentParser:
    parser = add_command(
        actions,
        "disable",
        "disable an account and log the user out",
        _disable,
        details="Mail to the user is kept in the mailbox, unless you choose otherwise. Repeat the command"
        " to change the choice.",
        example="penncloud user disable ada --forward-to grace",
    )
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--undo", action="store_true", help="enable the account again")
    choice.add_argument(
        "--mail", choices=("keep", "refuse"), help="keep new mail in the mailbox, or refuse it"
    )
    choice.add_argument(
        "--forward-to", metavar="TARGET", help="forward new mail to a user, group or email address"
    )
    add_dry_run_option(parser)
    return parser


def _disable(arguments: argparse.Namespace) -> int:
    if arguments.undo and arguments.dry_run:
        raise ConfigurationError("--dry-run cannot be combined with --undo")
    mail, target = arguments.mail, ""
    if arguments.forward_to is not None:
        mail, target = "forward", get_user_name(arguments, arguments.forward_to)

    async def change(cloud: Cloud, by: str) -> None:
        name = cloud.renamed.key(arguments.name)
        action = Action("disable", name, mail=mail, forward_to=cloud.renamed.key(target))
        if arguments.undo:
            account = await cloud.user_admin.set_enabled(by, name, True)
        elif await show_preview(cloud, action, arguments):
            account = await cloud.mail.disabled_users.disable(by, action)
        else:
            return
        if account.is_admin and not await cloud.accounts.administrators():
            print(
                "No administrator can log in now. To enable the account again:"
                f" penncloud user disable --undo {cloud.renamed.username(account.name)}",
                file=sys.stderr,
            )

    return change_cloud(arguments, change)


def _admin(arguments: argparse.Namespace) -> int:
    name, is_admin = arguments.name, not arguments.undo
    return change_cloud(
        arguments,
        lambda cloud, by: cloud.user_admin.set_administrator(by, cloud.renamed.key(name), is_admin),
    )


def _quota(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        name = cloud.renamed.key(arguments.name)
        if arguments.set is not None:
            await cloud.user_admin.set_quota(actor(), name, parse_quota(arguments.set))
        user = (await cloud.user_admin.user(name)).public
        if arguments.json:
            print(format_json(quota_bytes=user.quota_bytes, storage=user.storage))
        else:
            used_gb = user.storage.used_bytes / GB
            print(f"{used_gb:.3f} GB used, quota: {quota_text(user.quota_bytes)}")

    return with_cloud(arguments, run)


def _app_password(arguments: argparse.Namespace) -> int:
    name, label = arguments.name, arguments.label
    return change_cloud(
        arguments,
        lambda cloud, by: cloud.user_admin.create_app_password(by, cloud.renamed.key(name), label),
    )


def _reset(arguments: argparse.Namespace) -> int:
    url = cloud_url(arguments)
    return change_cloud(
        arguments,
        lambda cloud, by: cloud.user_admin.create_reset_link(
            by, cloud.renamed.key(arguments.name), url, requester=SYSTEM
        ),
    )


def _reset_two_factor(arguments: argparse.Namespace) -> int:
    return change_cloud(
        arguments,
        lambda cloud, by: cloud.user_admin.turn_off_two_factor(
            by, cloud.renamed.key(arguments.name)
        ),
    )


def _unlock(arguments: argparse.Namespace) -> int:
    return change_cloud(
        arguments,
        lambda cloud, by: cloud.user_admin.end_lockout(by, cloud.renamed.key(arguments.name)),
    )


def _invite(arguments: argparse.Namespace) -> int:
    url = cloud_url(arguments)
    return change_cloud(
        arguments, lambda cloud, by: cloud.user_admin.invite(by, arguments.note, url, SYSTEM)
    )


def _add_profile_command(actions: Any) -> argparse.ArgumentParser:
    parser = add_command(
        actions,
        "profile",
        "show or change the profile of a user, such as the full name and the photo",
        _profile,
        details="Prints the profile. An empty string removes a value.",
    )
    add_field_options(parser, PROFILE_FIELDS)
    photo = parser.add_mutually_exclusive_group()
    photo.add_argument("--photo", metavar="FILE", help="an image, which is cropped to its center")
    photo.add_argument("--no-photo", action="store_true", help="remove the photo")
    add_json_option(parser)
    return parser


def _profile(arguments: argparse.Namespace) -> int:
    picture = None if arguments.photo is None else read_input(arguments.photo, MAX_PICTURE_BYTES)

    async def run(cloud: Cloud) -> None:
        name = (await get_account(cloud.table, cloud.renamed.key(arguments.name))).name
        change = ProfileChange(**PROFILE_FIELDS.read(arguments))
        if arguments.no_photo:
            change.photo = None
        elif picture is not None:
            change.photo = await make_photo(Renderer(cloud.environment.reactor), name, picture)
        if not change.is_empty:
            await cloud.user_admin.change_profile(actor(), name, change)
        person = await cloud.people.get(name)
        texts = PROFILE_FIELDS.read(person)
        if arguments.json:
            print(format_json(name=person.username, **texts, has_photo=bool(person.photo)))
        else:
            print(f"full name: {texts.pop('full_name') or 'none'}")
            print(f"time zone: {texts.pop('time_zone') or 'that of the browser'}")
            print(f"photo: {'yes' if person.photo else 'none'}")
            for field, text in texts.items():
                if text:
                    print(f"{field.replace('_', ' ')}: {text}")

    return with_cloud(arguments, run)
