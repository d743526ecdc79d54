"""`penncloud oidc`: manage the links between accounts and an OpenID Connect provider."""

from __future__ import annotations

import argparse
from typing import Any

from penncloud.cli._cloud import change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name, http_section
from penncloud.cli._command import (
    actor,
    add_command,
    add_group,
    add_json_option,
    format_time,
    print_list,
)
from penncloud.platform.config import Http
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import account_name
from penncloud.services.cloud import Cloud
from penncloud.services.identity.oidc.provider import plain_issuer


def add_to(commands: Any) -> None:
    actions = add_group(commands, "oidc", "manage logins through an external identity provider")
    list_ = add_command(actions, "list", "list the accounts that are linked to a provider", _list)
    add_json_option(list_)
    link = add_command(
        actions,
        "link",
        "link an account to a person at the provider, and log the user out",
        _link,
        details="The provider is oidc_issuer in [http].",
        example="penncloud oidc link ada 110169484474386276334",
    )
    unlink = add_command(
        actions,
        "unlink",
        "remove the link of an account, and log the user out",
        _unlink,
        details="The account must have a password.",
    )
    for parser in (link, unlink):
        parser.add_argument("name", metavar="USER", help="username or email address of the account")
    link.add_argument("subject", metavar="SUBJECT", help="the person's `sub` claim")
    for parser in (list_, link, unlink):
        add_cluster_options(parser)


def _list(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        links = await cloud.oidc_links.all()
        rows = [
            (
                account_name(x.user),
                *map(format_time, (x.last_login, x.access_ends)),
                x.issuer,
                x.subject,
                x.label,
            )
            for x in links
        ]
        header = ("USER", "LAST LOGIN", "ACCESS ENDS", "ISSUER", "SUBJECT", "LABEL")
        print_list(arguments, header, rows, links=links)

    return with_cloud(arguments, show)


def _link(arguments: argparse.Namespace) -> int:
    name, http = get_user_name(arguments, arguments.name), http_section(arguments) or Http()
    issuer = plain_issuer(http.oidc_issuer)
    if not issuer:
        raise ConfigurationError("use --config with a file that has oidc_issuer in [http]")

    async def link(cloud: Cloud) -> None:
        await cloud.oidc_links.link(
            actor(), cloud.renamed.key(name), issuer, arguments.subject, http.oidc_access_days
        )

    return with_cloud(arguments, link)


def _unlink(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.name)
    return change_cloud(
        arguments, lambda cloud, by: cloud.oidc_links.unlink(by, cloud.renamed.key(name))
    )
