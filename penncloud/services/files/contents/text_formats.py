"""How a text is stored in a file: charset, byte order mark and line ends. Editing keeps all three."""

from __future__ import annotations

import re
from collections import defaultdict, deque
from contextlib import suppress
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.platform.text.decoding import byte_order_mark, find_codec
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.formats.readings import (
    CODECS,
    Reading,
    charset_name,
    continued_codec,
    readings_of,
)

_LINE_END: Final = re.compile(r"\r\n?|\n")


class NotEditable(FilesError):
    """The file is no text, is too large, or would be damaged by editing. The message tells which."""


class NotInCharset(FilesError):
    """The text has a character that the charset of its file lacks."""


@frozen
class StoredText:
    """The content of a text file. `raw` has the line ends of the file."""

    raw: str = ""
    codec: str = "utf-8"
    mark: bytes = b""

    @classmethod
    def decode(cls, data: bytes, codec: str = "") -> StoredText:
        """Decode a file's bytes, by default in the detected charset.

        Raises NotEditable unless encoding the text gives the same bytes again.
        """
        mark = byte_order_mark(data)
        found = find_codec(data, codec)
        raw = data[len(mark) :].decode(found, "replace")
        if "\ufffd" in raw and not codec:
            # The editor has to open, because the user chooses the charset there.
            for other in readings_of(data)[1:]:
                with suppress(NotEditable):
                    return cls.decode(data, other.codec)
        if "\0" in raw:
            raise NotEditable(tr("this is not a text file"))
        if mark + raw.encode(found, "replace") != data:
            raise NotEditable(
                tr(
                    "this file has bytes that are not valid {charset}, and editing would change them",
                    charset=charset_name(found),
                )
            )
        return cls(raw, found, mark)

    @property
    def text(self) -> str:
        """The text with a line feed at the end of each line, as browsers edit it."""
        return _with_line_feeds(self.raw)

    @property
    def data(self) -> bytes:
        return self.mark + self.raw.encode(self.codec)

    @property
    def charset(self) -> str:
        return charset_name(self.codec)

    def read_as(self, codec: str) -> tuple[StoredText, list[Reading]]:
        """Decode the same bytes in the codec of one of their readings; return those too.

        Raises NotEditable.
        """
        if self.codec.startswith("utf-"):
            return self, []
        chosen = self.decode(self.data, codec) if codec in CODECS else self
        return chosen, readings_of(self.data, chosen.codec)

    def continuing(self, earlier: str, codec: str) -> StoredText:
        """Return the text in the file's previous charset, if that keeps more of the `earlier` words."""
        with suppress(NotEditable):
            return self.decode(self.data, continued_codec(self.data, earlier, codec))
        return self

    def in_utf8(self) -> StoredText:
        """Return the text with its charset changed to UTF-8, unless it already has a Unicode encoding."""
        return self if self.codec.startswith("utf-") else evolve(self, codec="utf-8")

    def encode(self, text: str) -> bytes:
        """Encode an edited text in this file's format. Raises NotEditable, NotInCharset."""
        if "\0" in text:
            raise NotEditable(tr("text cannot contain the NUL character"))
        try:
            return self.mark + self._with_line_ends(_with_line_feeds(text)).encode(self.codec)
        except UnicodeEncodeError as error:
            missing = error.object[error.start].encode("utf-8", "replace").decode()
            raise NotInCharset(
                tr(
                    "this file is in {charset}, which has no “{character}”",
                    charset=self.charset,
                    character=missing,
                )
            ) from error

    def _with_line_ends(self, text: str) -> str:
        """Give unchanged lines the ends that they have, and others the most common one."""
        pairs = self.raw.count("\r\n")
        counts = {
            "\n": self.raw.count("\n") - pairs,
            "\r\n": pairs,
            "\r": self.raw.count("\r") - pairs,
        }
        usual = max(counts, key=counts.__getitem__)
        if counts[usual] == sum(counts.values()):
            return text.replace("\n", usual)
        ends = _LINE_END.findall(self.raw)
        old, (*new, last) = self.text.split("\n")[:-1], text.split("\n")
        # The lines before and after all changes are matched by position, because many lines are equal.
        head = _equal_lines(old, new)
        tail = _equal_lines(old[head:][::-1], new[head:][::-1])
        between: defaultdict[str, deque[str]] = defaultdict(deque)
        for index in range(head, len(old) - tail):
            between[old[index]].append(ends[index])
        changed = new[head : len(new) - tail]
        middle = [between[line].popleft() if between.get(line) else usual for line in changed]
        chosen = [*ends[:head], *middle, *ends[len(ends) - tail :]]
        for index in range(1, len(new)):
            if chosen[index - 1] == "\r" and not new[index] and chosen[index] == "\n":
                chosen[index] = "\r\n"  # CR followed by LF would be read as one line end.
        return "".join(map(str.__add__, new, chosen, strict=False)) + last


def _equal_lines(old: list[str], new: list[str]) -> int:
    """Return the number of lines before the first difference."""
    differences = (
        index for index, pair in enumerate(zip(old, new, strict=False)) if pair[0] != pair[1]
    )
    return next(differences, min(len(old), len(new)))


def _with_line_feeds(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")
