"""The `penncloud` command line."""

from __future__ import annotations

import argparse
import errno
import io
import os
import re
import shlex
import sys
from collections.abc import Sequence
from contextlib import redirect_stderr, redirect_stdout
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Final

from penncloud.cli._command import (
    DONE,
    FAILED,
    UNAVAILABLE,
    USAGE,
    ArgumentParser,
    overridden_options,
)
from penncloud.cli._default_cloud import choose_cloud, installed_clouds
from penncloud.deploy.agent_client import AgentUnreachable
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.systemd_units import enabled_unit
from penncloud.platform import container
from penncloud.platform.children.causes import report_cause
from penncloud.platform.disks.disk_problems import (
    explained,
    remedy_for,
)
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.garbage import loading_code
from penncloud.platform.resources import version
from penncloud.platform.text.terminal_text import escaping
from penncloud.platform.text.typed_text import first_lookalike
from penncloud.rpc.errors import CallFailed
from penncloud.store.table import Unavailable

if TYPE_CHECKING:
    from penncloud.cli._connector import Connector

# Modules with the function `add_to`, in the order of `penncloud --help`. Most are named like their command.
_MODULES: Final = (
    "running.setup",
    "running.up",
    "running.join",
    "running.down",
    "running.upgrade",
    "diagnosis.status",
    "diagnosis.doctor",
    "diagnosis.damage",
    "diagnosis.history",
    "people.user",
    "people.group",
    "people.list",
    "people.guest",
    "people.alias",
    "running.settings",
    "running.dns",
    "diagnosis.audit",
    "people.token",
    "people.push",
    "data.folder",
    "data.share",
    "data.link",
    "people.oidc",
    "people.app",
    "people.ldap",
    "data.note",
    "data.channel",
    "data.calendar",
    "data.room",
    "data.search",
    "data.notification",
    "data.mail",
    "data.mail_provider",
    "data.webhook",
    "data.import_mail",
    "data.move",
    "data.purge",
    "diagnosis.job",
    "backups.backup",
    "backups.backup_plan",
    "backups.restore",
    "backups.recover",
    "backups.extract",
    "running.node",
    "running.contents",
    "running.address",
    "running.lb",
    "running.coordinator",
    "diagnosis.tablet",
    "diagnosis.kv",
    "running.ca",
    "running.install",
    "running.agent",
    "diagnosis.lsm",
    "diagnosis.raft",
    "completion",
)
# What a word processor or web page makes of the hyphens of an option, of quotes and of spaces.
_PASTED: Final = re.compile(
    r"^-?[\u2010-\u2015\u2212]|^-[\w-]*[\u2010-\u2015]|(^|=)[\u2018-\u201f]|[\xa0\u202f\u200b]"
)
_QUOTED_PATH: Final = re.compile(r"(--[\w-]+=)?[\u2018-\u201f](/|~/|\./)")


def parser(command: str = "") -> ArgumentParser:
    """Return a parser, which sets `run` to a function that takes the arguments and returns the exit code.

    If `command` is the name of a module, only this module is imported, because all of them take long.
    `completion` needs all. `--version` imports all, too, because `penncloud upgrade` runs it to check a new
    installation.
    """
    top = ArgumentParser(
        prog="penncloud",
        description="Run and administer a PennCloud cluster.",
        epilog="Run `penncloud COMMAND --help` for the options of a command. Exit codes: 0 success,"
        " 1 failure, 2 usage error, 3 cluster unavailable.",
    )
    top.add_argument("--version", action="version", version=f"PennCloud {version()}")
    commands = top.add_subparsers(metavar="COMMAND", required=True)
    top.set_defaults(top_parser=top)
    named = [each for each in _MODULES if each.endswith("." + command.replace("-", "_"))]
    for name in named or _MODULES:
        import_module(f"penncloud.cli.{name}").add_to(commands)
    return top


def run(arguments: Sequence[str], connector: Connector | None = None) -> int:
    """Run a `penncloud` command and return its exit code."""
    return run_parser(parser(arguments[0] if arguments else ""), arguments, connector)


