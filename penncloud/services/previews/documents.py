"""Extracts the text of documents, for the search. This code runs only in `render_child`.

Starting a process takes longer than reading most documents, so one process reads several. Its input is a line
with a JSON list of `[extension, size]`, followed by the contents. Its output is a list in MessagePack with
`[text, problem]` for each document, or nil if there was no time left to begin it. The text is in UTF-8.
"""

from __future__ import annotations

import codecs
import re
import time
from collections.abc import Callable, Iterator
from html.parser import HTMLParser
from io import BytesIO
from typing import Any, Final
from zipfile import ZipFile

import msgspec

from penncloud.platform.text.charset_labels import codec_of
from penncloud.platform.text.decoding import decode, marked_charset
from penncloud.services.formats.rtf import read_rtf
from penncloud.services.previews import office

# The text of one document has to fit into a cell of the store.
MAX_TEXT_BYTES: Final = 1_000_000
HTML: Final = frozenset({"html", "htm", "xhtml"})
# CPU time after which the rest of a document is left out, and after which no other one is begun.
MAX_DOCUMENT_S: Final = 5.0
_MAX_RESULT_BYTES: Final = 4 * MAX_TEXT_BYTES
_PIECE_CHARS: Final = 64 * 1024
_HEAD_BYTES: Final = 1024
_ZIP: Final = b"PK\x03\x04"
_FLAT_DOCUMENTS: Final = frozenset({"fodt", "fods", "fodp", "fodg"})
_CHARSET: Final = re.compile(rb"""<meta[^<>]+charset\s*=\s*["']?([\w:.-]+)""", re.IGNORECASE)
# Exports and logs use single control characters to fill or to separate fields. Binary data has many kinds.
_CONTROL: Final = re.compile(r"[\0-\x08\x0e-\x1a\x1c-\x1f\x7f]")
_MAX_KINDS_OF_CONTROLS: Final = 3
# Soft hyphens, PDFium's mark for a hyphen at the end of a line, and the colours of terminals.
_WITHIN_WORDS: Final = re.compile(r"[\xad\ufffe]|\x1b\[[0-9;]{0,30}[A-Za-z]")
_BASE64_CHARS: Final = 200
# Control characters, and pictures or keys in Base64.
_NO_WORDS: Final = re.compile(rf"[\0-\x1f\x7f-\x9f]|[A-Za-z0-9+/]{{{_BASE64_CHARS},}}")
_INLINE_TAG: Final = re.compile(
    r"[abisu]|abbr|bd[io]|big|cite|code|del|em|font|ins|kbd|mark|small|span|strong|var|wbr"
)


class _NoText(Exception):
    """The file has no text, or its format is not supported."""


def load_reader(request: bytes, confine: Callable[[], None]) -> Callable[[bytes], bytes]:
    """Import the libraries that a batch of documents needs, and return a function that extracts the text.

    It calls `confine` before a library in C gets a document. Texts come first, because their charsets
    need imports, which are impossible afterwards.

    The module docstring describes the request.
    """
    start = request.index(b"\n") + 1
    documents = []
    for extension, size in msgspec.json.decode(request[:start], type=list[tuple[str, int]]):
        documents.append((extension, memoryview(request)[start : start + size]))
        start += size
    heads = [(extension, bytes(content[:_HEAD_BYTES])) for extension, content in documents]
    if any(_is_pdf(*each) for each in heads):
        import pypdfium2  # noqa: F401 - see above
    for codec in ("cp437", "utf-16-le"):  # of names in ZIP files, and of PDFium
        codecs.lookup(codec)
    needs_library = [
        _is_pdf(extension, head) or head.startswith(_ZIP) or extension in _FLAT_DOCUMENTS
        for extension, head in heads
    ]

    def read_all(_: bytes) -> bytes:
        results: list[tuple[bytes, str] | None] = [None] * len(documents)
        end_s, size = time.process_time() + MAX_DOCUMENT_S, 0
        for number in sorted(range(len(documents)), key=needs_library.__getitem__):
            if needs_library[number]:
                confine()
            extension, content = documents[number]
            text, problem = read_text(extension, bytes(content))
            results[number] = text, problem
            size += len(text)
            if time.process_time() > end_s or size > _MAX_RESULT_BYTES:
                break
        return msgspec.msgpack.encode(results)

    return read_all


