"""`penncloud move`: migrate the data of many users from another system. The frontends do the work."""

from __future__ import annotations

import argparse
import math
import sys
from collections.abc import Awaitable, Callable, Iterator, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any, Final

from twisted.internet.task import deferLater

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_user_name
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
    print_list,
    read_input,
)
from penncloud.cli._encoding import add_encoding_option, choose_codec
from penncloud.cli._progress import Progress, printable
from penncloud.cli.data._imap_login import read_login
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import account_name, as_sentence
from penncloud.platform.text.sizes import size_text
from penncloud.services.cloud import Cloud
from penncloud.services.formats.csv_tables import decode_table
from penncloud.services.mail.imports.logins import TokenFile
from penncloud.services.moving.plans.people_lists import (
    MAX_LIST_BYTES,
    PersonEntry,
    people_readings,
    read_people,
    too_many_people,
    unused_columns,
)
from penncloud.services.moving.plans.reports import AbsentItem, MigrationStatus, PersonProgress
from penncloud.services.moving.plans.rows import ItemCounts
from penncloud.services.moving.plans.service import DEFAULT_AT_ONCE, MigrationService
from penncloud.services.moving.plans.systems import (
    DavServer,
    ImapServer,
    OldSystem,
    OutlookFiles,
    TakeoutExport,
)

_POLL_S: Final = 2.0
_CHECK_POLL_S: Final = 0.5
_ITEMS_PER_READ: Final = 1000
_PEOPLE: Final = "one account per line, or CSV with the columns account,login,password"


def add_to(commands: Any) -> None:
    actions = add_group(commands, "move", "migrate many people from another system")
    create = add_command(
        actions,
        "create",
        "plan a migration, and scan the source",
        _create,
        details="It copies nothing yet. A password or secret comes from the terminal or stdin.",
        example="penncloud move create people.csv --imap imap.example.com --wait",
    )
    create.add_argument("people", metavar="FILE", help=_PEOPLE)
    create.add_argument(
        "--files-of",
        metavar="USER",
        help="the user whose files contain the Takeout export or the PST files",
    )
    create.add_argument(
        "--at-once",
        metavar="N",
        type=int,
        default=DEFAULT_AT_ONCE,
        help="number of people to migrate at the same time (default: %(default)s)",
    )
    list_ = add_command(actions, "list", "list the migrations", _list)
    show = add_command(actions, "show", "show the progress and the next steps", _show)
    start = add_command(actions, "start", "start the migration, or sync new items", _start)
    change = add_command(
        actions,
        "set",
        "edit the source or the people of a migration, and try again",
        _set,
        details="To change the source or its login, repeat all of its options.",
    )
    switch = add_command(
        actions, "switch", "switch over mail delivery from old_server to this cloud", _switch
    )
    left_out = add_command(actions, "left-out", "list skipped items as CSV", _left_out)
    check = add_command(
        actions,
        "check",
        "verify a migration: compare the source with the accounts, and list what is missing",
        _check,
        details="It copies nothing, waits for the result, and exits with 1 unless everything has"
        " arrived. For a migration that has ended, it shows the last result.",
    )
    finish = add_command(
        actions,
        "finish",
        "run a final sync, verify it, and delete the credentials",
        _finish,
        details="The credentials are kept as long as a retry could still fetch missing items.",
    )
    cancel = add_command(
        actions, "cancel", "cancel a migration, and delete the credentials now", _cancel
    )
    for parser in (show, start, change, switch, left_out, check, finish, cancel):
        parser.add_argument("id", metavar="ID")
    start.add_argument(
        "--gradually", action="store_true", help="forward mail to old_server until `move switch`"
    )
    change.add_argument("--people", metavar="FILE", help=f"add or edit people: {_PEOPLE}")
    change.add_argument("--remove", metavar="USER", action="append", help="stop migrating USER")
    switch.add_argument("users", metavar="USER", nargs="*", help="default: everybody")
    cancel.add_argument("--delete", action="store_true", help="also delete the report")
    for parser in (create, change):
        add_encoding_option(parser, "the file of people")
        _add_system_options(parser)
    for parser in (create, show, start, change, finish):
        parser.add_argument(
            "--wait",
            action="store_true",
            help="show the progress until it is done; exit with 1 if something has failed",
        )
    for parser in (create, show, start, change, check, finish, list_):
        add_json_option(parser)
    for parser in actions.choices.values():
        add_cluster_options(parser)


def _add_system_options(parser: argparse.ArgumentParser) -> None:
    kinds = parser.add_mutually_exclusive_group()
    kinds.add_argument("--imap", metavar="HOST[:PORT]", help="the source mail server")
    kinds.add_argument("--dav", metavar="URL", help="Nextcloud or another DAV server")
    kinds.add_argument(
        "--takeout", metavar="PATH", help="a Google Takeout export in the cloud's files"
    )
    kinds.add_argument(
        "--pst", metavar="PATH", help="a folder in the cloud with a LOGIN.pst for each person"
    )
    logins = parser.add_mutually_exclusive_group()
    logins.add_argument("--master-user", metavar="NAME", help="open all mailboxes as this user")
    logins.add_argument(
        "--google-key",
        metavar="FILE",
        type=Path,
        help="Google Workspace service account key",
    )
    logins.add_argument("--tenant", metavar="ID", help="Microsoft 365 tenant")
    parser.add_argument(
        "--client-id", metavar="ID", help="client ID of the application registered with Microsoft"
    )
    parser.add_argument("--no-tls", action="store_true", help="use IMAP without encryption")
    parser.add_argument("--labels", action="store_true", help="keep Gmail's labels as labels")
    parser.set_defaults(consent=False, token_file=None)  # Both apply to single-user imports only.


