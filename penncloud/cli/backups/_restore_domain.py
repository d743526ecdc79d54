"""The part of `penncloud restore` that finds the mail domain for a backup without a configuration."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from penncloud.platform.config import Cluster
from penncloud.services.backups.storage.contents import typed_cells
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.services.mail.backups.saved_domains import find_domains

_DEFAULT: Final = Cluster().domain
_HOW_TO_SET: Final = "run `penncloud settings --set cluster.domain=DOMAIN` after the restore"


def choose_domains(
    repository: Repository,
    manifest: Manifest,
    report: Callable[[str], None],
    ask: Callable[[str], str] | None,
) -> list[str]:
    """Return the domains for a new cloud, the main one first.

    `ask` is None for a script, which goes on with the best guess.
    """
    domains = list(manifest.domains) or _domains_in_data(repository, manifest)
    if ask is not None and not manifest.domains and len(domains) != 1:
        domains = _ask_for(domains or [_DEFAULT], report, ask)
    if not domains:
        print(
            "penncloud: warning: the backup does not tell its mail domain, so the cloud accepts mail only"
            f" for @{_DEFAULT}. If the original had another domain, {_HOW_TO_SET}",
            file=sys.stderr,
        )
        return [_DEFAULT]
    others = f", and its other_domains are {', '.join(domains[1:])}" if domains[1:] else ""
    report(f"Its mail domain is {domains[0]}{others}. If that is wrong, {_HOW_TO_SET}.")
    return domains


def _domains_in_data(repository: Repository, manifest: Manifest) -> list[str]:
    cells = partial(typed_cells, repository, manifest)

    # Many clouds begin with the default, and get their domain later.
    return sorted(find_domains(cells), key=lambda domain: domain == _DEFAULT)


def _ask_for(
    found: Sequence[str], report: Callable[[str], None], ask: Callable[[str], str]
) -> list[str]:
    while True:
        try:
            answer = ask(f"Mail domains of the cloud, the main one first [{', '.join(found)}]: ")
            typed = [each.removeprefix("@") for each in answer.replace(",", " ").split()]
            return [parse_address(f"postmaster@{each}").domain for each in typed or found]
        except BadAddress:
            report("Write domains such as example.org.")
