"""`penncloud token`: manage tokens for the JSON API."""

from __future__ import annotations

import argparse
import re
from typing import Any

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import (
    actor,
    add_command,
    add_group,
    add_json_option,
    format_time,
    print_list,
)
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import FEATURE_SCOPES, Cloud
from penncloud.services.identity.logins.api_tokens import DEFAULT_DAYS


def add_to(commands: Any) -> None:
    actions = add_group(commands, "token", "manage tokens for the JSON API")
    create = add_command(
        actions,
        "create",
        "create an API token that lets a script act as a user",
        _create,
        details="It is printed once.",
        example="penncloud token create admin --scope admin --label provisioning --days 90",
    )
    list_ = add_command(actions, "list", "list the tokens of a user", _list)
    revoke = add_command(
        actions, "revoke", "revoke a token and the tokens created with it", _revoke
    )
    for parser in (create, list_, revoke):
        parser.add_argument("name", metavar="USER", help="username or email address of the account")
        add_cluster_options(parser)
    create.add_argument(
        "--scope",
        action="append",
        required=True,
        help=f"what it can use: account, {', '.join(FEATURE_SCOPES)}, groups, forwarding, tokens"
        " or admin; may be repeated, or list several, as in files,mail",
    )
    create.add_argument("--label", default="Created by the administrator", help="name of the token")
    create.add_argument(
        "--days",
        type=_days,
        default=DEFAULT_DAYS,
        metavar="N",
        help=f'days until it expires, or "never" (default: {DEFAULT_DAYS})',
    )
    add_json_option(list_)
    revoke.add_argument("id", metavar="ID", help="ID from `penncloud token list`")


def _days(text: str) -> int | None:
    try:
        return None if text.strip().lower() == "never" else int(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError('give a number of days, or "never"') from error


def _create(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.name)
    scopes = re.findall(r"[^\s,;]+", " ".join(arguments.scope).lower())

    async def run(cloud: Cloud) -> None:
        label, days = arguments.label, arguments.days
        token, _ = await cloud.api_tokens.create(
            cloud.renamed.key(name), label, scopes, days, actor=actor(), requester=SYSTEM
        )
        print(token)

    return with_cloud(arguments, run)


def _list(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.name)

    async def show(cloud: Cloud) -> None:
        tokens = await cloud.api_tokens.all(cloud.renamed.key(name))
        rows = [
            (x.id, ",".join(x.scopes), format_time(x.expires), format_time(x.last_used), x.label)
            for x in tokens
        ]
        header = ("ID", "SCOPES", "EXPIRES", "LAST USED", "LABEL")
        print_list(arguments, header, rows, tokens=tokens)

    return with_cloud(arguments, show)


def _revoke(arguments: argparse.Namespace) -> int:
    name, id_ = get_user_name(arguments, arguments.name), arguments.id.strip().lower()
    return change_cloud(
        arguments, lambda cloud, by: cloud.api_tokens.revoke(cloud.renamed.key(name), id_, actor=by)
    )
