"""Writes the empty Word file that "New" creates. It parses nothing, so it needs no child process."""

from __future__ import annotations

from io import BytesIO
from typing import Final
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from penncloud.platform.i18n.locales import find_region

# The countries that use Letter paper, according to CLDR.
_LETTER_COUNTRIES: Final = frozenset(
    {"BZ", "CA", "CL", "CO", "CR", "GT", "MX", "NI", "PA", "PH", "PR", "SV", "US", "VE"}
)
# In twentieths of a point.
_LETTER: Final = 'w:w="12240" w:h="15840"'
_A4: Final = 'w:w="11906" w:h="16838"'
_HEADING_HALF_POINTS: Final = (32, 26, 24, 22, 22, 22)
_SCHEMAS: Final = "http://schemas.openxmlformats.org"
_NAMESPACE: Final = f'xmlns:w="{_SCHEMAS}/wordprocessingml/2006/main"'
_MEDIA_TYPE: Final = "application/vnd.openxmlformats-officedocument.wordprocessingml"
_DECLARATION: Final = '<?xml version="1.0" encoding="UTF-8" standalone="yes"?>\n'
_CONTENT_TYPES: Final = (
    f'<Types xmlns="{_SCHEMAS}/package/2006/content-types">'
    '<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>'
    '<Default Extension="xml" ContentType="application/xml"/>'
    f'<Override PartName="/word/document.xml" ContentType="{_MEDIA_TYPE}.document.main+xml"/>'
    f'<Override PartName="/word/styles.xml" ContentType="{_MEDIA_TYPE}.styles+xml"/>'
    f'<Override PartName="/word/settings.xml" ContentType="{_MEDIA_TYPE}.settings+xml"/></Types>'
)
# Without this setting, Word opens the file in its compatibility mode.
_SETTINGS: Final = (
    f'<w:settings {_NAMESPACE}><w:compat><w:compatSetting w:name="compatibilityMode"'
    ' w:uri="http://schemas.microsoft.com/office/word" w:val="15"/></w:compat></w:settings>'
)


def empty_document(language_tag: str) -> bytes:
    """Return a new file. The tag, such as "de" or "en-GB", also selects the paper size."""
    language, country = _language_and_country(language_tag)
    paper = _LETTER if country in _LETTER_COUNTRIES else _A4
    parts = {
        "[Content_Types].xml": _CONTENT_TYPES,
        "_rels/.rels": _relationships(officeDocument="word/document.xml"),
        "word/document.xml": _document(paper),
        "word/_rels/document.xml.rels": _relationships(
            styles="styles.xml", settings="settings.xml"
        ),
        "word/styles.xml": _styles(language, country),
        "word/settings.xml": _SETTINGS,
    }
    result = BytesIO()
    with ZipFile(result, "w") as archive:
        for name, xml in parts.items():
            archive.writestr(ZipInfo(name), _DECLARATION + xml, ZIP_DEFLATED)
    return result.getvalue()


def _language_and_country(tag: str) -> tuple[str, str]:
    from babel.core import get_global  # Most processes never need it.

    locale = find_region(tag.replace("_", "-"))
    if locale is None:
        return "en", "US"
    likely = get_global("likely_subtags")
    likely_tag = likely.get(str(locale)) or likely.get(locale.language, "")
    country = locale.territory or likely_tag.rpartition("_")[2]
    # Word has only countries, and none for Latin America, Europe or the world.
    return locale.language, {"419": "MX", "150": "GB", "001": "GB"}.get(country, country)


def _relationships(**targets: str) -> str:
    entries = "".join(
        f'<Relationship Id="rId{number}" Target="{target}"'
        f' Type="{_SCHEMAS}/officeDocument/2006/relationships/{kind}"/>'
        for number, (kind, target) in enumerate(targets.items(), 1)
    )
    return f'<Relationships xmlns="{_SCHEMAS}/package/2006/relationships">{entries}</Relationships>'


