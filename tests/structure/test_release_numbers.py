"""Only the migrations and the `legacy` modules name a release.

`python -m tests.structure.test_release_numbers` lists the lines that break this rule.
"""

import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

_ROOT = Path(__file__).resolve().parents[2]
_SOURCES = ("penncloud/**/*.py", "penncloud/**/*.html", "static/js/**/*.js", "twisted/**/*.py")
_WORDS = "versions?|releases?|penncloud|of|by|before|since|for|from|in|to|until|that|which|as|with"
_VERBS = (
    "has|had|can|cannot|does|did|would|wrote|writes|reads|drops|stores|ignores|skips|refuses|needs"
)
_NUMBER = r"0\.[1-9]\d?(\.\d+)?\b"
_QUANTITY = r"\.\d|\s?(%|[-+*/] |(m?s|seconds?|px|r?em|[kMG]i?B)\b)"
_RELEASE = re.compile(
    rf"\b({_WORDS})[\s#/*]+{_NUMBER}(?!{_QUANTITY})"
    rf"|(?<![\w.]){_NUMBER}('s| ({_VERBS}))\b"
    rf"|\bv{_NUMBER}|\b(servers?|releases?) \({_NUMBER}\)|\brelease [1-9]\.\d"
    r"|[a-z]_0_[1-9]",
    re.IGNORECASE,
)
# These have decimal numbers that look like releases.
_EXEMPT = ("static/js/sheets/grid/series.js",)


def violations():
    for path in (each for pattern in _SOURCES for each in sorted(_ROOT.glob(pattern))):
        name = path.relative_to(_ROOT)
        if {"legacy", "migrations"} & set(name.with_suffix("").parts) or str(name) in _EXEMPT:
            continue
        text = path.read_text()
        if re.search(r"0\.[1-9]|_0_|elease [1-9]", text):
            for found in _RELEASE.finditer(text):
                line = text.count("\n", 0, found.end()) + 1
                yield f"{name}:{line}: {found[0]}"


class ReleaseNumberTests(SynchronousTestCase):
    def test_only_legacy_modules_name_releases(self):
        advice = (
            "move it to `legacy`, or reword it: see docs/developing/stored-data.md#old-releases"
        )
        self.assertEqual(list(violations()), [], advice)

    def test_releases_are_told_from_other_numbers(self):
        for text in ("# Servers of\n# 0.5.", "VERSION_OF_0_7", "Release 0.10.1", "# 0.7 drops it"):
            self.assertRegex(text, _RELEASE)
        for text in ("New in v0.8", "Release 1.0 will", "0.7 ignores it", "Older servers (0.7)"):
            self.assertRegex(text, _RELEASE)
        for text in ("PAUSE_S = 0.5", "instead of 0.7 s", "from 0.1 + 0.2", "127.0.0.1 has"):
            self.assertNotRegex(text, _RELEASE)


if __name__ == "__main__":
    print(*violations(), sep="\n")
