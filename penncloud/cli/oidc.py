"""`penncloud oidc`: manage the links between accounts and an OpenID Connect provider."""

from __future__ import annotations

import argparse
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from penncloud.cli._cloud import actor, change_cloud, with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
from penncloud.cli._command import (
    DONE,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_table,
)
from penncloud.deploy.layout import Layout
from penncloud.platform.config import Http, read_file, section
from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.findings import Finding
from penncloud.services.cloud import Cloud
from penncloud.services.identity.oidc_links import OidcLink
from penncloud.services.identity.oidc_provider import Provider, ProviderError, plain_issuer

_PAGE_LINKS: Final = 100


def add_to(commands: Any) -> None:
    actions = add_group(commands, "oidc", "manage logins with the organisation's account")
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
        parser.add_argument("name", metavar="USER", help="name or mail address of the account")
    link.add_argument("subject", metavar="SUBJECT", help="the claim `sub` of the person")
    for parser in (list_, link, unlink):
        add_cluster_options(parser)


def http_section(arguments: argparse.Namespace) -> Http:
    """Return this machine's [http] section, or the defaults."""
    if arguments.coordinators:
        return Http()
    path = arguments.config or str(Layout.at(arguments.data).first_configuration("http"))
    document = read_file(path) if Path(path).exists() else {}
    return section(Http, document.get("http", {}), f"{path}: [http]")


def _list(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> int:
        links = await _all_links(cloud)
        rows = [
            (x.user, _time(x.last_login), _time(x.access_ends), x.issuer, x.subject, x.label)
            for x in links
        ]
        header = ("USER", "LAST LOGIN", "ACCESS ENDS", "ISSUER", "SUBJECT", "LABEL")
        print(format_json(links=links) if arguments.json else format_table(header, rows))
        return DONE

    return with_cloud(arguments, show)


def _link(arguments: argparse.Namespace) -> int:
    name, http = get_user_name(arguments, arguments.name), http_section(arguments)
    issuer = plain_issuer(http.oidc_issuer)
    if not issuer:
        raise ConfigurationError("use --config with a file that has oidc_issuer in [http]")

    async def link(cloud: Cloud) -> int:
        await cloud.oidc_links.link(actor(), name, issuer, arguments.subject, http.oidc_access_days)
        return DONE

    return with_cloud(arguments, link, needs_directory=True)


def _unlink(arguments: argparse.Namespace) -> int:
    name = get_user_name(arguments, arguments.name)
    return change_cloud(arguments, lambda cloud, by: cloud.oidc_links.unlink(by, name))


async def check_provider(cloud: Cloud, http: Http) -> list[Finding]:
    """Return the findings of `doctor` about the provider in a configuration. Raises Unavailable."""
    provider = Provider(cloud.environment, http)
    if not provider.issuer:
        return []
    try:
        await provider.check()
        text = f"{provider.issuer} answers; it has to allow the redirect to {provider.callback_url}"
        findings = [Finding("ok", "oidc", text)]
    except ProviderError as error:
        advice = "check the provider, and the keys oidc_... in [http]"
        findings = [Finding("bad", "oidc", str(error), advice)]
    problems = []
    filled = provider.rules.groups
    for name in sorted(filled.keys() - {x.name for x in await cloud.groups.find_all([*filled])}):
        text = f"oidc_groups: there is no group {name}"
        problems.append((text, f"create it with `penncloud group create {name}`"))
    if foreign := [each.user for each in await _all_links(cloud) if each.issuer != provider.issuer]:
        text = f"accounts that are linked to another issuer: {len(foreign)}, such as {foreign[0]}"
        problems.append((text, "link them again with `penncloud oidc link`"))
    if not any(each.has_password for each in await cloud.accounts.administrators()):
        text = "no administrator can log in while the provider is down"
        problems.append((text, "give one a password with `penncloud user passwd NAME`"))
    if 0 < http.oidc_access_days * 24 <= http.session_hours:
        text = "app passwords pause whenever a session in the browser ends"
        problems.append((text, "make session_hours shorter than oidc_access_days"))
    return findings + [Finding("warn", "oidc", *each) for each in problems]


async def _all_links(cloud: Cloud) -> list[OidcLink]:
    links, last = await cloud.oidc_links.following("", _PAGE_LINKS)
    while last:
        more, last = await cloud.oidc_links.following(last, _PAGE_LINKS)
        links += more
    return links


def _time(value: datetime | None) -> str:
    return "never" if value is None else f"{value:%Y-%m-%dT%H:%M:%SZ}"
