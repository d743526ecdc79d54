"""Pasting text and pictures into a document. The samples imitate what the programs put on the clipboard."""

from __future__ import annotations

import base64
import io
import re
from typing import Final

from PIL import Image
from playwright.sync_api import Route, expect

from tests.journeys.browser import intercept, wait_for
from tests.journeys.editor_case import EditorJourney

_TRANSFER: Final = """([type, texts, files]) => {
  const data = new DataTransfer();
  Object.entries(texts).forEach(([name, text]) => data.setData(`text/${name}`, text));
  files.forEach(([name, type, bytes]) => data.items.add(new File([Uint8Array.from(bytes)], name, { type })));
  const { left, top } = view.coordsAtPos(0);
  const options = { bubbles: true, cancelable: true, clipboardData: data, dataTransfer: data };
  const Kind = type === "drop" ? DragEvent : ClipboardEvent;
  view.contentDOM.dispatchEvent(new Kind(type, { ...options, clientX: left, clientY: top + 5 }));
}"""


def _word_item(level: int, marker: str, text: str) -> str:
    return (
        f"<p class=MsoListParagraph style='text-indent:-.25in;mso-list:\nl0 level{level} lfo1'>"
        f"<![if !supportLists]><span style='font-family:\"Courier New\"'><span style='mso-list:Ignore'>"
        f"{marker}<span>&nbsp;&nbsp; </span></span></span><![endif]>{text}<o:p></o:p></p>\n"
    )


WORD: Final = f"""<html><head><link rel=File-List href="file:///C:/Temp/list.xml">
<style><!-- p.MsoNormal {{margin:0in}} --></style></head><body style='tab-interval:.5in'>
<h1>Fair</h1><p class=MsoNormal>Bring <b style='mso-bidi-font-weight:normal'>warm
clothes </b>and <i>tea</i>.<o:p></o:p></p><p class=MsoNormal><o:p>&nbsp;</o:p></p>
{_word_item(1, "1.", "Tents")}{_word_item(2, "o", "Poles")}{_word_item(1, "2.", "Cake")}</body></html>"""
GOOGLE_DOCS: Final = """<meta charset="utf-8"><b style="font-weight:normal;" id="docs-internal-guid-1">
<h2><span style="font-weight:700">Fair</span></h2><p><span style="font-weight:400">Be </span><span
style="font-weight:700">on </span><span style="font-weight:700;font-style:italic">time</span></p><br>
<ul><li aria-level="1"><p>Tents</p></li><ul><li aria-level="2"><p>Poles</p></li></ul>
<li role="checkbox" aria-checked="true" aria-level="1"><img aria-roledescription="checkbox" src="data:,">
<p><span style="text-decoration:line-through">Cake</span></p></li></ul></b>"""
LIBREOFFICE: Final = """<style type="text/css">p { line-height: 115% }</style><body lang="en-US">
<ol start="3"><li><p><strike>Tents</strike></p><ol><li><p>Poles</p></ol>
<li><p><font face="Carlito">Cake</font><br/>\nand tea</p></ol></body>"""
SPREADSHEET: Final = """<style>.xl65\n\t{font-weight:700;}</style><table><tr><td colspan=2 class=xl65>Costs
<tr><td rowspan=2>a|b<td class=xl65>-3<tr><td>x<br>y</table>"""
WEB_PAGE: Final = """<base href="https://example.org/"><script>alert(1)</script><p hidden>No</p>
<blockquote><p><a href="https://example.org/a_(b)">See</a> <a href="javascript:alert(1)">this</a></p>
<p><code>a`*b</code></p></blockquote><pre><code class="language-c">if (a)\n  b;\n</code></pre><hr>
<p>1. *a* &lt;b style="c"&gt; d_e</p><img alt="Map" src="https://example.org/map.png">"""


def _png() -> bytes:
    file = io.BytesIO()
    Image.new("RGB", (40, 30), "teal").save(file, "PNG")
    return file.getvalue()


