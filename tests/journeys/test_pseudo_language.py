"""All kinds of pages in the pseudo-language, which is marked, longer and written from right to left."""

from __future__ import annotations

from penncloud.platform.i18n.catalogues import PSEUDO
from tests.journeys.journey import Journey
from tests.journeys.page_faults import faults_of
from tests.journeys.tour import AREAS, log_in, visit
from tests.tiers import second_tier

_ADD = """([html, css]) => {
  document.querySelector("main").innerHTML = `<div id="added">${html}</div>`;
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(`#added { ${css} }`);
  document.adoptedStyleSheets = [sheet];
}"""


@second_tier
class PseudoLanguageTests(Journey):
    store = "demo"

    def test_pages_are_translated_and_mirrored_and_their_texts_fit(self):
        # One test, because each process that runs a part would have to start a cloud with samples.
        url, found = self.cluster.frontend_url(1), {}
        visitor = self.new_visitor("tourist", locale=PSEUDO, timezone_id="UTC")
        for area, stops in AREAS.items():
            log_in(visitor, url, area)
            for name in visit(visitor.page, url, stops):
                for fault in faults_of(visitor.page):
                    found.setdefault(fault, name)
            visitor.page.goto("about:blank")  # An open page would notice the change of the login.
        if found:
            self.fail("".join(f"\n{name}: {fault}" for fault, name in found.items()))


@second_tier
class FaultTests(Journey):
    def test_each_kind_of_fault_is_found(self):
        visitor = self.new_visitor("guest", locale=PSEUDO)
        page = visitor.page
        page.goto(self.cluster.frontend_url(1) + "/login")
        for kind, html, css in (
            ("", "⟦Ask <b>somebody</b> else⟧ Grace Hopper, Friday, May 1", ""),
            ("untranslated", "⟦Save⟧ Cancel", ""),
            ("untranslated", '<a title="Close" hidden></a>', ""),
            ("untranslated", "", '&::after { content: "Loading…" }'),
            ("cut off", "⟦Save all⟧", "width: 2em; overflow: hidden; white-space: nowrap"),
            ("cut off", "⟦Save<br>all⟧", "height: 1lh; overflow: hidden"),
            ("cut off", "<button>⟦Save all⟧</button>", "button { width: 2em }"),
            ("broken word", "⟦Notifications ···⟧", "width: 3em"),
            ("overlaps", "<p>⟦Save⟧</p><p>⟦Cancel⟧</p>", "p { height: 0; margin: 0 }"),
            ("too wide", "⟦Save⟧", "width: 110vw"),
            ("not mirrored", "⟦Save⟧", "margin-left: 1em"),
            ("not mirrored", "", "body:has(&) { direction: ltr }"),
        ):
            page.evaluate(_ADD, [html, css])
            kinds = {fault.partition(":")[0] for fault in faults_of(page)}
            self.assertEqual(", ".join(kinds), kind, (html, css))
        with page.expect_console_message():
            page.evaluate("console.error('broken')")
        self.assertRaises(AssertionError, visitor.check)
