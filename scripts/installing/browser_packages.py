"""Lists the npm packages of the browser libraries, and the files that `browser_libraries` makes from them."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# Free fonts whose letters are as wide as those of Calibri, Cambria, Arial, Times New Roman, Courier New and
# Segoe UI, so that the lines and pages of Word files break in the same places.
WORD_FONTS = [
    *(
        f"{family}-{face}.ttf"
        for family in ("Carlito", "Caladea", "LiberationSans", "LiberationSerif", "LiberationMono")
        for face in ("Regular", "Bold", "Italic", "BoldItalic")
    ),
    "Selawik-Regular.ttf",
    "Selawik-Bold.ttf",
]

# The npm packages dictionary-NAME, which static/js/word/spelling/languages.js chooses from.
DICTIONARIES = ("de", "en", "en-gb", "es", "fr")

# For each folder of static/vendor/, its npm package, and where each file is in that package.
# `license` in pyproject.toml and docs/decisions/dependencies.md name their licenses.
LIBRARIES = {
    "chart": (
        "chart.js",
        {
            "chart.mjs": "dist/chart.umd.min.js",
            "LICENSE.txt": "LICENSE.md",
            "LICENSE_COLOR.txt": "../@kurkle/color/LICENSE",
        },
    ),
    "dompurify": ("dompurify", {"purify.min.js": "dist/purify.min.js"}),
    "event-calendar": (
        "@event-calendar/build",
        {
            "event-calendar.min.css": "dist/event-calendar.min.css",
            "event-calendar.min.js": "dist/event-calendar.min.js",
            # The package lacks the text of its license.
            "LICENSE.txt": ROOT / "static/licenses/event-calendar.txt",
        },
    ),
    "inter": (
        "@fontsource-variable/inter",
        {
            f"{script}.woff2": f"files/inter-{script}-wght-normal.woff2"
            for script in ("cyrillic", "greek", "latin", "latin-ext", "vietnamese")
        },
    ),
    "pdfjs": (
        "pdfjs-dist",
        {
            "pdf.min.mjs": "legacy/build/pdf.min.mjs",
            "pdf.worker.min.mjs": "legacy/build/pdf.worker.min.mjs",
            "pdf_viewer.mjs": "legacy/web/pdf_viewer.mjs",
            "pdf_viewer.css": "legacy/web/pdf_viewer.css",
            **{
                f"images/{name}": f"legacy/web/images/{name}"
                for name in ("cursor-editorFreeText.svg", "editor-toolbar-delete.svg")
            },
            # Browsers have no replacement for these fonts. Check boxes use the first one.
            "fonts/FoxitDingbats.pfb": "standard_fonts/FoxitDingbats.pfb",
            "fonts/FoxitSymbol.pfb": "standard_fonts/FoxitSymbol.pfb",
            "fonts/LICENSE_FOXIT.txt": "standard_fonts/LICENSE_FOXIT",
            "wasm/jbig2.wasm": "wasm/jbig2.wasm",
            "wasm/openjpeg.wasm": "wasm/openjpeg.wasm",
            **{
                f"wasm/LICENSE_{name}.txt": f"wasm/LICENSE_{name}"
                for name in ("JBIG2", "OPENJPEG", "PDFJS_JBIG2", "PDFJS_OPENJPEG")
            },
        },
    ),
    "spelling": (
        "hunspell-wasm",
        {
            "dist/hunspell.mjs": "dist/Hunspell.js",
            **{f"dist/{x}.js": f"dist/{x}.js" for x in ("Utf8", "Utilities", "WasmMemoryManager")},
            "wasm/hunspell.js": "wasm/hunspell.js",
            "wasm/hunspell.wasm": "wasm/hunspell.wasm",
            "LICENSE.txt": "COPYING.MPL",
            "LICENSE_GPL_2.txt": "COPYING",
            **{
                f"dictionaries/{name}/{target}.txt": f"../dictionary-{name}/{source}"
                for name in DICTIONARIES
                for target, source in (
                    ("affixes", "index.aff"),
                    ("words", "index.dic"),
                    ("LICENSE", "license"),
                )
            },
        },
    ),
    "squire": ("squire-rte", {"squire.mjs": "dist/squire.mjs"}),
    "tus-js-client": (
        "tus-js-client",
        {"tus.min.js": "dist/tus.min.js", "LICENSE_JS_BASE64.txt": "../js-base64/LICENSE.md"},
    ),
    # The scripts in word/dist/ expect this layout.
    "word": (
        "@docx-editor.dev/core",
        {
            "editor.css": "dist/editor.css",
            "dist/harfbuzz.wasm": "dist/harfbuzz.wasm",
            "LICENSE_ECMA_376.txt": "licenses/ECMA-376.md",
            "LICENSE_HARFBUZZ.txt": "licenses/HarfBuzz-COPYING.txt",
            "LICENSE_HARFBUZZJS.txt": "THIRD_PARTY_NOTICES.md",
            "LICENSE_IMAGE_DECODERS.txt": "../../emf-converter/THIRD_PARTY_NOTICES",
            "LICENSE_MATERIAL_SYMBOLS.txt": "licenses/MaterialSymbols-NOTICE.md",
            **{f"assets/{name}": f"../fonts/assets/{name}" for name in WORD_FONTS},
            "assets/LICENSE_LIBERATION.txt": "../fonts/licenses/LICENSE-Liberation.txt",
            **{
                f"assets/LICENSE_{name.upper()}.txt": f"../fonts/licenses/OFL-{name}.txt"
                for name in ("Caladea", "Carlito", "Selawik")
            },
            **{f"{x}.mjs": f"../i18n/dist/{x}.mjs" for x in ("de", "es", "fr", "zh-CN")},
        },
    ),
}
# For each file of static/vendor/, its source in node_modules.
FILES = {
    f"{folder}/{name}": Path(package, source)
    for folder, (package, files) in LIBRARIES.items()
    for name, source in {"LICENSE.txt": "LICENSE", **files}.items()
}

# The editor's libraries import each other by the names of their packages, so they are bundled as one module.
EDITOR_MODULE = """
export * from "@codemirror/commands";
export * from "@codemirror/lang-markdown";
export * from "@codemirror/language";
export {diff} from "@codemirror/merge";
export * from "@codemirror/search";
export * from "@codemirror/state";
export * from "@codemirror/view";
export * from "@lezer/highlight";
export * as Y from "yjs";
"""
EDITOR_FILES = ("editor/libraries.mjs", "editor/LICENSE.txt")

# What static/js/word/editor/ uses of the editor for Word files.
WORD_MODULE = """
export {createDocumentSearch, createDocxEditor, imageFilePastePlan} from "@docx-editor.dev/core/editor";
export {acceptedOffsetFromText, acceptedTextRanges} from "@docx-editor.dev/core/editor";
export {cellSelectionBetween, initializeHarfBuzz} from "@docx-editor.dev/core/layout";
export {packagedFonts} from "@docx-editor.dev/fonts";
export {createT, deepMerge, en, localizeDisabledReason} from "@docx-editor.dev/i18n";
"""
WORD_FILES = ("word/dist/libraries.mjs", "word/dist/LICENSE.txt")

# The grid of spreadsheets is Univer. Its packages come minified, and are only concatenated,
# which is much faster than esbuild. The order is that of their style sheets.
GRID_PACKAGES = [
    f"@univerjs/{name}"
    for line in (
        "protocol themes core telemetry rpc design engine-render engine-formula drawing ui docs docs-ui",
        "sheets sheets-ui sheets-formula sheets-formula-ui sheets-numfmt sheets-numfmt-ui",
        "sheets-filter sheets-filter-ui sheets-sort sheets-sort-ui find-replace sheets-find-replace",
    )
    for name in line.split()
]
GRID_PEERS = ("react", "react-dom", "rxjs")
# The CommonJS modules by the names under which they require each other. Those of React do not come minified.
REACT_MODULES = {
    "react": "react/cjs/react.production.js",
    "react/jsx-runtime": "react/cjs/react-jsx-runtime.production.js",
    "react-dom": "react-dom/cjs/react-dom.production.js",
    "react-dom/client": "react-dom/cjs/react-dom-client.production.js",
    "scheduler": "scheduler/cjs/scheduler.production.js",
}
GRID_MODULES = {
    **REACT_MODULES,
    "rxjs": "rxjs/dist/bundles/rxjs.umd.min.js",
    "@wendellhu/redi": "@wendellhu/redi/dist/umd/index.js",
    "@wendellhu/redi/react-bindings": "@wendellhu/redi/dist/umd/react-bindings/index.js",
    "@univerjs/icons-svg": "@univerjs/icons-svg/dist/canvas.js",
    "./canvas-icons.generated.js": "@univerjs/icons-svg/dist/canvas-icons.generated.js",
    **{name: f"{name}/lib/umd/index.js" for name in GRID_PACKAGES},
}
GRID_LOADER = b"""
const loaded = {};
export function require(name) {
  if (name === "rxjs/operators") return require("rxjs").operators;
  if (!loaded[name]) modules[name](loaded[name] = {exports: {}}, loaded[name].exports);
  return loaded[name].exports;
}
export const names = Object.keys(modules);
"""
# These tables take 4.5 MB, and only Univer's word processor uses them.
HYPHENATION = re.compile(rb'(?<=\d`,`)\{"[^`]{500,}')
GRID_LANGUAGES = ("de-DE", "en-US", "es-ES", "fr-FR", "zh-CN")
GRID_FILES = (
    "univer/univer.mjs",
    "univer/univer.css",
    "univer/LICENSE.txt",
    *(f"univer/{language}.mjs" for language in GRID_LANGUAGES),
)
ALL_FILES = (*FILES, *EDITOR_FILES, *WORD_FILES, *GRID_FILES)
# Only programs for Node.js need this dependency of the grid.
NOT_FOR_BROWSERS = {"@grpc/grpc-js"}