def _document(paper: str) -> str:
    return (
        f"<w:document {_NAMESPACE}><w:body><w:p/><w:sectPr><w:pgSz {paper}/>"
        '<w:pgMar w:top="1440" w:right="1440" w:bottom="1440" w:left="1440" w:header="720"'
        ' w:footer="720" w:gutter="0"/></w:sectPr></w:body></w:document>'
    )


def _styles(language: str, country: str) -> str:
    """Return the styles. Word recognizes them by their English names, and translates those."""
    tag = f"{language}-{country}"
    is_east_asian = language in ("ja", "ko", "zh")
    languages = f'w:val="en-US" w:eastAsia="{tag}"' if is_east_asian else f'w:val="{tag}"'
    headings = "".join(
        _paragraph_style(
            f"Heading{level + 1}",
            f"heading {level + 1}",
            f'<w:keepNext/><w:spacing w:before="240" w:after="80"/><w:outlineLvl w:val="{level}"/>',
            f'<w:b/><w:sz w:val="{size}"/>',
        )
        for level, size in enumerate(_HEADING_HALF_POINTS)
    )
    borders = "".join(
        f'<w:{side} w:val="single" w:sz="4" w:space="0" w:color="auto"/>'
        for side in ("top", "left", "bottom", "right", "insideH", "insideV")
    )
    others = (
        _paragraph_style("Title", "Title", "", '<w:sz w:val="56"/>'),
        _paragraph_style("Subtitle", "Subtitle", "", '<w:color w:val="595959"/><w:sz w:val="28"/>'),
        _paragraph_style("Quote", "Quote", '<w:ind w:left="720" w:right="720"/>', "<w:i/>"),
        _paragraph_style(
            "ListParagraph", "List Paragraph", '<w:ind w:left="720"/><w:contextualSpacing/>', ""
        ),
    )
    return (
        f"<w:styles {_NAMESPACE}><w:docDefaults><w:rPrDefault><w:rPr>"
        '<w:rFonts w:ascii="Calibri" w:hAnsi="Calibri" w:cs="Calibri"/>'
        f'<w:sz w:val="22"/><w:szCs w:val="22"/><w:lang {languages}/></w:rPr></w:rPrDefault>'
        '<w:pPrDefault><w:pPr><w:spacing w:after="160" w:line="259" w:lineRule="auto"/></w:pPr>'
        "</w:pPrDefault></w:docDefaults>"
        '<w:style w:type="paragraph" w:default="1" w:styleId="Normal"><w:name w:val="Normal"/>'
        f"<w:qFormat/></w:style>{headings}{''.join(others)}"
        '<w:style w:type="character" w:styleId="Hyperlink"><w:name w:val="Hyperlink"/>'
        '<w:rPr><w:color w:val="0563C1"/><w:u w:val="single"/></w:rPr></w:style>'
        '<w:style w:type="table" w:default="1" w:styleId="TableNormal"><w:name w:val="Normal Table"/>'
        '<w:semiHidden/><w:tblPr><w:tblCellMar><w:left w:w="108" w:type="dxa"/>'
        '<w:right w:w="108" w:type="dxa"/></w:tblCellMar></w:tblPr></w:style>'
        '<w:style w:type="table" w:styleId="TableGrid"><w:name w:val="Table Grid"/>'
        '<w:basedOn w:val="TableNormal"/>'
        f"<w:tblPr><w:tblBorders>{borders}</w:tblBorders></w:tblPr></w:style></w:styles>"
    )


def _paragraph_style(style_id: str, name: str, paragraph: str, run: str) -> str:
    following = style_id if style_id == "ListParagraph" else "Normal"
    return (
        f'<w:style w:type="paragraph" w:styleId="{style_id}"><w:name w:val="{name}"/>'
        f'<w:basedOn w:val="Normal"/><w:next w:val="{following}"/><w:qFormat/>'
        f"<w:pPr>{paragraph}</w:pPr><w:rPr>{run}</w:rPr></w:style>"
    )
