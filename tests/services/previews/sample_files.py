"""Builds small images and PDF files, and reads the text of a PDF file."""

from __future__ import annotations

import zlib
from collections.abc import AsyncGenerator
from hashlib import md5
from io import BytesIO
from typing import Any

import pypdfium2
from cryptography.hazmat.decrepit.ciphers.algorithms import ARC4
from cryptography.hazmat.primitives.ciphers import Cipher
from PIL import Image

RED, BLUE = (200, 0, 0), (0, 0, 200)

# Fills up passwords (ISO 32000-1, 7.6.3.3).
_PADDING = bytes.fromhex("28bf4e5e4e758a4164004e56fffa01082e2e00b6d0683e802f0ca9fe6453697a")


def image_file(size: tuple[int, int], file_format: str = "PNG", **options: Any) -> bytes:
    """Return an image with a red upper and a blue lower half."""
    image = Image.new("RGB", size, RED)
    image.paste(BLUE, (0, size[1] // 2, *size))
    output = BytesIO()
    image.save(output, file_format, **options)
    return output.getvalue()


def pdf_file(content: bytes) -> bytes:
    """Return a PDF file whose only page has these drawing instructions."""
    return b"""%%PDF-1.4
1 0 obj <</Type/Catalog/Pages 2 0 R>> endobj
2 0 obj <</Type/Pages/Kids[3 0 R]/Count 1>> endobj
3 0 obj <</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Contents 4 0 R
/Resources<</Font<</F1 5 0 R>>>>>> endobj
4 0 obj <</Length %d/Filter/FlateDecode>> stream
%b
endstream endobj
5 0 obj <</Type/Font/Subtype/Type1/BaseFont/Helvetica>> endobj
trailer <</Root 1 0 R>>""" % (len(zlib.compress(content)), zlib.compress(content))


async def pieces(content: bytes) -> AsyncGenerator[bytes]:
    for start in range(0, len(content), 500_000):
        yield content[start : start + 500_000]


def pdf_with_pages(pages: list[list[str]]) -> bytes:
    """Return a PDF file with these lines on its pages."""
    kids = " ".join(f"{4 + 2 * index} 0 R" for index in range(len(pages)))
    objects = [
        "<</Type/Catalog/Pages 2 0 R>>",
        f"<</Type/Pages/Kids[{kids}]/Count {len(pages)}>>",
        "<</Type/Font/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding>>",
    ]
    for lines in pages:
        text = "BT /F1 24 Tf 30 TL 50 400 Td " + " ".join(f"({each}) '" for each in lines) + " ET"
        objects += [
            f"<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Contents {len(objects) + 2} 0 R"
            "/Resources<</Font<</F1 3 0 R>>>>>>",
            f"<</Length {len(text)}>> stream\n{text}\nendstream",
        ]
    body = "".join(f"{number} 0 obj {each} endobj\n" for number, each in enumerate(objects, 1))
    return f"%PDF-1.4\n{body}trailer <</Root 1 0 R>>".encode("cp1252")


def locked_pdf_file(content, password):
    """Return `pdf_file`, encrypted with revision 2 of the standard security handler."""

    def encrypt(key, data):
        return Cipher(ARC4(key), None).encryptor().update(data)

    owner, file_id = bytes(32), b"id"
    key = md5((password + _PADDING)[:32] + owner + b"\xff\xff\xff\xff" + file_id).digest()[:5]
    stream = zlib.compress(content)
    plain = pdf_file(content).partition(b"trailer")[0]
    return (
        plain.replace(stream, encrypt(md5(key + b"\4\0\0\0\0").digest()[:10], stream))
        + (
            f"6 0 obj <</Filter/Standard/V 1/R 2/P -1/O<{owner.hex()}>/U<{encrypt(key, _PADDING).hex()}>>>"
            " endobj\ntrailer <</Root 1 0 R/Encrypt 6 0 R/ID[(id)(id)]>>"
        ).encode()
    )


def pdf_text(pdf):
    return " ".join(page.get_textpage().get_text_range() for page in pypdfium2.PdfDocument(pdf))


def picture(kind):
    file = BytesIO()
    Image.new("RGB", (64, 64), "red").save(file, kind)
    return file.getvalue()
