"""Pages without their frame."""

from __future__ import annotations

from bs4 import BeautifulSoup

from tests.web.core.test_application import FrontendTests


class FragmentTests(FrontendTests):
    async def test_a_fragment_has_the_content_of_its_page_and_no_frame(self):
        browser = self.frontend.browser()
        await browser.sign_up("ada")
        whole, main, with_sidebar = [
            BeautifulSoup((await browser.get("/mail", x_fragment=name)).text, "html.parser")
            for name in ("", "main", "with-sidebar")
        ]
        for selector in ("title", "main", ".sidebar", "[name=session]", "[name=static-version]"):
            self.assertEqual(with_sidebar.select(selector), [whole.select_one(selector)])
        self.assertEqual(main.main, whole.main)
        self.assertEqual(main.select("script, link, .bar, .apps, .sidebar"), [])
