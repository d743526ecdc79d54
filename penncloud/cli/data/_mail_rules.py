"""`penncloud mail forward`, `filters` and `spam-filter`: what happens to the new mail of a user."""

from __future__ import annotations

import argparse
import json
import sys
from typing import Any

import msgspec

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name, require_domains
from penncloud.cli._command import actor, add_command, add_json_option, format_json, read_input
from penncloud.cli._encoding import add_encoding_option, choose_codec
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.decoding import decode
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import get_account
from penncloud.services.mail.settings.rules import MailFilters


def add_to(actions: Any) -> None:
    forward = add_command(
        actions,
        "forward",
        "show or set the addresses to which a user's mail is forwarded",
        _run_forward,
        details="The addresses replace the previous ones. Junk is not forwarded.",
        example="penncloud mail forward ada ada@example.net --no-copy",
    )
    forward.add_argument("user", metavar="USER")
    targets = forward.add_mutually_exclusive_group()
    targets.add_argument(
        "addresses",
        metavar="ADDRESS",
        nargs="*",
        default=[],
        help="an email address, user or group",
    )
    targets.add_argument("--off", action="store_true", help="stop forwarding")
    forward.add_argument(
        "--no-copy", action="store_true", help="do not keep forwarded messages in the mailbox"
    )
    add_json_option(forward)
    filters = add_command(
        actions,
        "filters",
        "print or replace the filters of a mailbox as JSON",
        _run_filters,
        details="The format is that of /api/v1/mail/filters.",
    )
    filters.add_argument("user", metavar="USER", help="a user, or a group with a shared mailbox")
    filters.add_argument(
        "--set",
        metavar="FILE",
        help="replace all filters with those in this file (-: standard input)",
    )
    add_encoding_option(filters)
    spam = add_command(
        actions,
        "spam-filter",
        "show what the spam filter of a mailbox has learned, or turn it on or off",
        _run_spam_filter,
        example="penncloud mail spam-filter ada --off",
    )
    spam.add_argument("user", metavar="USER", help="a user, or a group with a shared mailbox")
    switch = spam.add_mutually_exclusive_group()
    switch.add_argument("--on", action="store_true", help="turn it on, and let it learn now")
    switch.add_argument(
        "--off", action="store_true", help="turn it off; it keeps what it has learned"
    )
    add_json_option(spam)
    for parser in (forward, filters, spam):
        add_cluster_options(parser)


def _run_forward(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.user)
    if arguments.no_copy and not arguments.addresses:
        raise ConfigurationError("--no-copy needs the addresses to forward to")
    if arguments.addresses:
        require_domains(arguments)

    async def run(cloud: Cloud) -> None:
        user = cloud.renamed.key(typed)
        await get_account(cloud.table, user)
        rules = cloud.mail.rules
        if arguments.addresses or arguments.off:
            await rules.set_forwarding(
                actor(),
                cloud.mail.mailbox(user),
                arguments.addresses,
                keep_copy=not arguments.no_copy,
                requester=SYSTEM,
            )
        found = await rules.forwarding(cloud.mail.mailbox(user))
        if arguments.json:
            print(format_json(addresses=found.addresses, keep_copy=found.keep_copy))
        elif found.addresses:
            copy = "with" if found.keep_copy else "without"
            print(f"mail for {typed} is forwarded to {', '.join(found.addresses)}, {copy} a copy")
        else:
            print(f"mail for {typed} is not forwarded")

    return with_cloud(arguments, run)


def _run_filters(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.user)
    given = _read_filters(arguments) if arguments.set else None

    async def run(cloud: Cloud) -> None:
        user = cloud.renamed.key(typed)
        await cloud.mail.shared.check_owner(user)
        rules, mailbox = cloud.mail.rules, cloud.mail.mailbox(user)
        previous = filters = await rules.filters(mailbox)
        if given is not None:
            await rules.set_filters(actor(), mailbox, given.filters, SYSTEM)
            filters = await rules.filters(mailbox)
        if any(each not in filters for each in previous):
            print("To undo this, set the previous filters again:", file=sys.stderr)
            print(format_json(filters=previous), file=sys.stderr)
        print(format_json(filters=filters))

    return with_cloud(arguments, run)


def _run_spam_filter(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.user)

    async def run(cloud: Cloud) -> None:
        user = cloud.renamed.key(typed)
        await cloud.mail.shared.check_owner(user)
        junk_filter = cloud.mail.junk_filter(cloud.mail.mailbox(user))
        if arguments.on or arguments.off:
            await junk_filter.switch(is_on=arguments.on)
        status = await junk_filter.status()
        if arguments.json:
            print(format_json(**msgspec.structs.asdict(status)))
        elif not status.available:
            print("the spam filter is off for the whole cloud, see `spam_filter` in [cluster]")
        else:
            print(
                f"the spam filter of {typed} is {'on' if status.enabled else 'off'},"
                f" and has learned from {status.junk} junk and {status.good} good messages"
            )

    return with_cloud(arguments, run)


def _read_filters(arguments: argparse.Namespace) -> MailFilters:
    name, data = arguments.set, read_input(arguments.set)
    text = decode(data, choose_codec(arguments.encoding, name, data)).text
    try:
        return msgspec.convert(json.loads(text), MailFilters)
    except (ValueError, RecursionError) as error:
        raise ConfigurationError(f"{name} does not contain valid filters: {error}") from error
