"""Lets the worker of PDF.js save a picture of a text for which the file's font has no letters.

Otherwise it saves only the value, of which other programs show some letters or none. The page sends the
picture as `drawing`, see static/js/pdf/drawn-text.js. The patterns match minified code.

Forms from LibreOffice have the flag NeedAppearances, which makes programs draw all values themselves and
ignore those pictures. So the worker saves the appearances of such a form, and removes the flag.
"""

from __future__ import annotations

import re

WORKER = "pdfjs/pdf.worker.min.mjs"
_REMOVE_FLAG = """{
const {xref, acroForm, acroFormRef, needAppearances, changes} = arguments[0];
if (!needAppearances && !xref?.lacksTicks && acroForm?.get?.("NeedAppearances")) {
  const form = acroForm.clone(), root = xref.trailer.getRaw("Root");
  const catalog = (changes.get(root)?.data ?? xref.root).clone();
  form.delete("NeedAppearances");
  catalog.set("AcroForm", form);
  changes.put(acroFormRef ?? root, {data: acroFormRef ? form : catalog});
}}"""
_PATCHES = {
    # `_getAppearance` of a form field. Its fourth argument has the values.
    r"return(\{needAppearances:!0\})": r"return arguments[3].get(this.data.id)?.drawing??\1",
    # `_getAppearance` of a list box writes its options without encoding them for the font.
    r"(const (\w+)=await WidgetAnnotation\._getFontData\([^)]*\);)(?=let \w+,\{fontSize:)": (
        r"\1const drawing=arguments[3]?.get(this.data.id)?.drawing;"
        r'if(drawing&&this.data.options.some(({displayValue:text})=>\2.encodeString(text??"").join()!==text))'
        "return drawing;"
    ),
    # `createNewAppearanceStream` of an added text, which is its first argument.
    r"(\.encodeString\(\w+\);if\(\w+\.length>1\))return null;": r"\1arguments[0].isDrawn=!0;",
    r'(/Helv .{0,300}\.push\("ET","Q"\);const \w+=)': r"\1arguments[0].isDrawn?arguments[0].drawing:",
    # `save` of a form field skips an unchanged value, unless it is given a rotation.
    r"(let \w+=(\w+)\?\.value,\w+=\2\?\.rotation)(?=;if\(\w+===this\.data\.fieldValue)": (
        r"\1??(this._needAppearances&&\2?.drawing?this.rotation:void 0)"
    ),
    r"if\(!this\._needAppearances\)(?=\{\w+=await this\._getAppearance)": "",
    # The flag stays if a check box has no appearance for its tick, which is the second argument.
    r"(?=if\(this\._needAppearances\)\{this\.appearance=null;)": (
        "arguments[0].xref.lacksTicks||=!(arguments[1] instanceof BaseStream);"
    ),
    r"(function updateAcroform\(\{[^}]*\}\)\{)": rf"\1{_REMOVE_FLAG}",
}


def patch(code: str) -> str:
    """Return the worker with all patches. Raises SystemExit if one no longer fits the library."""
    for pattern, replacement in _PATCHES.items():
        code, matches = re.subn(pattern, replacement, code)
        if matches != 1:
            raise SystemExit(f"A patch of PDF.js matches {matches} times, not once: {pattern}")
    return code
