"""`penncloud mail`: the outgoing queue, DNS records, and users' forwarding, filters and search index."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import Any, Final

from attrs import astuple, frozen

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import (
    add_cluster_options,
    get_cluster,
    get_public_dns,
    get_user_name,
    http_section,
    smtp_section,
)
from penncloud.cli._command import (
    DONE,
    FAILED,
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_table,
    format_time,
)
from penncloud.cli.data import _mail_log, _mail_reports, _mail_rules
from penncloud.platform.config import parse_address
from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.concurrency import TaskPool
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.dns_report import read_dns_report
from penncloud.services.identity.accounts import get_account
from penncloud.services.mail.authentication.dkim_keys import KeyNotPublished
from penncloud.services.mail.authentication.dns_records import (
    OptionalCheck,
    RecordCheck,
    RecordChecker,
)
from penncloud.services.mail.queue.items import Item, NotChanged, Queue


@frozen
class _Change:
    """A command that changes queued messages. It prints their number, followed by `result`."""

    summary: str
    result: str
    details: str = ""


_CHANGES: Final = {
    "retry": _Change(
        "send queued messages now", "due now", "Messages on hold have to be released first."
    ),
    "hold": _Change(
        "hold queued messages until they are released",
        "on hold",
        "They are not sent and do not expire, as with Postfix's `postsuper -h`.",
    ),
    "release": _Change("send messages that are on hold", "released"),
    "delete": _Change(
        "delete queued messages",
        "deleted",
        "The senders are notified that their mail was not delivered.",
    ),
}
_CONCURRENT_CHANGES: Final = 16
_MAX_NAMED: Final = 20


def add_to(commands: Any) -> None:
    actions = add_group(
        commands, "mail", "trace and forward mail, manage the queue, and set up the mail domain"
    )
    queue = add_command(
        actions, "queue", "list queued messages and the reasons for failures", _run_queue
    )
    add_json_option(queue)
    add_cluster_options(queue)
    for name, change in _CHANGES.items():
        command = add_command(actions, name, change.summary, _run_change, details=change.details)
        command.set_defaults(change=name, no_notice=False)
        targets = command.add_mutually_exclusive_group(required=True)
        targets.add_argument(
            "ids", metavar="ID", nargs="*", default=[], help="ID from `penncloud mail queue`"
        )
        targets.add_argument("--all", action="store_true", help="all messages in the queue")
        if name == "delete":
            command.add_argument(
                "--no-notice", action="store_true", help="do not notify the senders"
            )
            command.add_argument("--yes", action="store_true", help="confirm --all")
        add_cluster_options(command)
    _mail_log.add_to(actions)
    _mail_rules.add_to(actions)
    _mail_reports.add_to(actions)
    reindex = add_command(
        actions,
        "reindex",
        "rebuild the search index and the conversations of a user's mail",
        _run_reindex,
        details="Until it is complete, searches find only some of the messages, newest first.",
    )
    reindex.add_argument("user", metavar="USER")
    add_cluster_options(reindex)
    view = add_command(
        actions,
        "view",
        "show or change whether webmail groups a user's messages into conversations",
        _run_view,
    )
    view.add_argument("user", metavar="USER")
    view.add_argument(
        "--conversations",
        action=argparse.BooleanOptionalAction,
        help="one row for each conversation, or for each message",
    )
    add_cluster_options(view)
    dns = add_command(
        actions,
        "dns",
        "show the DNS records that mail needs, and check them",
        _run_dns,
        details="The exit code is 1 if a record is missing or wrong, unless it is optional.",
    )
    dns.add_argument(
        "--hostname",
        metavar="NAME",
        help="name of the mail server (default: hostname in [smtp], otherwise the domain)",
    )
    add_json_option(dns)
    _add_domain_options(dns)
    dkim = add_group(actions, "dkim", "manage the keys that sign outgoing mail")
    rotate = add_command(
        dkim,
        "rotate",
        "create a new signing key",
        _run_rotate,
        details="It is used as soon as its DNS record exists.",
    )
    _add_domain_options(rotate)


def _add_domain_options(command: argparse.ArgumentParser) -> None:
    command.add_argument("--domain", help="mail domain (default: the cluster's domain)")
    add_cluster_options(command)


def _run_queue(arguments: argparse.Namespace) -> int:
    async def show(cloud: Cloud) -> None:
        items = await queued(cloud.mail.queue)
        print(as_json(items) if arguments.json else as_text(items))

    return with_cloud(arguments, show)


def _run_change(arguments: argparse.Namespace) -> int:
    async def change(cloud: Cloud) -> int:
        queue, notify = cloud.mail.queue, not arguments.no_notice
        ids = arguments.ids
        if arguments.all:
            items = [item for item in await queued(queue) if _applies(arguments.change, item)]
            if items and arguments.change == "delete" and not arguments.yes:
                raise _not_confirmed(items)
            ids = [item.id for item in items]
        problems: list[str] = []

        async def change_one(item_id: str) -> None:
            try:
                await cloud.mail.admin.change_queued(
                    actor(), item_id, arguments.change, notify=notify
                )
            except NotChanged as error:
                problems.append(f"{item_id}: {error}")

        pool = TaskPool(_CONCURRENT_CHANGES)
        for item_id in ids:
            await pool.start(change_one, item_id)
        await pool.finish()
        for problem in problems:
            print(problem)
        count = len(ids) - len(problems)
        result = _CHANGES[arguments.change].result
        print(f"{count} {'message' if count == 1 else 'messages'} {result}")
        return FAILED if problems else DONE

    return with_cloud(arguments, change)


def _not_confirmed(items: Sequence[Item]) -> ConfigurationError:
    lines = [f"  {item.envelope_text}" for item in items[:_MAX_NAMED]]
    if len(items) > _MAX_NAMED:
        lines.append(f"  and {len(items) - _MAX_NAMED:,} more, which `penncloud mail queue` lists")
    listed = "\n".join(lines)
    return ConfigurationError(
        f"this would delete the queued mail from\n{listed}\nAdd --yes to confirm"
    )


def _applies(change: str, item: Item) -> bool:
    """Return whether a mail queue command with `--all`, such as retry or hold, affects this message."""
    if item.is_deleted:
        return False
    match change:
        case "retry":
            return not item.is_held and item.lease is None
        case "hold":
            return not item.is_held
        case "release":
            return item.is_held
    return True


def _run_reindex(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.user)

    async def rebuild(cloud: Cloud) -> None:
        user = cloud.renamed.key(typed)
        await cloud.mail.shared.check_owner(user)
        mailbox = cloud.mail.mailbox(user)
        await cloud.mail.conversations(mailbox).discard()
        count = await cloud.mail.index(mailbox).rebuild()
        print(f"{count:,} {'message' if count == 1 else 'messages'} indexed")

    return with_cloud(arguments, rebuild)


def _run_view(arguments: argparse.Namespace) -> int:
    typed = get_user_name(arguments, arguments.user)

    async def view(cloud: Cloud) -> None:
        user = cloud.renamed.key(typed)
        await get_account(cloud.table, user)
        mailbox = cloud.mail.mailbox(user)
        if arguments.conversations is not None:
            await mailbox.folder_list.set_conversations(are_shown=arguments.conversations)
        print("conversations" if (await mailbox.overview()).shows_conversations else "messages")

    return with_cloud(arguments, view)


def _run_dns(arguments: argparse.Namespace) -> int:
    smtp = smtp_section(arguments)
    cluster = get_cluster(arguments)
    domain = arguments.domain or cluster.domain
    # Other domains have the mail server of the main one.
    default_name = cluster.domain if domain in cluster.other_domains else domain
    hostname = arguments.hostname or smtp.hostname or default_name

    async def show(cloud: Cloud) -> int:
        checker = record_checker(cloud, arguments, domain, hostname)
        checks = await checker.check()
        has_all_for_mail = all(each.status == "ok" for each in checks)
        optional = await checker.check_calendar_records(web_url(arguments))
        optional += await checker.check_mta_sts(cluster, web_url(arguments))
        optional += await checker.check_app_hosts(web_url(arguments))
        optional.append(await checker.check_tls_reports())
        checks += (OptionalCheck(*astuple(each)) for each in optional)
        advice = [str(each) for each in await checker.advice()]
        if arguments.json:
            print(format_json(records=checks, advice=advice))
        else:
            print(records_as_text(checks, advice))
        return DONE if has_all_for_mail else FAILED

    return with_cloud(arguments, show)


def _run_rotate(arguments: argparse.Namespace) -> int:
    domain = arguments.domain or get_cluster(arguments).domain

    async def rotate(cloud: Cloud) -> int:
        keys = cloud.mail.dkim_keys(get_public_dns(arguments, cloud.environment), domain)
        try:
            key = await keys.rotate()
        except KeyNotPublished as error:
            print(f"No key was created: {error}. `penncloud mail dns` shows its record.")
            return FAILED
        report = await read_dns_report(cloud.directory)
        if report and any(each.id == f"MX:{keys.domain}" for each in report.entries):
            print(
                f"Created the key {key.selector}. The cloud publishes it, and then signs with it."
            )
            return DONE
        print(f"Created the key {key.selector}. Add its record, which `penncloud mail dns` shows.")
        print("Keep the record of the old key for a week, for mail that is still on its way.")
        return DONE

    return with_cloud(arguments, rotate, needs_directory=True)


def record_checker(
    cloud: Cloud, arguments: argparse.Namespace, domain: str, hostname: str
) -> RecordChecker:
    """Return an object that checks the mail-related DNS records of a domain. Raises ConfigurationError.

    `hostname` is the domain's mail server.
    """
    smtp = smtp_section(arguments)
    dns = get_public_dns(arguments, cloud.environment)
    smart_host = parse_address(smtp.smart_host)[0] if smtp.smart_host else ""
    keys = cloud.mail.dkim_keys(dns, domain)
    return RecordChecker(
        dns, keys, hostname, service_urls(arguments), smart_host, old_server=smtp.old_server
    )


def service_urls(arguments: argparse.Namespace) -> list[str] | None:
    """Return the URLs for mail clients, or None if this machine's configuration has no frontend."""
    http = http_section(arguments)
    return None if http is None else [url for url in (http.imap_url, http.submission_url) if url]


