"""A PDF form, and what PDFium and Poppler show of one."""

import subprocess
from io import BytesIO

import pypdfium2
from PIL import Image

# Left, bottom, right and top of the fields, in points. The page has 600 by 800.
NAME, AGREES = (100, 700, 400, 730), (100, 640, 130, 670)


def form_file(flags="", value="", kind="/FT/Tx"):
    """Return a PDF file with the field "name", which has `value`, and the check box "agrees"."""
    label = "BT /Helv 14 Tf 40 708 Td (Name) Tj 0 -60 Td (Agrees) Tj ET"
    tick = "5 5 20 20 re f"
    widget = "/Type/Annot/Subtype/Widget/F 4/P 3 0 R"
    objects = [
        "<</Type/Catalog/Pages 2 0 R"
        f"/AcroForm<</Fields[6 0 R 7 0 R]{flags}/DR<</Font<</Helv 4 0 R>>>>>>>>",
        "<</Type/Pages/Kids[3 0 R]/Count 1>>",
        "<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Contents 5 0 R/Annots[6 0 R 7 0 R]"
        "/Resources<</Font<</Helv 4 0 R>>>>>>",
        "<</Type/Font/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding>>",
        f"<</Length {len(label)}>> stream\n{label}\nendstream",
        f"<<{widget}{kind}/T(name)/V({value})/TU(Name)/DA(/Helv 14 Tf 0 g)/Rect[{_numbers(NAME)}]>>",
        f"<<{widget}/FT/Btn/T(agrees)/TU(Agrees)/V/Off/AS/Off/Rect[{_numbers(AGREES)}]"
        "/AP<</N<</Yes 8 0 R>>>>>>",
        f"<</Subtype/Form/BBox[0 0 30 30]/Length {len(tick)}>> stream\n{tick}\nendstream",
    ]
    text, offsets = "%PDF-1.7\n", []
    for number, each in enumerate(objects, 1):
        offsets.append(len(text))
        text += f"{number} 0 obj {each} endobj\n"
    count = len(objects) + 1
    table = f"xref\n0 {count}\n0000000000 65535 f \n"
    table += "".join(f"{each:010} 00000 n \n" for each in offsets)
    trailer = f"trailer <</Size {count}/Root 1 0 R>>\nstartxref\n{len(text)}\n%%EOF\n"
    return (text + table + trailer).encode()


def _numbers(area):
    return " ".join(map(str, area))


def has_ink(content, area):
    """Return whether PDFium draws something dark in an area of the first page."""
    with pypdfium2.PdfDocument(content) as document:
        document.init_forms()
        return _has_ink(document[0].render().to_pil(), area)


def has_ink_in_poppler(content, area):
    done = subprocess.run(["pdftoppm", "-r", "72"], input=content, capture_output=True, check=True)
    return _has_ink(Image.open(BytesIO(done.stdout)), area)


def _has_ink(image, area):
    left, bottom, right, top = area
    darkest, _ = image.convert("L").crop((left, 800 - top, right, 800 - bottom)).getextrema()
    return darkest < 128


def poppler_text(content):
    done = subprocess.run(["pdftotext", "-", "-"], input=content, capture_output=True, check=True)
    return done.stdout.decode()
