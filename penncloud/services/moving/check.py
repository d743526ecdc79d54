"""Verifies a migration: a destination that adds nothing, but looks for each item as its user would."""

from __future__ import annotations

from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.imports.checker import Checker
from penncloud.services.mail.imports.source import Source
from penncloud.services.moving.checked_files import CheckedFiles
from penncloud.services.moving.checked_objects import CheckedObjects
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.moved_files import USUAL_CONVENTIONS, Conventions


class Check(Destination):
    """Verifies an import: counts the items that are present, and reports why the others are not.

    It finds an item by reading the account. Marks only tell why one is not there, or where it has gone.
    It notes in `missing` which mail another run should bring.
    """

    is_check = True

    async def _take_mail(self, mail: MailFeature, source: Source) -> None:
        missing = {} if self.missing is None else self.missing
        await Checker(self.common, mail.mailbox(self.owner), self.ledger, source, missing).run()

    def objects_from(self, source: str) -> CheckedObjects:
        return CheckedObjects(self.common, self.owner, self.ledger, source)

    def files_from(self, source: str, conventions: Conventions = USUAL_CONVENTIONS) -> CheckedFiles:
        return CheckedFiles(self.common, self.owner, self.ledger, source, conventions)
