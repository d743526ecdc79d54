"""Declares the conversions of stored data."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Final

from penncloud.services.base.declarations import Feature, Inheritance
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import Conversion, Migration
from penncloud.services.common import Common
from penncloud.services.migrations.calendars import CalendarsConverter
from penncloud.services.migrations.contacts import ContactsConverter
from penncloud.services.migrations.converter import Converter
from penncloud.services.migrations.files import FilesConverter
from penncloud.services.migrations.identity import IdentityConverter
from penncloud.services.migrations.mail import MailConverter
from penncloud.services.migrations.old_data import OLD_DATA, OldData

# In the order in which they run.
_CONVERTERS: Final = (
    IdentityConverter,
    FilesConverter,
    MailConverter,
    CalendarsConverter,
    ContactsConverter,
)


class MigrationsFeature(Feature):
    """The feature that converts the stored data of all others."""

    name = "migrations"

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self._old_data = OldData(common, lambda: self._converters)

    @cached_property
    def _converters(self) -> Sequence[Converter]:
        common = self._common
        return [each(common) for each in _CONVERTERS if common.has_feature(each.feature)]

    def inheritance(self) -> Inheritance:
        return Inheritance()

    def jobs(self) -> Mapping[JobKind, Handler]:
        jobs: dict[JobKind, Handler] = {OLD_DATA: self._old_data.repeat}
        for converter in self._converters:
            jobs.update(converter.jobs())
        return jobs

    def migrations(self) -> Mapping[Migration, Conversion]:
        return {NEW_FORMATS: self._convert_finalized}

    async def convert_old_data(self, only_owner: str = "") -> None:
        if only_owner:
            await self._old_data.convert_copy(only_owner)
        else:
            await self._old_data.convert()

    async def _convert_finalized(self, owner: str) -> None:
        for converter in self._converters:
            await converter.convert_finalized(owner)