def read_text(extension: str, content: bytes) -> tuple[bytes, str]:
    """Return a document's text as one line, or an empty text and the reason.

    Of a long or damaged document, this is the beginning.
    """
    end_s = time.process_time() + MAX_DOCUMENT_S
    pieces: list[str] = []
    size, problem = 0, "this file has no text"
    try:
        for piece in _read(extension, content):
            pieces.append(re.sub(r"\s\s+", " ", piece))
            size += len(pieces[-1])
            if size > MAX_TEXT_BYTES or time.process_time() > end_s:
                break
    except office.Encrypted:
        problem = "this file is password-protected"
    except Exception:  # noqa: BLE001 - libraries raise anything for damaged files
        problem = "this file is damaged, or its format is not supported"
    words = "".join(pieces).split()
    # Few texts have anything to remove, and the patterns take most of the time.
    if not all(map(str.isprintable, words)) or max(map(len, words), default=0) >= _BASE64_CHARS:
        words = _NO_WORDS.sub(" ", _WITHIN_WORDS.sub("", " ".join(words))).split()
    text = " ".join(words).encode("utf-8", "ignore")[:MAX_TEXT_BYTES]
    return text, "" if text else problem


def _read(extension: str, content: bytes) -> Iterator[str]:
    """Yield a document's text in pieces. The content decides the format, as extensions can be wrong."""
    if content.startswith(_ZIP):
        yield from _read_archive(ZipFile(BytesIO(content)))
    elif _is_pdf(extension, content[:_HEAD_BYTES]):
        yield from _read_pdf(content)
    elif content.startswith(office.COMPOUND_FILE):
        is_encrypted = "EncryptedPackage".encode("utf-16-le") in content
        raise office.Encrypted if is_encrypted else _NoText
    elif content.startswith(b"{\\rtf"):
        rich = read_rtf(content)
        yield from _read_html(rich.text) if rich.is_html else (rich.text,)
    elif extension in _FLAT_DOCUMENTS:
        yield from office.read_flat_document(content)
    elif extension in HTML:
        yield from _read_html(_decode_html(content))
    else:
        if _is_binary(content):
            raise _NoText
        yield decode(content, is_cut=len(content) >= MAX_TEXT_BYTES).text


def _is_binary(content: bytes) -> bool:
    # Guessing a charset takes long, and all that are guessed have the control characters of ASCII.
    head = content[: 4 * _HEAD_BYTES].decode(marked_charset(content) or "utf-8", "replace")
    return len(set(_CONTROL.findall(head[:_HEAD_BYTES]))) > _MAX_KINDS_OF_CONTROLS


def _is_pdf(extension: str, head: bytes) -> bool:
    # Readers accept other bytes before the header, but a text can also mention it.
    return head.startswith(b"%PDF-") or (extension == "pdf" and b"%PDF-" in head)


def _read_pdf(content: bytes) -> Iterator[str]:
    import pypdfium2

    try:
        document: Any = pypdfium2.PdfDocument(content)
    except pypdfium2.PdfiumError as error:
        if error.err_code == pypdfium2.raw.FPDF_ERR_PASSWORD:
            raise office.Encrypted from error
        raise
    try:
        for page in document:
            yield page.get_textpage().get_text_range() + "\n"
            page.close()
    finally:
        document.close()


def _read_archive(archive: ZipFile) -> Iterator[str]:
    for name in office.book_pages(archive):
        page = archive.open(name).read(4 * MAX_TEXT_BYTES)
        yield from _read_html(page.decode("utf-8", "replace"))
    yield from office.read_package(archive)


def _decode_html(content: bytes) -> str:
    # Editors save a page as UTF-8 or UTF-16 and leave its label as it was.
    label = _CHARSET.search(content[: 4 * _HEAD_BYTES])
    codec = label and codec_of(label[1].decode())
    if codec and not codec.startswith("utf") and "\ufffd" in content.decode("utf-8", "replace"):
        return content.decode(codec, "replace")
    return decode(content).text


def _read_html(source: str) -> Iterator[str]:
    parser = _HtmlText()
    for start in range(0, len(source), _PIECE_CHARS):
        parser.feed(source[start : start + _PIECE_CHARS])
        yield "".join(parser.pieces)
        parser.pieces.clear()
    # As in browsers, an unfinished tag is no text. Older Pythons would need quadratic time for it.
    if not parser.rawdata.startswith("<"):
        parser.close()
    yield "".join(parser.pieces) + "\n"


class _HtmlText(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.pieces: list[str] = []
        self._is_code = False

    def handle_starttag(self, tag: str, attrs: object) -> None:
        self.handle_endtag(tag)
        self._is_code = tag in ("script", "style")

    def handle_endtag(self, tag: str) -> None:
        self._is_code = False
        if not _INLINE_TAG.fullmatch(tag):
            self.pieces.append(" ")

    def handle_data(self, data: str) -> None:
        if not self._is_code:
            self.pieces.append(data)
