"""Each form of the settings and the console of 0.6 can be reached, and their addresses lead to it."""

import re
from collections import defaultdict
from pathlib import Path

from bs4 import BeautifulSoup

from tests.web.api.case import PASSWORD, ApiCase

# What `reachable_forms` returns in 0.6.0. Each line has the action of a form, and its fields.
FORMS_OF_0_6 = Path(__file__).with_name("forms-of-0.6.txt")
FOLLOWED = re.compile(
    r"/(account|admin|calendar/preferences|(notifications|mail(/@\w+)?)/settings)"
)
# Downloads, a second user, and the overview, whose checks take time.
SKIPPED = re.compile(r"^/admin$|/grace|export|\.csv|\.mobileconfig|/history|\?(?!section=|from=)")


def shown_part(answer):
    """Return a page without its hidden sections."""
    page = BeautifulSoup(answer.text, "html.parser")
    for each in page.select(".page-section:not(.current)"):
        each.extract()
    return page


class OldSettingsTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.browser = self.frontend.browser()
        await self.browser.log_in("admin")

    async def create_items(self):
        """Create what has a form of its own."""
        await self.frontend.browser().log_in("admin")
        await self.admin.call("POST", "/groups", {"name": "lab", "members": ["admin"]})
        await self.admin.call("PATCH", "/groups/lab", {"mailbox": True})
        for path, fields in {
            "/account/app-passwords": {"label": "Phone"},
            "/account/tokens": {"label": "Script", "scope": "mail", "password": PASSWORD},
            "/account/two-factor/password": {"password": PASSWORD},
            "/admin/guests/mode": {"guests": "users"},
            "/mail/settings/folders": {"name": "Club"},
            "/mail/settings/labels": {"name": "Choir"},
            "/mail/settings/filters": {"field": "subject", "text": "club", "folder": "archive"},
        }.items():
            self.assertLess((await self.browser.post(path, fields)).status, 400, path)

    async def reachable_forms(self, *paths):
        """Follow the links from some pages, and return the names of fields by the action of their form."""
        forms, queue = defaultdict(set), list(paths)
        for path in queue:
            page = shown_part(await self.browser.get(path))
            for form in page.select("main form[method=post]"):
                action = form.get("action", path).partition("?")[0]
                forms[action].update(each["name"] for each in form.select("[name]"))
            # Its button leads to a preview, which has the form.
            for form in page.select("main form[method=get][action$='/remove']"):
                queue.append(f"{form['action']}?member={form.input['value']}")
            for link in page.select("main a[href], .sidebar a"):
                url = link["href"].partition("#")[0]
                if FOLLOWED.match(url) and not SKIPPED.search(url) and url not in queue:
                    queue.append(url)
        return forms

    async def test_links_lead_to_each_form_and_field(self):
        await self.create_items()
        forms = await self.reachable_forms("/account", "/admin/users")
        old = map(str.split, FORMS_OF_0_6.read_text().splitlines())
        lost = [(action, x) for action, *fields in old for x in fields if x not in forms[action]]
        self.assertEqual(lost, [])

    async def test_old_addresses_show_their_section_without_a_redirect(self):
        for path, selector in {
            "/account?section=account": "[name=full_name]",
            "/account?done=app-password-deleted": "[data-asked] #app-passwords",
            "/account/groups": "[data-asked] #groups",
            "/account/moves": "[data-asked] #move-in",
            "/account/old-mail": "[data-asked] #old-mail",
            "/account/push": "#push",
            "/account/tokens": "[data-asked] [open] [name=scope]",
            "/notifications/settings?section=kinds": "[data-asked] [open] [name=mail]",
            "/mail/settings?section=folders": "main [href='/mail']",
            "/admin/settings?section=parts": ".tabs [aria-current][href$=parts]",
        }.items():
            self.assertTrue(shown_part(await self.browser.get(path)).select(selector), path)

    async def test_the_anchors_in_stored_notifications_open_a_section(self):
        for url, key in {
            "/account#password": "security",
            "/account#recovery": "security",
            "/account#app-passwords": "devices",
            "/mail/settings#forwarding": "forwarding",
        }.items():
            path, anchor = url.split("#")
            page = BeautifulSoup((await self.browser.get(path)).text, "html.parser")
            sections = [x.find_parent(class_="page-section") for x in page.find_all(id=anchor)]
            self.assertEqual([each["data-section"] for each in sections], [key], url)

    async def test_the_sidebars_have_seven_and_eleven_entries(self):
        for path, count in ("/account", 7), ("/mail/settings", 7), ("/admin/users", 11):
            page = shown_part(await self.browser.get(path))
            self.assertEqual(len(page.select(".sidebar a")), count, path)
