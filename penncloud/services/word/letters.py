"""Fills the fields of a Word file once for each row of a table, in a confined process."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.previews.renderer import CannotRender, Renderer
from penncloud.services.word.findings import PROBLEMS
from penncloud.services.word.letter_protocol import LettersRequest, LettersResponse
from penncloud.services.word.word_files import CannotOpen, check_size


async def make_letters(
    renderer: Renderer,
    client: str,
    content: bytes,
    headings: Sequence[str],
    rows: Sequence[Sequence[str]],
) -> tuple[LettersResponse, bytes]:
    """Return the fields of a Word file, and one file with a letter for each row.

    The caller has to check the fields: one without a heading stays empty.
    Raises CannotOpen, RenderingFailed, QueueFull.
    """
    check_size(len(content))
    request = msgspec.json.encode(LettersRequest(headings, rows))
    try:
        output = await renderer.render(client, "letters", "", stream_of(request, b"\n", content))
        line, _, file = output.partition(b"\n")
        response = msgspec.json.decode(line, type=LettersResponse)
    except (CannotRender, msgspec.DecodeError) as error:
        raise CannotOpen(
            tr("these letters are too large for one document; split the table")
        ) from error
    if response.problem:
        raise CannotOpen(PROBLEMS[response.problem])
    if response.has_notes:
        raise CannotOpen(tr("letters cannot have footnotes or endnotes"))
    return response, file
