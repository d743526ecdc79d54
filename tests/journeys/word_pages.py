"""Word files for browser tests and benchmarks."""

from io import BytesIO
from zipfile import ZipFile

from penncloud.services.word.empty_document import empty_document
from tests.services.word.documents import NAMESPACES, SCHEMAS, pack, run

_CORE = f"{SCHEMAS}/package/2006/metadata/core-properties"
_DUBLIN_CORE = "http://purl.org/dc/elements/1.1/"
_CORE_RELATIONSHIP = (
    f'<Relationship Id="core" Type="{SCHEMAS}/package/2006/relationships/metadata/core-properties"'
    ' Target="core.xml"/>'
)
_FOOTNOTES = (
    f'<Relationship Id="footnotes" Type="{SCHEMAS}/officeDocument/2006/relationships/footnotes"'
    ' Target="footnotes.xml"/>'
)
_FOOTNOTES_TYPE = (
    '<Override PartName="/word/footnotes.xml"'
    ' ContentType="application/vnd.openxmlformats-officedocument.wordprocessingml.footnotes+xml"/>'
)


def bound_control(text, properties=""):
    """Return a content control that is linked to the author, which `word_file` leaves empty."""
    binding = (
        f"<w:dataBinding w:prefixMappings=\"xmlns:c='{_CORE}' xmlns:d='{_DUBLIN_CORE}'\""
        ' w:xpath="/c:coreProperties[1]/d:creator[1]"'
        ' w:storeItemID="{6C3C8BC8-F283-45AE-878A-BAB7291924A1}"/>'
    )
    content = f"<w:sdtContent>{run(text)}</w:sdtContent>"
    return f"<w:sdt><w:sdtPr>{properties}{binding}<w:text/></w:sdtPr>{content}</w:sdt>"


def word_file(*blocks, external=(), footnote="", language="en"):
    """Return a new document with these paragraphs and tables.

    `external` has the ID, kind and URL of each relationship to something outside the file. `footnote` has
    the paragraphs of the footnote with the ID 1.
    """
    with ZipFile(BytesIO(empty_document(language))) as package:
        parts = {name: package.read(name).decode() for name in package.namelist()}
    section = "<w:sectPr" + parts["word/document.xml"].partition("<w:sectPr")[2]
    parts["word/document.xml"] = f"<w:document {NAMESPACES}><w:body>{''.join(blocks)}{section}"
    relationships = "".join(
        f'<Relationship Id="{name}" Type="{SCHEMAS}/officeDocument/2006/relationships/{kind}"'
        f' Target="{url}" TargetMode="External"/>'
        for name, kind, url in external
    )
    if footnote:
        note = f'<w:footnote w:id="1">{footnote}</w:footnote>'
        parts["word/footnotes.xml"] = f"<w:footnotes {NAMESPACES}>{note}</w:footnotes>"
        relationships += _FOOTNOTES
        types = "[Content_Types].xml"
        parts[types] = parts[types].replace("</Types>", f"{_FOOTNOTES_TYPE}</Types>")
    if "dataBinding" in parts["word/document.xml"]:
        author = f'<creator xmlns="{_DUBLIN_CORE}"/>'
        parts["core.xml"] = f'<coreProperties xmlns="{_CORE}">{author}</coreProperties>'
        parts["_rels/.rels"] = parts["_rels/.rels"].replace("</", f"{_CORE_RELATIONSHIP}</")
    listing = "word/_rels/document.xml.rels"
    parts[listing] = parts[listing].replace("</Relationships>", f"{relationships}</Relationships>")
    return pack(parts)
