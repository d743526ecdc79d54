"""Small Word files for tests, and the child's answers without a process."""

from io import BytesIO
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from penncloud.services.word import child
from penncloud.services.word.word_files import WordFiles

SCHEMAS = "http://schemas.openxmlformats.org"
NAMESPACES = (
    f'xmlns:w="{SCHEMAS}/wordprocessingml/2006/main" xmlns:m="{SCHEMAS}/officeDocument/2006/math"'
    f' xmlns:r="{SCHEMAS}/officeDocument/2006/relationships" xmlns:x="urn:other"'
)
PICTURE = '<w:r><w:drawing><x:pic><x:blip r:embed="image"/></x:pic></w:drawing></w:r>'
CHART = '<w:r><w:drawing><x:chart r:id="chart"/></w:drawing></w:r>'
FOOTNOTE = '<w:r><w:footnoteReference w:id="1"/></w:r>'
BOOKMARK = '<w:bookmarkStart w:id="1" w:name="Results"/><w:bookmarkEnd w:id="1"/>'
COMMENT = '<w:r><w:commentReference w:id="1"/></w:r>'
# One of each kind, for a paragraph.
ITEMS = {
    "picture": PICTURE,
    "chart": CHART,
    "footnote": FOOTNOTE,
    "bookmark": BOOKMARK,
    "comment": COMMENT,
    "endnote": '<w:r><w:endnoteReference w:id="1"/></w:r>',
    "object": '<w:r><w:object><x:OLEObject r:id="oleObject"/></w:object></w:r>',
    "shape": "<w:r><w:pict><w:txbxContent><w:p><w:r><w:t>Boxed</w:t></w:r></w:p></w:txbxContent>"
    "</w:pict></w:r>",
    "equation": "<m:oMath><m:r><m:t>x=1</m:t></m:r></m:oMath>",
    "field": '<w:fldSimple w:instr="PAGE"/>',
    "control": "<w:sdt><w:sdtContent/></w:sdt>",
    "link": '<w:hyperlink w:anchor="Results"/>',
    "tracked_change": '<w:del w:author="Ann"><w:r><w:delText>old</w:delText></w:r></w:del>',
}


def run(text):
    return f"<w:r><w:t>{text}</w:t></w:r>"


def paragraph(*pieces):
    """Return a paragraph of XML pieces and plain texts."""
    return f"<w:p>{_runs(pieces)}</w:p>"


def tracked(*pieces, kind="ins", author="Ann"):
    """Return a tracked change of XML pieces and plain texts."""
    return f'<w:{kind} w:id="1" w:author="{author}">{_runs(pieces)}</w:{kind}>'


def _runs(pieces):
    return "".join(each if each.startswith("<") else run(each) for each in pieces)


def comment(number, text, attributes='w:author="Ann"'):
    return (
        f'<w:comment w:id="{number}" {attributes}><w:p x:paraId="P{number}">{run(text)}</w:p>'
        "</w:comment>"
    )


def parts_of(body, **contents):
    """Return the parts of a document. `contents` are by kind: XML within the root, bytes, or None."""
    contents = {
        "image": b"picture",
        "oleObject": b"object",
        "chart": "",
        "footnotes": f'<w:footnote w:id="1">{paragraph("Below")}</w:footnote>',
        "endnotes": f'<w:endnote w:id="1">{paragraph("Last")}</w:endnote>',
        "comments": comment(1, "Why?") if 'commentReference w:id="1"' in body else None,
    } | contents
    parts, targets = {}, {}
    for kind, content in contents.items():
        if content is None:
            continue
        is_xml = isinstance(content, str)
        targets[kind] = f"{kind}.xml" if is_xml else f"{kind}.bin"
        parts[f"word/{targets[kind]}"] = (
            f"<w:{kind} {NAMESPACES}>{content}</w:{kind}>" if is_xml else content
        )
    return parts | {
        "[Content_Types].xml": "<Types/>",
        "_rels/.rels": relationships(officeDocument="word/document.xml"),
        "word/_rels/document.xml.rels": relationships(**targets),
        "word/document.xml": f"<w:document {NAMESPACES}><w:body>{body}</w:body></w:document>",
    }


def relationships(**targets):
    entries = "".join(
        f'<Relationship Id="{kind}" Type="{SCHEMAS}/officeDocument/2006/relationships/{kind}"'
        f' Target="{target}"/>'
        for kind, target in targets.items()
    )
    return f"<Relationships>{entries}</Relationships>"


def pack(parts):
    result = BytesIO()
    with ZipFile(result, "w") as archive:
        for name, content in parts.items():
            archive.writestr(ZipInfo(name), content, ZIP_DEFLATED, 1)  # without the time
    return result.getvalue()


def document(*paragraphs, **contents):
    return pack(parts_of("".join(paragraphs), **contents))


class LocalRenderer:
    """Lets `WordFiles` work without processes."""

    async def render(self, client, kind, path, content):
        return child.answer(b"".join([each async for each in content]))


def _result_of(coroutine):
    """Run a coroutine that never waits."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("the coroutine waits")


def inspect(content):
    return _result_of(WordFiles(LocalRenderer()).inspect("ann", content))


def clean(content):
    return _result_of(WordFiles(LocalRenderer()).clean("ann", content))


def compare(old, new, deleted_letters=None, restored=0):
    return _result_of(
        WordFiles(LocalRenderer()).compare("ann", old, new, deleted_letters, restored)
    )


def lost(old, new, deleted_letters=None, restored=0):
    """Return the number of lost items by kind."""
    return {each.kind: each.number for each in compare(old, new, deleted_letters, restored)}
