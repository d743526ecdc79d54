"""The sidebars and sections of the settings, the console and contacts."""

import re

from tests.edits.open_form import OpenForm
from tests.web.api.case import ApiCase
from tests.web.push_case import SETTINGS


def shown_sections(answer):
    return re.findall(r'page-section current" data-section="(\w+)', answer.text)


class SectionTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.browser = self.frontend.browser()
        await self.browser.log_in("admin")

    async def test_each_page_has_one_heading_and_marks_its_link_in_the_sidebar(self):
        for path, label in {
            "/account": "Profile and groups",
            "/account?section=unknown": "Profile and groups",
            "/account?section=devices": "Devices and apps",
            "/account/profile": "Profile and groups",
            "/account/two-factor": "Security",
            "/account/file-apps": "Devices and apps",
            "/account/push": "Notifications",
            "/account/groups": "Profile and groups",
            "/account/tokens": "Devices and apps",
            "/account/old-mail": "Your data",
            "/account/moves": "Your data",
            "/account/moves/new?from=imap": "Your data",
            "/mail/settings": "Mail",
            "/mail/settings/filter": "Mail",
            "/calendar/preferences": "Calendar",
            "/admin/guests": "Users",
            "/admin/appearance": "Settings",
            "/admin/settings?section=parts": "Settings",
            "/admin/mail-reports": "Mail and DNS",
            "/admin/jobs": "Services",
            "/notifications/settings": "Notifications",
            "/admin/users/ada": "Users",
            "/admin/users/ada/profile": "Users",
            "/admin/rooms": "Rooms",
            "/contacts": "All contacts",
            "/contacts/books": "Import and address books",
        }.items():
            page = (await self.browser.get(path)).text
            marked = re.findall(r"side-link[^>]*aria-current.*?<bdi>([^<]+)", page)
            self.assertEqual((marked, page.count("<h1")), ([label], 1), path)

    async def test_a_form_returns_to_its_section_also_if_it_is_refused(self):
        for path, fields, section in (
            ("/account/password", {"new": "one", "again": "another"}, "security"),
            ("/account/app-passwords", {"label": "Phone"}, "devices"),
            ("/account/sessions/end", {"id": "others"}, "devices"),
            ("/notifications/settings?section=kinds", SETTINGS, "notifications"),
            ("/admin/users/ada/quota", {"quota": "much"}, "account"),
            ("/admin/users/ada/reset", {}, "access"),
            ("/admin/users/ada/disable", {}, "access"),
        ):
            answer = await self.browser.post(path, fields)
            if answer.status == 303:
                answer = await self.browser.get(answer.header("location"))
            self.assertEqual(shown_sections(answer), [section], path)

    async def test_a_switch_of_mail_is_saved_with_its_form(self):
        for name, typed in {
            "vacation": {"text": "Away"},
            "forwarding": {"addresses": "ada"},
            "junk": {},
        }.items():
            selector = f'form[action$="/{name}"]'
            form = await OpenForm.load(self.browser, "/mail/settings", "off", selector)
            # A checked switch sends an empty value before that of the hidden field.
            for sent in ["", "yes"], ["yes"]:
                form.fields |= {"off": sent, **typed}
                path = (await form.submit()).header("location").partition("#")[0]
                page = (await self.browser.get(path)).text
                form = OpenForm(self.browser, path, page, "off", selector)
                self.assertEqual((form.fields["off"], "Saved." in page), (sent, True), name)

    async def test_a_card_has_the_sidebar_unless_it_is_loaded_beside_a_list(self):
        book, fields = "/contacts/books/default", {"full_name": "Kim", "groups": ["Choir"]}
        name = (await self.admin.call("POST", f"{book}/contacts", fields))["name"]
        for end, has_sidebar in (("", True), ("/edit", True), ("?beside_list=1", False)):
            page = (await self.browser.get(f"{book}/cards/{name}{end}")).text
            self.assertEqual('side-link" href="/contacts?group=Choir"' in page, has_sidebar)

    async def test_the_home_page_begins_with_today(self):
        page = (await self.browser.get("/")).text
        self.assertRegex(page, r'(?s)<h1>Hello, admin.*id="today".*id="notifications".*"checklist"')
