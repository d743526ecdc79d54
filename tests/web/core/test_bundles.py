"""Bundles of a small tree of sources, which Node.js runs in both forms."""

from __future__ import annotations

import re
import shutil
import subprocess
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.platform.resources import static_dir
from penncloud.web.core.bundles import Bundles, Minified
from penncloud.web.core.statics import Statics
from tests.tiers import second_tier

SOURCES = {
    "package.json": '{"type": "module"}',
    "js/core/modules.js": (static_dir() / "js/core/modules.js").read_text(),
    "js/core/page.js": 'import "../state.js";',
    "js/core/search.js": "",
    "js/state.js": 'export const seen = []; export default "usual"; console.log("state");',
    "js/waits.js": 'export const value = await (Promise.resolve(7)); console.log("waited");',
    "js/passes.js": 'export { seen as list } from "./state.js"; console.log("passes");',
    "js/later.js": 'import { seen } from "./state.js"; seen.push("later");',
    "js/fails.js": 'console.log("fails"); throw new Error("broken");',
    "js/unused.js": 'console.log("unused");',
    "js/main.js": """
        import usual, { seen } from "./state.js";
        import { value } from "./waits.js";
        import * as passed from "./passes.js";
        export const never = () => import("./unused.js");
        seen.push(usual, value);
        for (const name of ["./later.js", "again"]) {
          await import("./later.js");
          await import("./fails.js").catch((error) => seen.push(name, error.message));
        }
        console.log(passed.list.join());
    """,
    "css/frame.css": "a { color: red; }",
    "css/icons.css": 'i { mask: url("../img/a.svg"); }',
    "css/part.css": '@import url("icons.css"); b { top: 0; }',
    "img/a.svg": '<svg id="#a"/>',
    "vendor/grid/grid.mjs": "",
}


def node(*arguments) -> subprocess.CompletedProcess[str]:
    if not shutil.which("node") or not (static_dir() / "../node_modules/esbuild").exists():
        raise SkipTest("Node.js or esbuild is not installed")
    return subprocess.run(["node", *arguments], capture_output=True, text=True, check=False)


def write(directory: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


@cache
def minified() -> str:
    with TemporaryDirectory() as directory:
        write(Path(directory), SOURCES)
        done = node(static_dir() / "minify.cjs", directory)
        assert done.returncode == 0, done.stderr
        return Path(directory, "vendor/minified.json").read_text()


class BundleTests(SynchronousTestCase):
    def setUp(self):
        self.root = Path(self.mktemp())
        write(self.root, SOURCES | {"vendor/minified.json": minified()})
        self.bundles = Bundles(msgspec.json.decode(minified(), type=Minified))

    def test_a_bundle_does_what_its_sources_do(self):
        (self.root / "bundle.js").write_bytes(self.bundles.content("js/main.js"))
        expected = node(self.root / "js/main.js").stdout
        self.assertIn("usual,7,later,", expected)
        self.assertEqual(node(self.root / "bundle.js").stdout, expected)

    def test_a_page_has_two_scripts_and_two_styles(self):
        statics = Statics(self.root)
        style = '<link rel="stylesheet" href="{}">'
        script = '<script type="module" src="{}"></script>'
        page = f"{style}{script}{style}{style}</head>text{script}end"
        names = "css/frame.css", "js/core/page.js", "css/part.css", "css/icons.css", "js/main.js"
        joined = statics.join(page.format(*map(statics.url, names)).encode()).decode()
        self.assertEqual(
            " ".join(re.findall(r'/joined/([^"]+)', joined)),
            "css/frame.css css/part.css,css/icons.css common.js js/core/page.js,js/main.js",
        )
        self.assertTrue(joined.endswith("</head>textend"))
        self.assertNotIn("modulepreload", joined)
        self.assertNotIn(b"usual", self.bundles.content("js/core/page.js,js/main.js"))

    def test_styles_contain_their_imports_and_icons(self):
        self.assertRegex(self.bundles.content("css/part.css"), rb"^i\{.*data:.*%23a.*b\{top:0\}$")

    def test_sources_are_served_after_any_change(self):
        self.assertIn("/joined/", Statics(self.root).url("js/main.js"))
        for name in ("js/later.js", "img/a.svg", "vendor/grid/grid.mjs", "css/new.css"):
            write(self.root, SOURCES | {name: "changed"})
            self.assertNotIn("/joined/", Statics(self.root).url("js/main.js"), name)

    def test_wrong_names_are_refused(self):
        many = ",".join(["js/main.js"] * 33)
        for name in ("", "/a.js", "css/part.css,js/main.js", "js/main.js,css/part.css", many):
            self.assertRaises(KeyError, self.bundles.content, name)

    @second_tier
    def test_only_changed_bundles_get_new_addresses(self):
        before = Statics(self.root)
        write(self.root, {"js/later.js": "console.log(1);"})
        node(static_dir() / "minify.cjs", self.root)
        after = Statics(self.root)
        names = SOURCES.keys() - {"package.json"}
        changed = {name for name in names if before.url(name) != after.url(name)}
        self.assertEqual(changed, {"js/later.js", "js/main.js"})

    @second_tier
    def test_what_a_bundle_would_run_differently_is_refused(self):
        for source, message in {
            'import "./main.js";': "a circle of imports",
            "export let seen;": "an exported variable",
        }.items():
            write(self.root, {"js/state.js": source})
            self.assertIn(message, node(static_dir() / "minify.cjs", self.root).stderr)