def _system(arguments: argparse.Namespace) -> OldSystem | None:
    has_login = any(
        (arguments.master_user, arguments.google_key, arguments.tenant, arguments.client_id)
    )
    if (has_login or arguments.no_tls) and (arguments.dav or arguments.takeout or arguments.pst):
        raise ConfigurationError("--no-tls and the options for logging in are only for IMAP")
    if arguments.dav:
        return DavServer(arguments.dav)
    if arguments.takeout:
        return TakeoutExport(arguments.takeout, arguments.labels)
    if arguments.pst:
        return OutlookFiles(arguments.pst)
    if not (has_login or arguments.imap or arguments.no_tls or arguments.labels):
        return None
    if arguments.people == "-" and has_login and not arguments.google_key:
        raise ConfigurationError("stdin has the secret, so give the people in a file")
    host, port = arguments.imap or "", 143 if arguments.no_tls else 993
    login = read_login(arguments, host) if has_login else None
    assert not isinstance(login, TokenFile)
    return ImapServer(host, port, login, not arguments.no_tls, arguments.labels)


def _people(arguments: argparse.Namespace) -> tuple[list[PersonEntry], list[str]]:
    """Read the list of users to migrate. Return them, and the headings of the unused columns."""
    data = read_input(arguments.people, MAX_LIST_BYTES) if arguments.people else b""
    if len(data) > MAX_LIST_BYTES:
        raise too_many_people()
    text = decode_table(
        data, choose_codec(arguments.encoding, arguments.people, data, people_readings)
    )
    return read_people(text), unused_columns(text)


def _create(arguments: argparse.Namespace) -> int:
    if bool(arguments.takeout or arguments.pst) != bool(arguments.files_of):
        raise ConfigurationError(
            "--takeout and --pst need --files-of, and the others do not take it"
        )
    people, unused = _people(arguments)
    system = _system(arguments)
    if system is None:
        raise ConfigurationError(
            "name the old system with --imap, --tenant, --google-key, --dav, --takeout or --pst"
        )
    holder = get_user_name(arguments, arguments.files_of) if arguments.files_of else ""

    async def run(cloud: Cloud) -> int:
        migration_id = await _service(cloud).create(
            system,
            people,
            at_once=arguments.at_once,
            holder=cloud.renamed.key(holder),
            unused_columns=unused,
        )
        return await _report(arguments, cloud, migration_id)

    return with_cloud(arguments, run)