def run_parser(
    top: argparse.ArgumentParser, arguments: Sequence[str], connector: Connector | None = None
) -> int:
    """Parse `arguments`, call the `run` function that they select, and return the exit code."""
    pasted = [each for each in arguments if _PASTED.search(each)]
    # With a curly quote in front, a path is relative, and a command could create it.
    is_misread = any(_QUOTED_PATH.match(each) for each in pasted)
    with redirect_stdout(escaping(sys.stdout)), redirect_stderr(escaping(sys.stderr)):
        code = USAGE if is_misread else _run_parser(top, arguments, connector)
        if pasted and code != DONE and not sys.stderr.closed:
            _fail(f"the argument {pasted[0]} contains {first_lookalike(pasted[0])}", code)
    return code


def _run_parser(
    top: argparse.ArgumentParser, arguments: Sequence[str], connector: Connector | None
) -> int:
    try:
        parsed = top.parse_args(arguments)
    except SystemExit as exit_:
        return exit_.code if isinstance(exit_.code, int) else USAGE
    for option in overridden_options(parsed):
        # This is no error, because scripts and PENNCLOUD_OPTIONS override defaults in this way.
        warning = f"{option} was given more than once, and only the last value is used"
        print(f"penncloud: warning: {warning}", file=sys.stderr)
    parsed.connector = connector
    try:
        choose_cloud(parsed, connector.installed_clouds if connector else installed_clouds)
        code: int = parsed.run(parsed)
    except (Unavailable, AgentUnreachable) as error:
        return _fail(_explain_unavailable(error, parsed), UNAVAILABLE)
    except ConfigurationError as error:
        return _fail(error, USAGE)
    except PennCloudError as error:
        return _fail(error, FAILED)
    except KeyboardInterrupt:
        return _fail("interrupted", FAILED)
    except BrokenPipeError:
        # The reader of the output has ended, as in `penncloud kv scan ... | head`.
        sys.stderr.close()
        return FAILED
    except OSError as error:
        if not remedy_for(error):
            raise
        return _fail(error, FAILED)
    finally:
        if data := getattr(parsed, "data", None):
            Layout.at(data).give_to_owner()
    return code


def _explain_unavailable(error: Exception, arguments: argparse.Namespace) -> Exception | str:
    """Return `error`, with a hint if the command has used a local cluster that is stopped."""
    options = vars(arguments)
    if not options.get("data") or options.get("coordinators") or options.get("config"):
        return error
    layout = Layout.at(arguments.data)
    if container.runs(layout.root) and not container.ends_with(layout.root):
        return f"{error}\nThe cloud does not run in this container. {container.HOW_TO_START}"
    pid = layout.agent_pid()
    if pid is None or Path(f"/proc/{pid}").exists():
        return error
    unit = enabled_unit(layout.root) or "penncloud-single"
    # `upgrade` cannot restart a cloud that runs in the foreground.
    detach = ["--detach"] if "rollback" in options else []
    up = shlex.join(["penncloud", "up", *detach, "--data", str(layout.root)])
    return (
        f"{error}\nThe cloud in {layout.root} is not running. Start it with `{up}`, or with"
        f" `systemctl start {unit}` if systemd runs it."
    )


def _fail(error: Exception | str, code: int) -> int:
    if isinstance(error, Exception):
        error = error.text if isinstance(error, CallFailed) else explained(error)
    print(f"penncloud: {error}", file=sys.stderr)
    if container.is_inside() and str(error).endswith(os.strerror(errno.ENOENT)):
        print(container.HOW_TO_COPY, file=sys.stderr)
    report_cause(error)
    return code


def main() -> None:
    arguments = sys.argv[1:]
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.encoding.lower() != "utf-8":
        # A name that the terminal cannot show must not stop the output of a change that is made.
        sys.stdout.reconfigure(errors="replace")
    with loading_code():
        top = parser(arguments[0] if arguments else "")
    if arguments == ["--version"]:
        # Like the commands, this module is loaded only when it is needed.
        refusal_of_upgrade = import_module("penncloud.cli.running.legacy").refusal_of_upgrade
        if refusal := refusal_of_upgrade(top, Path(sys.prefix), Path(f"/proc/{os.getppid()}")):
            sys.exit(_fail(f"nothing was changed: {refusal}", FAILED))
    sys.exit(run_parser(top, arguments))
