"""`penncloud dns`: let the cloud manage its own DNS records."""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from penncloud.cli._cluster import add_cluster_options, with_directory
from penncloud.cli._command import (
    DONE,
    FAILED,
    actor,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_table,
    read_input,
)
from penncloud.deploy.cloud_access import CloudAccess
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.dns.admin import MAX_KEY_CHARS, DnsAdmin, NotConnected, open_dns_admin
from penncloud.deploy.dns.state import Connection
from penncloud.platform.addresses import is_loopback, is_public
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.text.typed_text import decode_secret
from penncloud.services.cluster.dns_report import (
    DEFAULT_TTL_S,
    PROVIDERS,
    DnsReport,
    Entry,
    Provider,
    ProviderKind,
    parse_includes,
    read_dns_report,
)


def add_to(commands: Any) -> None:
    group = add_group(commands, "dns", "let the cloud manage its own DNS records")
    _add_connect(group)
    status = add_command(
        group, "status", "show the records, and which machines are in DNS", _run_status
    )
    add_json_option(status)
    replace = add_command(
        group,
        "replace",
        "allow replacing records that the cloud did not create",
        _run_replace,
        details="This also publishes a record that is waiting for another one.",
        example="penncloud dns replace MX:example.org SPF:example.org",
    )
    replace.add_argument("ids", nargs="+", metavar="RECORD", help="as in `penncloud dns status`")
    address = add_command(
        group,
        "address",
        "set the public IP addresses of a machine",
        _run_address,
        details="A machine needs this behind NAT, or to have both IPv4 and IPv6.",
        example="penncloud dns address machine-2 203.0.113.2 2001:db8::2",
    )
    address.add_argument("machine", metavar="MACHINE", help="name of the machine")
    address.add_argument(
        "addresses",
        nargs="*",
        metavar="ADDRESS",
        help="IP address (default: reset to the machine's own address)",
    )
    disconnect = add_command(
        group,
        "disconnect",
        "delete the provider's key, and leave the records as they are",
        _run_disconnect,
    )
    for parser in (status, replace, address, disconnect):
        add_cluster_options(parser)


def _add_connect(group: Any) -> None:
    parser = add_command(
        group,
        "connect",
        "connect the cloud to a DNS provider",
        _run_connect,
        details="Shows the changes, and asks for confirmation on a terminal. Records that the cloud did"
        " not create are kept, unless you allow replacing them. Run it again to change the key or an"
        " option.",
        example="penncloud dns connect rfc2136 --server ns1.example.org:53 --key-file penncloud.key",
    )
    parser.add_argument("provider", type=str.lower, choices=list(PROVIDERS), help="DNS provider")
    parser.add_argument("--server", default="", help=_for_each(lambda kind: kind.server_help))
    parser.add_argument(
        "--key-file",
        required=True,
        metavar="FILE",
        help=f"file with the key, or - for stdin. {_for_each(lambda kind: kind.key_help)}",
    )
    parser.add_argument(
        "--ttl",
        type=int,
        default=DEFAULT_TTL_S,
        metavar="SECONDS",
        help="TTL of address records, if the provider allows it (default: %(default)s)",
    )
    for option, metavar, text in (
        ("--address", "ADDRESS", "public IP address of this machine, if it is behind NAT"),
        ("--replace", "RECORD", "allow replacing a record, such as MX:example.org"),
        ("--spf-include", "DOMAIN", "SPF domain of a provider that also sends your mail"),
    ):
        parser.add_argument(
            option, action="append", default=[], metavar=metavar, help=f"{text}; may be repeated"
        )
    parser.add_argument("--dry-run", action="store_true", help="only show the changes")
    parser.add_argument(
        "--yes",
        action="store_true",
        help="do not ask for confirmation; this does not allow replacing records",
    )
    add_cluster_options(parser)


def _for_each(text: Callable[[ProviderKind], str]) -> str:
    return "; ".join(f"{name}: {text(kind)}" for name, kind in PROVIDERS.items() if text(kind))


def read_provider(name: str, server: str, key_file: str) -> Provider:
    """Return a DNS provider with the key read from `key_file`. Raises ConfigurationError."""
    key = decode_secret(read_input(key_file, MAX_KEY_CHARS))
    return Provider(name, key, server.strip())


def _run_connect(arguments: argparse.Namespace) -> int:
    provider = read_provider(arguments.provider, arguments.server, arguments.key_file)
    connection = Connection(provider, arguments.ttl, parse_includes(arguments.spf_include))

    async def connect(dns: DnsAdmin) -> int:
        addresses, replace = arguments.address, arguments.replace
        if arguments.dry_run:
            _show_preview(await dns.preview(connection, addresses, replace))
            return DONE
        is_done = await connect_provider(
            dns, connection, addresses, replace, may_ask=not arguments.yes
        )
        return DONE if is_done else FAILED

    return _with_admin(arguments, connect)


