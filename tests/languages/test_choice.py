"""Who gets which language and region: in pages, in programs, and in what the cloud sends."""

import json
import re
from email import message_from_bytes, policy
from io import BytesIO
from zipfile import ZipFile

from twisted.internet.defer import Deferred, DeferredQueue

from penncloud.platform.i18n import NEUTRAL, Locale, speaking, tr
from penncloud.platform.i18n.catalogues import PSEUDO
from penncloud.services.base.notifications import Kind, Notification, Source
from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity import regions
from penncloud.services.identity.profiles import check_region
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.joining.imports import ImportOptions
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.services.notifications.feature import NotificationsFeature
from tests.harness.extra_feature import add_feature
from tests.web.api.case import DAY_S, ApiCase, basic
from tests.web.core.stream_request import StreamRequest
from tests.web.multipart_forms import post_profile

MARK = "⟦"


class ChoiceCase(ApiCase):
    async def browser(self, accepted, name="ada"):
        browser = self.frontend.browser()
        browser.headers |= {"accept-language": accepted, "accept": "text/html"}
        if name:
            await browser.log_in(name)
        return browser

    async def locale(self, browser, path="/account"):
        page = (await browser.get(path)).text
        return re.search('<html lang="(.*?)"[^>]* data-region="(.*?)"', page).groups()


class PageTests(ChoiceCase):
    async def test_browser_chooses_for_a_visitor(self):
        for accepted, expected in {
            "": ("en", ""),
            "de-CH,de;q=0.9,en;q=0.8": ("de", "de-CH"),
            "en;q=0.5, FR-ca": ("fr", "fr-CA"),
            "is-IS,es;q=0.5": ("es", "is-IS"),
            "zh-CN": ("zh-Hans", "zh-Hans-CN"),
            "de;q=0, *, ;;": ("en", ""),
        }.items():
            browser = await self.browser(accepted, name="")
            self.assertEqual(await self.locale(browser, "/login"), expected)

    async def test_profile_overrides_all_browsers_of_its_user_until_it_is_emptied(self):
        laptop, phone = await self.browser("en-GB"), await self.browser("es")
        await post_profile(laptop, language="de", region="fr-CH")
        await post_profile(laptop, full_name="Ada")
        self.assertEqual([await self.locale(x) for x in (laptop, phone)], [("de", "fr-CH")] * 2)
        self.assertEqual(await self.locale(await self.browser("es", "grace")), ("es", "es"))
        self.assertRegex(
            (await phone.get("/account")).text, r"(?s)Deutsch.*\(Suisse\) · 31.12.2030"
        )
        await post_profile(laptop, language="", region="")
        self.assertEqual(await self.locale(laptop), ("en", "en-GB"))

    async def test_refused_form_keeps_the_choice_and_stores_nothing(self):
        browser = await self.browser("en")
        for wrong in ({"region": "Atlantis"}, {"time_zone": "Atlantis"}):
            answer = await post_profile(browser, language="fr", **wrong)
            self.assertEqual(answer.status, 400)
            self.assertIn("selected>Français<", answer.text)
        self.assertEqual((await post_profile(browser, language="Elvish")).status, 400)
        self.assertEqual((await self.cloud.people.get("ada")).language, "")

    async def test_choice_by_the_api_is_in_the_form_and_the_export_but_not_public(self):
        await self.ada.call("PATCH", "/account/profile", {"language": "German", "region": "is_IS"})
        browser = await self.browser("en")
        self.assertRegex((await browser.get("/account/profile")).text, '"is-IS"[^>]* selected')
        archive = ZipFile(BytesIO((await browser.get("/account/export")).body))
        [name] = (each for each in archive.namelist() if each.endswith("account.json"))
        for found in (
            json.loads(archive.read(name)),
            await self.ada.call("GET", "/account/profile"),
        ):
            self.assertEqual((found["language"], found["region"]), ("de", "is-IS"))
        self.assertNotIn("language", await self.client(basic("grace")).call("GET", "/people/ada"))

    async def test_offered_regions_have_true_examples_that_the_page_does_not_compute(self):
        computed = {check_region(x): regions.describe_region(x) for x in regions.REGIONS}
        self.assertEqual(computed, regions.REGIONS)
        self.patch(regions, "describe_region", self.fail)
        page = await (await self.browser("en")).get("/account/profile")
        self.assertIn("Deutsch (Deutschland) · 31.12.2030 · 12.345,6", page.text)

    async def test_manifest_and_offline_page_have_the_language_of_their_address(self):
        browser = await self.browser(PSEUDO, name="")
        for path in ("/manifest.webmanifest", "/service-worker.js"):
            for query, is_marked in (("", True), ("en", False), (PSEUDO, True), ("none", False)):
                answer = await browser.get(f"{path}?language={query}")
                self.assertEqual((answer.status, MARK in answer.text), (200, is_marked))


