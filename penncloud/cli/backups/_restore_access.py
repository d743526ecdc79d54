"""`penncloud restore --access-only`: list or reopen the access that a restore on a new machine has closed."""

from __future__ import annotations

import argparse

from penncloud.cli._cloud import with_cloud
from penncloud.cli._command import DONE, FAILED, actor
from penncloud.cli._progress import printable
from penncloud.cli.backups._restore_steps import choices_of, naming_damage
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.storage.access import SavedAccess
from penncloud.services.backups.storage.reopening import Reopening, find_closed
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.cloud import Cloud


def restore_access(arguments: argparse.Namespace, repository: Repository) -> int:
    if arguments.user or arguments.replace or arguments.name or arguments.new_passwords:
        raise ConfigurationError(
            "--access-only takes no --user, --replace, --name or --new-passwords"
        )
    reopened = choices_of(arguments).reopened

    async def run(cloud: Cloud) -> int:
        closed = await find_closed(cloud.table)
        manifest = repository.manifest(closed.backup)
        if manifest.digest != closed.digest:
            raise ConfigurationError(f"{repository.label} is not the target that was restored")
        with naming_damage(repository, manifest):
            cells = repository.all_cells(manifest.name, manifest.tablets)
            saved = SavedAccess(repository, manifest, cloud.features, cells)
        reopening = Reopening(cloud.table, saved, closed)
        remaining = await reopening.consequences(reopened)
        if arguments.dry_run or not reopened:
            for each in remaining:
                print(printable(each.text))
            print(
                f"Closed: {len(remaining):,}. Nothing was changed; --reopen takes the names in brackets."
            )
            return DONE
        skipped = await reopening.reopen(reopened, cloud.audit, actor())
        for name in skipped:
            print(
                f"Not reopened, because it was changed, revoked or deleted since: {printable(name)}"
            )
        print(f"Reopened {', '.join(sorted(reopened))}. Still closed: {len(remaining):,}.")
        return FAILED if skipped else DONE

    return with_cloud(arguments, run)