class PastingJourney(EditorJourney):
    def paste(self, *names: str, event: str = "paste", **texts: str) -> None:
        files = [(x, "image/png" if x.endswith(".png") else "", list(_png())) for x in names]
        self.page.evaluate(_TRANSFER, [event, texts, files])

    def check_pasting(self, before: str, after: str, *names: str, **texts: str) -> None:
        self.set_text(before)
        self.paste(*names, **texts)
        self.assertEqual(self.source(), after)

    def check_pictures(self, *descriptions: str) -> None:
        pictures = self.text.locator("img[src]")
        expect(pictures).to_have_count(len(descriptions))
        for index, description in enumerate(descriptions):
            expect(pictures.nth(index)).to_have_attribute("alt", description)
            expect(pictures.nth(index)).to_have_js_property("naturalWidth", 40)

    def test_formatting_of_other_programs_is_kept(self) -> None:
        self.open_editor("pasthtml")
        page = (
            "> [See](https://example.org/a_%28b%29) this\n>\n> ``a`*b``\n\n```c\nif (a)\n  b;\n```\n\n"
            '---\n\n1\\. \\*a\\* \\<b style="c"> d_e\n\n![Map](https://example.org/map.png)'
        )
        for html, markdown in (
            (WORD, "# Fair\n\nBring **warm clothes** and *tea*.\n\n1. Tents\n   - Poles\n2. Cake"),
            (GOOGLE_DOCS, "## Fair\n\nBe **on *time***\n\n- Tents\n  - Poles\n- [x] Cake"),
            (LIBREOFFICE, "3. ~~Tents~~\n   1. Poles\n4. Cake  \n   and tea"),
            (SPREADSHEET, "| Costs |  |\n| --- | --- |\n| a\\|b | **-3** |\n|  | x<br>y |"),
            ("<table><tr><td>One cell</table>", "One cell"),
            (WEB_PAGE, page),
        ):
            self.check_pasting("", markdown, "picture of the text.png", html=html, plain="text")

    def test_pasted_text_fits_its_place(self) -> None:
        self.open_editor("pastfit")
        items = "<ul><li>x<li>y</ul>"
        self.check_pasting("**a‸b**", "**a**\n\n- x\n- y\n\n**b**", html=items)
        self.check_pasting("- a\n  - ‸", "- a\n  - x\n  - y", html=items)
        self.check_pasting("**a‸**", "**ax** ", plain="x ")
        self.check_pasting("**a ‸b**", "**a** x_y *z* **b**", html="x_y <i>z</i>", plain="x_y z ")
        self.check_pasting("> a‸", "> ax\n> y", plain="x\r\ny")
        self.check_pasting("| a‸ |\n| - |", "| ax\\|<br>y |\n| - |", plain="x|\ny\n")
        self.check_pasting("```\n‸\n```", "```\nx\ny\n```", html=items, plain="x\ny")
        self.check_pasting("a ‸b‸", "a [b](https://example.org)", plain="https://example.org")
        self.page.keyboard.down("Shift")
        self.check_pasting("", "x", html="<b>x</b>", plain="x")
        self.page.keyboard.up("Shift")
        self.check_writing(
            ("**a‸b** c‸ ", "{Control+c}{End}{Control+v}", "**ab** c **b** c"),
            ("# ‸a\n\nb‸", "{Control+x}{Control+v}", "# a\n\nb"),
        )

    def test_pictures_land_at_their_place_although_people_type(self) -> None:
        self.open_editor("pastwait", "a b")
        held: list[Route] = []

        def hold(route: Route) -> None:
            held.append(route)

        intercept(self.page, re.compile("/picture.*upload="), hold, times=1)
        self.write("{ArrowRight}")
        self.paste("One.png", "Two [2].png")
        wait_for(self.page, lambda: held, "the upload")
        expect(self.text.get_by_text("Storing the picture")).to_have_count(2)
        self.write("x")
        self.insert_remotely(0, "other ")
        held[0].continue_()
        self.check_pictures("One", "Two [2]")
        self.assertRegex(self.source(), r"^other a!\[One\].*\)x b$")

    def test_a_picture_that_does_not_fit_is_stored_only_once(self):
        self.open_editor("pastfull", ("a" * 998 + "\n\n") * 1000)
        uploads = []
        self.page.on("request", lambda x: "upload=" in x.url and uploads.append(x))
        self.paste("One.png")
        expect(self.page.get_by_text("A document can have up to")).to_be_visible()
        self.assertEqual(
            (self.text.get_by_text("Storing the picture").count(), len(uploads)), (0, 1)
        )

    def test_pictures_are_chosen_dropped_described_and_deleted(self) -> None:
        self.open_editor("pastdrop", "a")
        with self.page.expect_file_chooser() as chooser:
            self.write("{End}«Picture»")
        chooser.value.set_files({"name": "Chosen.png", "mimeType": "image/png", "buffer": _png()})
        self.check_pictures("Chosen")
        self.paste("Dropped.png", "Song.ogg", event="drop")
        expect(self.page.get_by_text("Only pictures can be put")).to_be_visible()
        self.text.get_by_alt_text("Dropped").click()
        self.write("«Describe picture»{Control+a}A pond{Enter}{Control+End}{Backspace}")
        self.check_pictures("A pond")

    def test_pictures_within_pasted_text_are_stored(self) -> None:
        self.open_editor("pastword")
        inline = (
            f'<img alt="Inline" src="data:image/png;base64,{base64.b64encode(_png()).decode()}">'
        )
        local = '<p>b<img alt="Local" src="file:///C:/Temp/image1.png">c</p>'
        rtf = rf"{{\pict\picw40\pngblip\bliptag-1{{\*\blipuid 0a}}{_png().hex()}}}"
        self.paste(html=f"<p>a</p>{inline}{local}", rtf=rtf)
        self.check_pictures("Inline", "Local")
        self.assertRegex(self.source(), r"^a\n\n!\[Inline\]\S+\n\nb!\[Local\]\S+\)c$")
        self.check_pasting("", "bc", html=local)
        expect(self.page.get_by_text("Some pictures were not on the clipboard")).to_be_visible()