def _list(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        found = await _service(cloud).all()
        rows = [
            (x.id, x.kind, x.place, x.stage, account_name(x.maker), format_time(x.ends))
            for x in found
        ]
        print_list(arguments, ("ID", "KIND", "FROM", "STAGE", "BY", "ENDS"), rows, moves=found)

    return with_cloud(arguments, run)


def _show(arguments: argparse.Namespace) -> int:
    return with_cloud(arguments, lambda cloud: _report(arguments, cloud, arguments.id))


def _start(arguments: argparse.Namespace) -> int:
    return _change(arguments, lambda x: x.start(arguments.id, gradually=arguments.gradually))


def _set(arguments: argparse.Namespace) -> int:
    people, unused = _people(arguments)
    system = _system(arguments)

    async def change(service: MigrationService) -> None:
        if arguments.remove:
            await service.remove_people(arguments.id, arguments.remove)
        if people or system or not arguments.remove:
            await service.correct(arguments.id, system, people, unused)

    return _change(arguments, change)


def _switch(arguments: argparse.Namespace) -> int:
    users = arguments.users or None
    return with_cloud(arguments, lambda cloud: _service(cloud).switch(arguments.id, users))


def _left_out(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> None:
        async for piece in _service(cloud).left_out_csv(arguments.id):
            sys.stdout.write(piece.decode().replace("\r\n", "\n"))

    return with_cloud(arguments, run)


def _check(arguments: argparse.Namespace) -> int:
    async def run(cloud: Cloud) -> int:
        service = _service(cloud)
        if not (await service.status(arguments.id)).has_ended:
            await service.check(arguments.id)
        with Progress() as progress:
            status = await service.status(arguments.id)
            while waiting := sum(each.awaits_check for each in status.people):
                progress.show(f"Checking. People left: {waiting}", 1 - waiting / len(status.people))
                await deferLater(cloud.environment.reactor, _CHECK_POLL_S)
                status = await service.status(arguments.id)
        items: list[AbsentItem] = []
        while more := await service.absent(
            status.id, items[-1].id if items else "", _ITEMS_PER_READ
        ):
            items += more
        if arguments.json:
            print(format_json(move=status, absent=items))
        else:
            progress.print("\n".join(_check_lines(status, items)))
        return DONE if _has_arrived(status) else FAILED

    return with_cloud(arguments, run)


def _has_arrived(status: MigrationStatus) -> bool:
    """Return whether the checks after a migration found every user's data in this cloud.

    Some users may have no data, but checks that find nothing at all prove nothing, so they give False.
    """
    results = [x.check.counts for x in status.people if x.check and not x.check.problem]
    if len(results) < len(status.people) or all(each.is_empty for each in results):
        return False
    return all(each.has_arrived for each in results)


def _check_lines(status: MigrationStatus, items: Sequence[AbsentItem]) -> Iterator[str]:
    if status.has_ended:
        yield "This move has ended, so these are its last results. `penncloud import` has `--check`."
    if not status.people:
        yield "Nobody is in this move."
    by_user = {user: list(own) for user, own in groupby(items, lambda each: each.user)}
    for person in status.people:
        yield _verdict(person)
        for item in by_user.get(person.user, ()):
            yield printable(f"  {item.position}: {item.cause}")


def _verdict(person: PersonProgress) -> str:
    if (check := person.check) is None:
        return f"{account_name(person.user)}: not checked"
    details = [as_sentence(check.problem)] if check.problem else check.details
    words = [check.headline, *details]
    return f"{account_name(person.user)}, checked {format_time(check.time)}: {' '.join(words)}"


def _finish(arguments: argparse.Namespace) -> int:
    return _change(arguments, lambda service: service.finish(arguments.id))


def _cancel(arguments: argparse.Namespace) -> int:
    end = MigrationService.delete if arguments.delete else MigrationService.cancel
    return with_cloud(arguments, lambda cloud: end(_service(cloud), arguments.id))


def _service(cloud: Cloud) -> MigrationService:
    return cloud.moving.administered(actor())


def _change(
    arguments: argparse.Namespace, change: Callable[[MigrationService], Awaitable[None]]
) -> int:
    async def run(cloud: Cloud) -> int:
        await change(_service(cloud))
        return await _report(arguments, cloud, arguments.id)

    return with_cloud(arguments, run)


async def _report(arguments: argparse.Namespace, cloud: Cloud, migration_id: str) -> int:
    with Progress() as progress:
        while (status := await _service(cloud).status(migration_id)).is_busy and arguments.wait:
            done = sum(each.state in ("surveyed", "copied") for each in status.people)
            text = f"{migration_id}: {done} of {len(status.people)} people{_remaining(status)}"
            progress.show(
                text, done / len(status.people) if status.stage == "survey" else status.part
            )
            await deferLater(cloud.environment.reactor, _POLL_S)
        if arguments.json:
            progress.clear()
            print(format_json(move=status))
        else:
            progress.print(_text(status))
    return FAILED if arguments.wait and _has_failed(status) else DONE


def _has_failed(status: MigrationStatus) -> bool:
    return status.stage == "cancelled" or any(map(_has_failed_for, status.people))


def _has_failed_for(person: PersonProgress) -> bool:
    if person.problem or any(each.failed for each in person.counts.values()):
        return True
    check = person.check
    return check is not None and not check.is_outdated and not check.counts.has_arrived


def _text(status: MigrationStatus) -> str:
    lines = [f"Move {status.id} from {status.place}: {status.stage}{_remaining(status)}"]
    rows = [row for each in status.people for row in _rows(each)]
    lines.append(format_table(("USER", "STATE", "KIND", "FOUND", "SIZE", "HERE", "FAILED"), rows))
    for each in status.people:
        if each.problem:
            again = f" (next attempt: {format_time(each.next_run)})" if each.next_run else ""
            lines.append(f"{account_name(each.user)}: {each.problem}{again}")
    checked = [(each, each.check) for each in status.people if each.check]
    lines += [_verdict(person) for person, _ in checked]
    if not all(check.is_complete for _, check in checked):
        lines.append(f"`penncloud move check {status.id}` names what is not here.")
    if status.needed_bytes:
        lines.append(f"Still to copy: {size_text(status.needed_bytes)}.")
    if any(each.left_out for each in status.people):
        lines.append(f"`penncloud move left-out {status.id}` lists what was left out.")
    return "\n".join([*lines, *status.advice])


def _rows(person: PersonProgress) -> list[tuple[object, ...]]:
    state = f"copying {person.part:.0%}" if person.state == "copying" else person.state
    state += _remaining(person) + (", not switched" if person.gets_mail_at_old_server else "")
    return [
        (
            person.user,
            state,
            kind,
            "?" if x.found is None else x.found,
            size_text(x.found_bytes),
            x.here,
            x.failed,
        )
        for kind, x in person.counts.items() or [("", ItemCounts())]
    ]


def _remaining(of: MigrationStatus | PersonProgress) -> str:
    if of.remaining_s is None:
        return ""
    hours, minutes = divmod(math.ceil(of.remaining_s / 60), 60)
    return f", {hours} h {minutes} min left" if hours else f", {minutes} min left"
