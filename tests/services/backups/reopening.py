"""Reopens the access that a restore has closed."""

from penncloud.services.backups.storage.access import SavedAccess
from penncloud.services.backups.storage.reopening import Reopening, find_closed


def reopen(cloud, wait, repository, *reopened):
    manifest = repository.latest()
    cells = repository.all_cells(manifest.name, manifest.tablets)
    saved = SavedAccess(repository, manifest, cloud.features, cells)
    reopening = Reopening(cloud.table, saved, wait(find_closed(cloud.table)))
    return wait(reopening.reopen(reopened, cloud.audit, "root"))
