"""The destination of a migration: the local account or group to which an origin hands its data."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from penncloud.platform.i18n import message_of
from penncloud.services.common import Common
from penncloud.services.formats.ledger import Ledger
from penncloud.services.formats.sources import Skipped
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.imports.source import MissingMail, Source
from penncloud.services.moving.moved_files import USUAL_CONVENTIONS, Conventions, MovedFiles, Reader
from penncloud.services.moving.moved_objects import MovedObjects


class Destination:
    """The receiving side of an import: stores one owner's mail, files, events and contacts, each once.

    A repeated import takes the changes of the old system. It brings back nothing that was deleted or moved
    here, and undoes no change. Nobody is invited or notified. The methods raise QuotaExceeded, Unavailable,
    and the other errors of what they read.

    With the `missing` mail that a `Check` has found, it brings just that mail, and skips no other item.

    Each item is reported to the `ledger`, even if it is refused or `Unreadable`.
    """

    # If this is true, an origin must store nothing.
    is_check: ClassVar[bool] = False

    def __init__(
        self, common: Common, owner: str, ledger: Ledger, missing: MissingMail | None = None
    ) -> None:
        self.missing = missing
        self.common = common
        self.owner = owner
        self.ledger = ledger
        self.objects = self.objects_from("")
        self._files = self.files_from("")

    @property
    def trusts_checkpoints(self) -> bool:
        """Whether this run may skip data that an earlier import completed. Checks and repairs may not."""
        return self.missing is None and not self.is_check

    def objects_from(self, source: str) -> MovedObjects:
        """Return the importer of calendars and contacts for one old system."""
        return MovedObjects(self.common, self.owner, self.ledger, source)

    def files_from(self, source: str, conventions: Conventions = USUAL_CONVENTIONS) -> MovedFiles:
        """Return the importer of files and folders for one old system. Others can have the same paths."""
        return MovedFiles(self.common, self.owner, self.ledger, source, conventions)

    async def add_mail(self, source: Source) -> None:
        mail = self.common.feature(MailFeature)
        try:
            await mail.shared.check_owner(self.owner)
        except NoSuchAccount as error:
            self.ledger.leave_out("mail", Skipped(self.owner, message_of(error)))
        else:
            await self._take_mail(mail, source)

    async def _take_mail(self, mail: MailFeature, source: Source) -> None:
        importer = mail.importer(self.owner, self.ledger)
        if self.missing is None:
            await importer.run(source)
        else:
            await importer.bring(source, self.missing)

    async def add_folder(self, path: Sequence[str], modified: float | None) -> None:
        await self._files.add_folder(path, modified)

    async def set_folder_times(self) -> None:
        """Give the imported folders their original times. Call this after the last `add_file`."""
        await self._files.set_folder_times()

    async def add_file(
        self,
        path: Sequence[str],
        size: int,
        modified: float | None,
        read: Reader,
        version: str = "",
        *,
        namesakes: int = 0,
    ) -> None:
        """Import a file, creating its parent folders.

        `read` is called at most once, and only if size, time or `version` are new.
        """
        await self._files.add_file(path, size, modified, read, version, namesakes=namesakes)

    async def add_calendar(self, title: str, data: bytes, position: str) -> None:
        """Add the events and tasks of an iCalendar file. The title "" is that of the default calendar."""
        await self.objects.add_calendar(title, data, position)

    async def add_contacts(self, title: str, data: bytes, position: str) -> None:
        """Add the contacts of a vCard or CSV file. The title "" is that of the default address book."""
        await self.objects.add_contacts(title, data, position)
