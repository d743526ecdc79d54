"""Builds the `Origin` from which one person's data is migrated.

Every server loads this module, and few need the readers.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from attrs import frozen

from penncloud.platform.http.outside_http import OutsideHttp
from penncloud.platform.i18n import tr
from penncloud.services.base.records import name_of
from penncloud.services.common import Common
from penncloud.services.files.feature import FilesFeature
from penncloud.services.formats.ledger import Kind
from penncloud.services.formats.sources import SourceError
from penncloud.services.identity.accounts import find_identity
from penncloud.services.mail.imports.logins import Password
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.origin import Amount, Origin
from penncloud.services.moving.plans.rows import (
    LIST_ROW,
    MIGRATIONS,
    PEOPLE,
    PROGRESS_ROWS,
    PersonState,
    StoredMigration,
)
from penncloud.services.moving.plans.systems import (
    DavServer,
    Export,
    ImapServer,
    OldSystem,
    OutlookFiles,
    TakeoutExport,
    is_outlook_file,
)

if TYPE_CHECKING:
    from penncloud.services.moving.locations import InFiles


class _OnlyGrantee:
    """An import source with no data, for a Nextcloud group that is migrated only to receive shares."""

    async def survey(self) -> Mapping[Kind, Amount]:
        return {}

    async def copy_to(self, destination: Destination) -> None:
        return


def guard(common: Common) -> OutsideHttp:
    return common.outside.http(common.http.private_calendar_networks, "private_calendar_networks")


async def check_export(common: Common, migration: StoredMigration, export: Export) -> None:
    """Raise SourceError unless the uploaded export exists and the user who supplied it may download it."""
    await (await _location(common, migration, export.names)).check()


async def make_origin(
    common: Common,
    migration: StoredMigration,
    system: OldSystem,
    person: PersonState,
    password: str,
) -> Origin:
    """Return the `Origin` that reads one person's data from the old system. Raises SourceError."""
    maker = _OriginMaker(common, migration, person)
    if isinstance(system, ImapServer):
        return maker.imap(system, password)
    if isinstance(system, DavServer):
        return await maker.dav(system, password) if password else _OnlyGrantee()
    if isinstance(system, TakeoutExport):
        return await maker.takeout(system)
    return await maker.outlook(system)


@frozen
class _OriginMaker:
    _common: Common
    _migration: StoredMigration
    _person: PersonState

    def imap(self, server: ImapServer, password: str) -> Origin:
        from penncloud.services.moving.imap_origin import ImapOrigin

        return ImapOrigin(
            environment=self._common.environment,
            guard=guard(self._common),
            host=server.host,
            port=server.port,
            name=self._person.login,
            login=Password(password) if password or server.login is None else server.login,
            tls=server.tls,
            labels=server.labels,
        )

    async def dav(self, server: DavServer, password: str) -> Origin:
        from penncloud.services.moving.dav.origin import DavOrigin

        people = await PROGRESS_ROWS.open(self._common.table, self._migration.id).values(PEOPLE)
        return DavOrigin(
            self._common.environment,
            guard(self._common),
            server.url,
            self._person.login,
            password,
            names={f"group:{x.login}" if x.is_group else x.login: x.name for x in people},
            # During a correction, the migration still has the previous place.
            former_urls=self._migration.with_place(server.place).former_places,
        )

    async def takeout(self, export: TakeoutExport) -> Origin:
        from penncloud.services.moving.takeout.origin import TakeoutOrigin

        login = self._person.login
        address = login if "@" in login else f"{login}@{self._common.cluster.domain}"
        return TakeoutOrigin(
            self._common.environment,
            await _location(self._common, self._migration, export.names),
            labels=export.labels,
            person="" if await self._is_alone() else address,
            addresses=[address],
        )

    async def outlook(self, files: OutlookFiles) -> Origin:
        from penncloud.services.moving.outlook.origin import OutlookOrigin

        names, login = files.names, self._person.login
        if not files.is_one_file:
            names += (login if is_outlook_file(login) else f"{login}.pst").split("/")
        elif not await self._is_alone():
            raise SourceError(
                tr("a PST file is for one person; choose a folder with a file for each")
            )
        location = await _location(self._common, self._migration, names)
        return OutlookOrigin(self._common.environment, location)

    async def _is_alone(self) -> bool:
        """Return whether the migration is for one person, who then gets the export no matter who made it."""
        table, migration = self._common.table, self._migration
        people = await PROGRESS_ROWS.open(table, migration.id).take(PEOPLE, 2)
        present = await LIST_ROW.open(table).get(MIGRATIONS[migration.id], migration)
        return len(people) == 1 and not present.was_for_several


async def _location(common: Common, migration: StoredMigration, names: list[str]) -> InFiles:
    from penncloud.services.moving.locations import InFiles

    holder = name_of(migration.holder)
    if await find_identity(common.table, holder) != migration.holder:
        raise SourceError(tr("the account that had the export has been deleted"))
    return InFiles(common.feature(FilesFeature).files, holder, names)
