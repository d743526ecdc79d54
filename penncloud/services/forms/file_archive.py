"""Streams all files that were uploaded to a form as one zip file, with a folder for each answer."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator
from datetime import datetime, tzinfo
from typing import Final

from attrs import define, frozen

from penncloud.services.base.blobs import BlobRef, Blobs, skipping_lost
from penncloud.services.base.rights import Read
from penncloud.services.formats.zip_format import Member, zip_pieces
from penncloud.services.forms.answers import Answers
from penncloud.services.forms.forms import Access, Forms
from penncloud.services.forms.rows import FILES, Answer

_MAX_NAME_CHARS: Final = 50


@frozen
class FileArchive:
    _forms: Forms
    _answers: Answers

    def pieces(self, access: Access[Read], zone: tzinfo) -> AsyncGenerator[bytes]:
        """Yield the zip file. Raises NotAllowed, Unavailable."""
        return zip_pieces(self._members(access, zone))

    async def _members(self, access: Access[Read], zone: tzinfo) -> AsyncIterator[Member]:
        row = self._forms.row(access.form.id)
        questions = [each.id for each in access.form.design.questions if each.kind == "file"]
        async for page in self._answers.pages(access):
            people = await self._forms.people.identify(x.author for x in page if x.author)
            for answer in page:
                folder = _folder_name(answer, answer.name or people[answer.author].label, zone)
                for number, question in enumerate(questions, 1):
                    # An answer has the names of its files.
                    is_uploaded = question in answer.values
                    file = await row.get(FILES[answer.id, question]) if is_uploaded else None
                    if file is None:
                        continue
                    # Two files of one answer can have the same name.
                    name = f"{number} {file.name}" if len(questions) > 1 else file.name
                    content = _Content(self._forms.blobs, file.blob)
                    modified = answer.edited_s or answer.created_s
                    yield Member(
                        f"{folder}/{name}", content.read(), modified, is_withdrawn=content.is_lost
                    )


@define
class _Content:
    """The content of a file, which its author can replace during the download."""

    _blobs: Blobs
    _blob: BlobRef
    _is_complete: bool = False

    async def read(self) -> AsyncGenerator[bytes]:
        with skipping_lost():
            async for piece in self._blobs.read(self._blob):
                yield piece
            self._is_complete = True

    def is_lost(self) -> bool:
        return not self._is_complete


def _folder_name(answer: Answer, author: str, zone: tzinfo) -> str:
    day = datetime.fromtimestamp(answer.created_s, zone).date()
    return f"{day} {author[:_MAX_NAME_CHARS].replace('/', '-')} {answer.short_id}"