class RefusalTests(ChoiceCase):
    async def test_pages_and_their_scripts_get_translations(self):
        browser = await self.browser(PSEUDO)
        page = await post_profile(browser, time_zone="Atlantis")
        self.assertRegex(page.text, f"{MARK}[^<]*Atlantis")
        del browser.headers["accept"]
        answer = await browser.post("/meetings/room", accept="application/json")
        self.assertIn(MARK, str(json.loads(answer.body)))

    async def test_programs_get_english(self):
        password = await self.cloud.authenticator.app_passwords.create(
            "ada", "sync", requester=SYSTEM
        )
        program = self.client(basic("ada", password)).browser
        program.headers |= {"accept-language": PSEUDO, "ocs-apirequest": "true"}
        await program.send("MKCOL", "/remote.php/dav/files/ada/data")
        share = {"path": "/data", "shareType": "0", "shareWith": "nobody"}
        answers = {
            "is not a time zone": await self.ada.send(
                "PATCH", "/account/profile", {"time_zone": "Atlantis"}, accept_language=PSEUDO
            ),
            "no such file": await program.send("GET", "/remote.php/dav/files/ada/missing"),
            "no user": await program.send(
                "POST", "/ocs/v2.php/apps/files_sharing/api/v1/shares", share
            ),
        }
        for english, answer in answers.items():
            self.assertIn(english, answer.text)
            self.assertNotIn(MARK, answer.text)


class Memos(Source):
    name = "memos"
    kinds = (Kind("memo", "Memos"),)


class RecipientTests(ChoiceCase):
    def catch_mail(self):
        caught = DeferredQueue()

        async def send_notice(outbox, recipient, content, token, **cause):
            mail = message_from_bytes(b"".join([x async for x in content]), policy=policy.default)
            caught.put((mail["subject"], mail.get_body(["plain"]).get_content()))

        self.patch(Outbox, "send_notice", send_notice)
        return caught

    async def test_choice_precedes_the_last_browser_and_that_the_default(self):
        locales = self.cloud.locales
        self.assertEqual(await locales.of("ada"), NEUTRAL)
        await self.cloud.settings.change("admin", language="es")
        self.assertEqual(await locales.of("ada"), ("es", "es"))
        await self.browser("fr-CA")
        self.assertEqual(await locales.of("ada"), ("fr", "fr-CA"))
        await self.ada.call("PATCH", "/account/profile", {"language": "de"})
        self.assertEqual(await locales.of("ada"), ("de", "de"))

    async def test_only_the_home_page_replaces_what_is_known_of_the_browser(self):
        browser = await self.browser("fr")
        browser.cookies["penncloud_zone"] = "Europe/Paris"
        await browser.get("/account")
        self.assertEqual(str((await self.cloud.people.get("ada")).zone), "Europe/Paris")
        for path, accepted, kept in (("/account", "de", "fr"), ("/", "", "fr"), ("/", "de", "de")):
            await browser.get(path, accept_language=accepted)
            self.assertEqual((await self.cloud.locales.of("ada")).language, kept)

    async def test_notification_is_listed_in_the_language_of_each_reader(self):
        english, other = await self.browser("en"), await self.browser(PSEUDO)
        await other.post("/account/app-passwords", {"label": "Laptop"})
        for path in ("/notifications/list", "/notifications/state") * 2:
            self.assertNotIn(MARK, (await english.get(path)).text)
            self.assertRegex((await other.get(path)).text, f'("auto">|"title":"){MARK}[^<"]*Laptop')
        listed = await self.ada.call("GET", "/notifications", accept_language=PSEUDO)
        self.assertEqual(listed["notifications"][0]["title"], "New app password “Laptop”")

    async def test_streams_of_one_user_have_their_own_languages(self):
        session = await self.cloud.sessions.start(await self.cloud.accounts.get("ada"))
        events, requests = self.frontend.context.events, []
        self.addCleanup(events.end)
        for locale in (NEUTRAL, Locale(PSEUDO)):
            requests.append(StreamRequest(session, "notifications"))
            with speaking(locale):
                Deferred.fromCoroutine(events.serve(requests[-1]))
        await self.cloud.credential_issuer.announce("ada", tr("New passkey"), "/account")
        states = [json.loads(each.sent[-1].rpartition(b"data: ")[2]) for each in requests]
        self.assertEqual([each["alerts"][0]["title"][0] for each in states], ["N", MARK])

    async def test_mail_to_an_outside_address_is_in_the_language_of_its_user(self):
        caught = self.catch_mail()
        add_feature(self.cloud, source=Memos())
        await self.cloud.people.note_browser("ada", PSEUDO, "UTC")
        await self.cloud.accounts.set_recovery_address("ada", "ada@example.org")
        await self.ada.call("PATCH", "/notifications/settings", {"missed_mail": "recovery"})
        await self.cloud.notifications.add(
            "ada", Notification("memos/1", "memo", tr("Welcome"), "", "/")
        )
        self.now += DAY_S
        await self.cloud.feature(NotificationsFeature).announcer.follow_up("ada")
        visitor = await self.browser("en", name="")
        await visitor.get("/forgot")
        await visitor.post("/forgot", {"name": "ada"})
        for link in ("/notifications/settings", "/reset?"):
            subject, text = await caught.get()
            self.assertEqual((subject[0], text[0], link in text), (MARK, MARK, True))

    async def test_invitation_has_the_default_and_its_report_the_readers_language(self):
        async def language(_):
            return default

        caught, imports = self.catch_mail(), self.cloud.feature(JoiningFeature).imports
        self.patch(type(self.cloud.settings), "language", language)
        for name, default, reader in (("kim", "en", PSEUDO), ("lee", PSEUDO, "en")):
            with speaking(Locale(reader)):
                report = await imports.run(
                    "admin", f"{name}@example.org\nNo Address", ImportOptions(), ""
                )
            self.assertEqual([MARK in each for each in await caught.get()], [default == PSEUDO] * 2)
            self.assertEqual(MARK in report.people[1].problem, reader == PSEUDO)
