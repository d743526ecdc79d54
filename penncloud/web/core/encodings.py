"""Asks for the encoding of an uploaded text file that is not Unicode, before anything is stored.

The question is a page of its own, which sends the form again with the field `encoding`.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence
from typing import Annotated, Final

from attrs import frozen
from msgspec import Meta

from penncloud.platform.i18n import tr
from penncloud.services.formats.readings import Reading, UnknownEncoding, chosen_codec, readings_of
from penncloud.web.core.context import WebContext
from penncloud.web.core.endpoints import Refusal
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import MAX_TEXT_BYTES, Form
from penncloud.web.core.request import WebRequest

# The parameter of the API, and its error.
Encoding = Annotated[
    str,
    Meta(
        max_length=40,
        description="The encoding of a file that is not Unicode. By default, it is detected.",
        examples=["windows-1252"],
    ),
]
UNKNOWN_ENCODING: Final = Refusal(409, "unknown_encoding", UnknownEncoding)

# The page with the question holds such a file as Base64. Larger files must be selected again.
MAX_RESENT_BYTES: Final = MAX_TEXT_BYTES // 2
_OWN_FIELDS: Final = ("csrf", "encoding", "resent_file")


@frozen
class TextUpload:
    """A form with a text file. `codec` is the user's choice, and "" if the file is Unicode."""

    form: Form
    data: bytes
    codec: str
    _readings: Sequence[Reading]

    @classmethod
    async def read(
        cls,
        context: WebContext,
        form: Form,
        file: bytes,
        find_readings: Callable[[bytes], Sequence[Reading]] = readings_of,
    ) -> TextUpload:
        """Read a form, or the answer to its question. Raises WebError."""
        try:
            data = file or base64.b64decode(form.text("resent_file", ""), validate=True)
            codec = chosen_codec(form.text("encoding", ""))
        except UnknownEncoding as error:
            raise WebError(400, sentence(error)) from error
        except ValueError as error:
            raise WebError(400, tr("Invalid form data.")) from error
        readings = await context.environment.run_in_thread(find_readings, data) if data else []
        return cls(form, data, codec if readings else "", readings)

    @property
    def needs_question(self) -> bool:
        return bool(self._readings) and not self.codec

    def ask(self, context: WebContext, request: WebRequest, back_url: str) -> bytes:
        """Render the question. Its button "Cancel" leads to `back_url`."""
        resent = [
            (name, value)
            for name, values in self.form.fields.items()
            if name not in _OWN_FIELDS
            for value in values
        ]
        is_resent = len(self.data) <= MAX_RESENT_BYTES
        if is_resent:
            resent.append(("resent_file", base64.b64encode(self.data).decode()))
        return context.page(
            request,
            "encoding_question.html",
            readings=self._readings,
            resent=resent,
            has_file=bool(self.data),  # Only the routes for files take multipart forms.
            needs_file=not is_resent,
            back_url=back_url,
        )