async def connect_provider(
    dns: DnsAdmin,
    connection: Connection,
    addresses: Sequence[str],
    replace: Sequence[str],
    *,
    may_ask: bool = True,
) -> bool:
    """Preview the DNS changes, ask for confirmation on a terminal, and let the cloud manage the records.

    Returns whether the changes were made. Raises PennCloudError.
    """
    preview = await dns.preview(connection, addresses, replace)
    _show_preview(preview)
    if sys.stdin.isatty() and may_ask:
        if more := [each.id for each in preview.entries if _consents(each)]:
            replace = [*replace, *more]
            print(report_text(await dns.preview(connection, addresses, replace)))
        if not _ask("Make these changes, and let the cloud keep the records?"):
            raise PennCloudError("nothing was changed")
    await dns.connect(actor(), connection, addresses, replace)
    report = await dns.applied()
    if report.has_failed:
        print(report_text(report))
        return False
    print(f"\nThe cloud keeps its records with {report.provider}.")
    return True


def _show_preview(preview: DnsReport) -> None:
    print(report_text(preview), *_private_addresses(preview), sep="\n", flush=True)


def _consents(entry: Entry) -> bool:
    return entry.needs_consent and _ask(f"Replace {', '.join(entry.foreign)} at {entry.name}?")


def _ask(question: str) -> bool:
    # The reactor's handler would take Ctrl-C, but cannot run before the answer.
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        return input(f"{question} [y/N] ").strip().lower() in ("y", "yes")
    except EOFError, KeyboardInterrupt:
        raise PennCloudError("nothing was changed") from None
    finally:
        signal.signal(signal.SIGINT, handler)


def _run_status(arguments: argparse.Namespace) -> int:
    async def show(cloud: CloudAccess, _: Environment) -> int:
        report = await read_dns_report(cloud)
        if arguments.json:
            print(format_json(dns=report))
        elif report is None:
            print(
                "No provider is connected. `penncloud mail dns` shows the records to add by hand."
            )
        else:
            print(f"provider: {report.provider}\nTTL of addresses: {report.ttl_s} s\n")
            print(_machines_text(report), report_text(report), sep="\n\n")
        return FAILED if report is not None and report.has_failed else DONE

    return with_directory(arguments, show)


def _run_replace(arguments: argparse.Namespace) -> int:
    async def replace(dns: DnsAdmin) -> int:
        await dns.replace(actor(), arguments.ids)
        return _show(await dns.applied())

    return _with_admin(arguments, replace)


def _run_address(arguments: argparse.Namespace) -> int:
    async def give(dns: DnsAdmin) -> int:
        await dns.set_addresses(actor(), arguments.machine, arguments.addresses)
        with suppress(NotConnected):
            return _show(await dns.applied())
        print("This applies after `penncloud dns connect`.")
        return DONE

    return _with_admin(arguments, give)


def _run_disconnect(arguments: argparse.Namespace) -> int:
    async def disconnect(dns: DnsAdmin) -> int:
        await dns.disconnect(actor())
        print(
            "The records stay as they are, and are yours to keep. Revoke the key at the provider."
        )
        return DONE

    return _with_admin(arguments, disconnect)


def _with_admin(
    arguments: argparse.Namespace, command: Callable[[DnsAdmin], Awaitable[int]]
) -> int:
    config = arguments.config
    layout = Layout(Path(config).absolute().parent.parent) if config else Layout.at(arguments.data)
    if arguments.coordinators or (config and not layout.first_configuration("agent").exists()):
        raise ConfigurationError(
            "this needs the data directory of a machine that `penncloud setup`, `up` or `join` has made"
        )

    async def run(cloud: CloudAccess, environment: Environment) -> int:
        async with open_dns_admin(environment, layout, cloud) as dns:
            return await command(dns)

    return with_directory(arguments, run)


def _show(report: DnsReport) -> int:
    print(report_text(report))
    return FAILED if report.has_failed else DONE


def report_text(report: DnsReport) -> str:
    """Return a line for each record, and what the administrator should do."""
    rows = [(what, each.id, text) for each in report.entries for what, text in each.lines()]
    lines = [format_table(("STATE", "RECORD", "VALUE"), rows)]
    if foreign := " ".join(each.id for each in report.entries if each.needs_consent):
        lines.append(f"\nForeign records stay. To consent: penncloud dns replace {foreign}")
    lines += [f"Note: {each}" for each in report.notes]
    if report.error:
        lines.append(f"The provider fails, and the cloud tries again: {report.error}")
    return "\n".join(lines)


def _machines_text(report: DnsReport) -> str:
    if report.floating:
        return f"Users reach all machines at {', '.join(report.floating)}: see `penncloud address show`."
    rows = [
        (name, ", ".join(each.addresses) or "-", "yes" if each.is_published else "no", each.problem)
        for name, each in report.machines.items()
    ]
    return format_table(("MACHINE", "ADDRESSES", "IN DNS", "PROBLEM"), rows)


def _private_addresses(report: DnsReport) -> list[str]:
    entries = [each for each in report.entries if each.id.startswith("A:")]
    wanted = {text.partition(" ")[2] for each in entries for text in each.wanted}
    owners = {x: name for name, machine in report.machines.items() for x in machine.addresses}
    anyone = next(iter(report.machines), "MACHINE")  # for a floating address
    return [
        f"Warning: the records would point to {address}, which no other computer can reach."
        " Users and mail would not find the cloud.\nUnless this is a trial, stop the cloud,"
        " start it with `penncloud up --host ADDRESS`, and connect again."
        if is_loopback(address)
        else f"Note: {address} is private. For users on the internet:"
        f" penncloud dns address {owners.get(address, anyone)} ADDRESS"
        for address in sorted(wanted)
        if not is_public(address)
    ]
