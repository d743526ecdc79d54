"""Makes letters without a process, and reads their texts."""

from io import BytesIO
from xml.etree.ElementTree import fromstring
from zipfile import ZipFile

import msgspec

from penncloud.services.word.letter_child import answer
from penncloud.services.word.letter_protocol import LettersRequest, LettersResponse

ROWS = [["Ann & <Co>", "1 Elm St\nTown"], ["{{Street}}", "2 Oak\0 St"], ["Çy", ""]]


def letters(content, rows=ROWS):
    request = msgspec.json.encode(LettersRequest(["Name", "Street"], rows))
    line, _, file = answer(request + b"\n" + content).partition(b"\n")
    return msgspec.json.decode(line, type=LettersResponse), file


def texts(file, part="word/document.xml"):
    root = fromstring(ZipFile(BytesIO(file)).read(part))
    return ["".join(each.itertext()) for each in root.iterfind(".//{*}p")]