def web_url(arguments: argparse.Namespace) -> str:
    """Return the public URL of the web app, or "" if this machine's configuration has no frontend."""
    http = http_section(arguments)
    return http.lb_url if http else ""


def records_as_text(checks: list[RecordCheck], advice: Sequence[str] = ()) -> str:
    """Format DNS records, one per line, each followed by what was found instead. `advice` comes last."""
    width = max(len(each.name) for each in checks)
    lines = []
    for each in checks:
        lines.append(f"{each.status:8} {each.type:4} {each.name:{width}}  {each.value}")
        if each.found:
            lines.append(f"{'':8} found: {each.found}")
    if optional := dict.fromkeys(each.name for each in checks if isinstance(each, OptionalCheck)):
        lines.append(f"\nThese records are optional: {', '.join(optional)}")
    lines += [f"\nAdvice: {each}" for each in advice]
    return "\n".join(lines)


async def queued(queue: Queue) -> list[Item]:
    """Return all queued messages, oldest first."""
    return sorted([item async for item in queue.all()], key=lambda item: (item.created, item.id))


def as_json(items: list[Item]) -> str:
    return format_json(queue=items)


def as_text(items: list[Item]) -> str:
    rows = [
        (
            item.id,
            item.sender or "<>",
            item.domain or "-",
            len(item.recipients),
            item.attempts,
            _next_attempt(item),
            item.lease.node if item.lease else "-",
            next((each.reply for each in item.recipients if each.reply), "-"),
        )
        for item in items
    ]
    header = ("ID", "FROM", "DOMAIN", "RECIPIENTS", "ATTEMPTS", "NEXT", "SERVER", "LAST REPLY")
    return format_table(header, rows)


def _next_attempt(item: Item) -> str:
    if item.is_held or item.is_deleted:
        return "on hold" if item.is_held else "deleted"
    return format_time(item.due)
