"""Restores the data of one user or group into a running cloud. Each feature does its part.

The services read the backup as a table, see `saved_table`. The backup is never changed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping
from contextlib import closing, contextmanager, suppress

from twisted.internet.defer import CancelledError

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name
from penncloud.services.backups.storage.backup_cells import table_of_backup
from penncloud.services.backups.storage.checking import hash_of
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.backups.storage.restore import check_data_version
from penncloud.services.backups.storage.saved_table import OnDamage, refuse_damage
from penncloud.services.base.declarations import Feature, convert_old_data
from penncloud.services.base.restoration import Restoration
from penncloud.services.common import Common
from penncloud.services.identity.accounts import Account, NoSuchAccount
from penncloud.services.identity.cloud_settings import find_renamed
from penncloud.services.identity.groups import find_group, find_owner, is_same_owner
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.rows import Group


class DifferentOwner(PennCloudError):
    """A name has had another owner since the backup, who may be another person or team."""


@contextmanager
def open_saved_cloud(
    cloud: Common, repository: Repository, manifest: Manifest, on_damage: OnDamage = refuse_damage
) -> Iterator[Common]:
    """Yield the services with the data of a backup. Raises DataTooNew."""
    with suppress(BackupDamaged):  # The table reports it.
        check_data_version(repository, manifest, cloud.features)
    with closing(table_of_backup(repository, manifest, on_damage)) as table:
        yield type(cloud)(table, cloud.environment, cloud.cluster)


def saved_hashes(
    repository: Repository, manifest: Manifest
) -> Callable[[bytes, bytes], bytes | None]:
    """Return a function for `Restoration.saved_hash`. It finds nothing in a backup without indexes."""
    cells = repository.indexed([each for each in manifest.tablets if each.index is not None])

    def find(row: bytes, col: bytes) -> bytes | None:
        with suppress(BackupDamaged):
            if cell := cells.get(row, col):
                return hash_of(cell)
        return None

    return find


async def restore_parts(
    cloud: Common,
    saved: Common,
    actor: str,
    owner: str,
    parts: Mapping[str, Restoration],
    *,
    into_new_owner: bool = False,
) -> AsyncIterator[str]:
    """Restore one owner's data from a backup, feature by feature, yielding each finished feature's name.

    Raises NoSuchAccount, DifferentOwner, Unavailable.

    `parts` is keyed by the names of the features. `into_new_owner` allows giving the data to another user or
    group with the same name.
    """
    unconverted = await _convert(saved, owner)
    await _check_owner(cloud, saved, owner)
    if not into_new_owner:
        await _check_same_person(cloud, saved, owner)
    await cloud.audit.record(actor, "restore from backup", owner)
    is_new_owner = not await _is_same_owner(cloud, saved, owner)
    features = {x.name: (x, old) for x, old in zip(cloud.features, saved.features, strict=True)}
    for name, restoration in parts.items():
        feature, old = features[name]
        restoration.actor = actor
        restoration.is_new_owner = is_new_owner
        if unconverted:
            restoration.add("some data in the format of an earlier release", unconverted)
            unconverted = ""
        try:
            await feature.restore(old, restoration)
        except QuotaExceeded as error:
            restoration.add(f"the rest of {name}", str(error))
        yield name


async def not_restored(
    cloud: Common, saved: Common, owner: str, only: Collection[str] | None
) -> list[str]:
    """List the data in the backup that the owner still lacks, for all features or `only` the named ones."""
    names: list[str] = []
    for feature, old in zip(cloud.features, saved.features, strict=True):
        if only is None or feature.name in only:
            names += await feature.not_restored(old, owner)
    return list(dict.fromkeys(names))


async def _convert(saved: Common, owner: str) -> str:
    """Convert an owner's old data in a backup. Return why a part of it cannot be converted, or ""."""
    try:
        await convert_old_data(saved.features, owner)
    except CancelledError:
        raise
    except Exception as error:  # noqa: BLE001 - the other data is restored
        return str(error) or type(error).__name__
    return ""


async def _check_owner(cloud: Common, saved: Common, owner: str) -> None:
    """Raise NoSuchAccount unless both the backup and the cloud have this user or group."""
    name = account_name(owner)
    is_saved = await _exists(saved, owner)
    if not is_saved and (key := await find_renamed(saved.table, owner)):
        later = owner  # In the backup, it is no key.
        raise NoSuchAccount(
            f"the backup's user {later} was first named {key}. Create {key}, restore that user with"
            f" --into-new-owner, and then rename the user to {later}"
        )
    if not is_saved:
        raise NoSuchAccount(f"the backup has no user or group {name}; an older one may have it")
    if not await _exists(cloud, owner):
        raise NoSuchAccount(
            f"the cloud has no user or group {name}; create it first, after `penncloud user release`"
            " if it was deleted, and then restore with --into-new-owner"
        )
    if (present := await find_owner(cloud.table, owner)) and present.is_leaving:
        # The restored data would be erased with the rest.
        raise NoSuchAccount(
            f"{name} has been deleted. Undo that with `penncloud user delete {name} --cancel`; or erase,"
            " release and create the name, and then restore with --into-new-owner"
        )


async def _check_same_person(cloud: Common, saved: Common, owner: str) -> None:
    """Raise DifferentOwner unless a name is known to belong to the same person or group as in the backup."""
    present, old = await find_owner(cloud.table, owner), await find_owner(saved.table, owner)
    if type(present) is type(old) and await _is_same_owner(cloud, saved, owner):
        return
    if _external_ids(present) & _external_ids(old):
        return
    old_kind, kind = ("user" if isinstance(x, Account) else "group" for x in (old, present))
    name = account_name(owner)
    raise DifferentOwner(
        f"the {kind} {name} was created separately from the {old_kind} {name} in the backup, so the"
        " name may belong to somebody else now. Nothing was changed. If the present owner should get"
        " this data, add --into-new-owner"
    )


async def _is_same_owner(cloud: Common, saved: Common, owner: str) -> bool:
    if not await is_same_owner(cloud.table, saved.table, owner):
        return False
    if await find_group(saved.table, owner) is None:
        return True
    # A group has no time of creation, so only a common account shows that it is of the same cloud.
    users = [each async for each in saved.accounts.names()]
    for user in users:
        if await is_same_owner(cloud.table, saved.table, user):
            return True
    return not users


def _external_ids(owner: Account | Group | None) -> set[tuple[str, str]]:
    """Return the ids by which an LDAP directory or an identity provider recognizes a person."""
    ids = set()
    if isinstance(owner, Account):
        if owner.ldap_id:
            ids.add(("", owner.ldap_id))
        if owner.link and owner.link.subject:
            ids.add((owner.link.issuer, owner.link.subject))
    return ids


async def _exists(cloud: Common, owner: str) -> bool:
    return await cloud.accounts.exists(owner) or await find_group(cloud.table, owner) is not None


def can_restore(feature: type[Feature]) -> bool:
    return feature.restore is not Feature.restore
