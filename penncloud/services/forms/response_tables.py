"""Offers the responses to a form to the imports of tables."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from datetime import tzinfo
from typing import Final
from urllib.parse import urlsplit

from attrs import frozen

from penncloud.platform.i18n import Size, message_of, tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import NotAllowed, Read
from penncloud.services.common import Common
from penncloud.services.cooperation import ResponseLinks, TableSource
from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.formats.tables.person_fields import EMAIL, is_bare_address
from penncloud.services.formats.tables.sources import TableFile, file_of_rows
from penncloud.services.forms.forms import Access, Forms, NoSuchForm
from penncloud.services.identity.accounts import is_valid_name

_PATH: Final = re.compile(r"/forms/([^/]+)(?:/.*)?")
# The columns of `FormsFeature.as_rows`, unless the form is anonymous.
_USERNAME: Final = 2
_ADDRESS: Final = 3
# The pages that import tables list these. Other forms are imported by their links.
_MAX_LISTED_OWNERS: Final = 20
_MAX_LISTED_PER_OWNER: Final = 20
_OWNERS_AT_ONCE: Final = 4


@frozen
class ResponseTables(TableSource, ResponseLinks):
    """Reads the table that the form's page offers as a download, for those who may download it."""

    _common: Common
    _forms: Forms
    _as_rows: Callable[[Access[Read], tzinfo], AsyncIterator[Sequence[Sequence[object]]]]

    async def read(self, user: str, url: str, zone: tzinfo, max_bytes: int) -> TableFile | None:
        path = _PATH.fullmatch(urlsplit(url).path)
        if path is None or not self._common.parts.is_on("forms"):
            return None
        data = bytearray()
        try:
            access = await self._forms.open(user, path[1])
            async for page in self._as_rows(access, zone):
                rows = [list(each) for each in page]
                if not access.form.design.is_anonymous:
                    self._add_addresses(access, rows if data else rows[1:])
                data += file_of_rows(rows)
                if len(data) > max_bytes:
                    size = Size(max_bytes)
                    raise NotATable(tr("the table is larger than {size}; split it", size=size))
        except (NoSuchForm, NotAllowed) as error:
            raise NotATable(message_of(error)) from error
        return TableFile(bytes(data))

    async def answered_forms(self, user: str) -> Mapping[str, str]:
        if not self._common.parts.is_on("forms"):
            return {}
        owners = [user, *await self._common.groups.of(user)][:_MAX_LISTED_OWNERS]
        found = await gather_limited(_OWNERS_AT_ONCE, (self._owned(user, each) for each in owners))
        return {link: title for each in found for link, title in each.items()}

    async def _owned(self, user: str, owner: str) -> dict[str, str]:
        try:
            forms, _ = await self._forms.owned(user, owner, "", _MAX_LISTED_PER_OWNER)
        except NotAllowed:  # The user has just left the group.
            return {}
        group = "" if owner == user else f" ({owner})"
        return {
            f"/forms/{each.form.id}": each.form.design.title + group
            for each in forms
            if each.form.kind == "form" and each.totals.answers and not each.is_sealed
        }

    def _add_addresses(self, access: Access[Read], rows: Sequence[list[object]]) -> None:
        """Fill in missing addresses. Users are not asked for one, and visitors can leave it out."""
        design = access.form.design
        first_question = _ADDRESS + 1 + access.has_waiting
        asking = [
            index
            for index, each in enumerate(design.questions, first_question)
            if EMAIL.hinted.heading(each.title)
        ]
        for row in rows:
            if row[_ADDRESS]:
                continue
            if is_valid_name(str(row[_USERNAME])):
                row[_ADDRESS] = f"{row[_USERNAME]}@{self._common.cluster.domains[0]}"
            else:
                answers = (str(row[index]) for index in asking)
                row[_ADDRESS] = next(filter(is_bare_address, answers), "")
