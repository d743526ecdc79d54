"""An organisation's name, logo and colour, on pages and in mail."""

import json
import re
from email import message_from_bytes, policy
from io import BytesIO
from itertools import product

from markupsafe import escape
from PIL import Image
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.cloud import Cloud
from penncloud.services.identity.appearance import STANDARD, contrast, parse_colour, shades_of
from penncloud.services.identity.cloud_settings import KEPT_S
from tests.web.api.case import ApiCase
from tests.web.frontend import start_frontend
from tests.web.multipart_forms import post_profile

_NAME = 'Küsten <Club>, "Nord"'


class ColourTests(SynchronousTestCase):
    def test_text_is_readable_with_every_colour(self):
        self.assertAlmostEqual(contrast("#767676", "#ffffff"), 4.54, 2)
        for parts in product((0, 64, 128, 192, 255), repeat=3):
            shades = shades_of(f"#{bytes(parts).hex()}")
            for mode, (hover, muted) in enumerate((("#f0f2f6", "#576172"), ("#222a36", "#a0abbc"))):
                accent, fill, pressed, selected = (each[mode] for each in shades.values())
                pairs = (
                    (accent, hover),
                    (accent, selected),
                    (muted, selected),
                    (fill, "#ffffff"),
                    (pressed, "#ffffff"),
                )
                self.assertGreaterEqual(min(contrast(*each) for each in pairs), 4.5, parts)

    def test_buttons_keep_their_colour_in_the_dark(self):
        self.assertEqual(shades_of("#1b7a34")["accent-fill"], ("#1b7a34", "#1b7a34"))

    def test_usual_spellings_are_one_colour(self):
        self.assertEqual({*map(parse_colour, (" #AA0000 ", "a00", "#A00"))}, {"#aa0000"})


def _wide_logo(colour):
    picture, output = Image.new("RGBA", (900, 900)), BytesIO()
    picture.paste(colour, (0, 0, 600, 200))
    picture.paste((0, 0, 0, 0), (200, 0, 400, 200))
    picture.save(output, "PNG")
    return output.getvalue()


class AppearanceTests(ApiCase):
    async def save(self, **fields):
        self.console = self.frontend.browser()
        await self.console.log_in("admin")
        return await post_profile(
            self.console, "/admin/appearance", **{"name": _NAME, "colour": "#990000", **fields}
        )

    async def test_visitors_of_another_server_see_it(self):
        other = start_frontend(reactor, table=self.frontend.table, now=lambda: self.now)
        self.addCleanup(lambda: Deferred.fromCoroutine(other.stop()))
        visitor = other.browser()
        self.assertIn("PennCloud", (await visitor.get("/forgot")).text)
        self.assertEqual((await self.save(logo=_wide_logo("red"))).status, 303)
        address = re.search('/icons/logo[^"]+', (await self.console.get("/")).text)[0]
        self.assertEqual(Image.open(BytesIO((await visitor.get(address)).body)).size, (256, 96))
        await self.save(colour="#006600")
        self.now += KEPT_S
        page = (await visitor.get("/forgot")).text
        self.assertNotIn("PennCloud", page)
        self.assertIn(f"<bdi>{escape(_NAME)}</bdi>", page)
        self.assertIn(address, page)
        style = await visitor.get(re.search('/colours/[^"]+', page)[0])
        self.assertIn("--accent-fill: light-dark(#006600,", style.text)
        manifest = json.loads((await visitor.get("/manifest.webmanifest")).body)
        self.assertEqual(manifest["name"], _NAME)
        for icon in manifest["icons"]:
            image = Image.open(BytesIO((await visitor.get(icon["src"])).body)).convert("RGB")
            self.assertEqual(f"{image.width}x{image.height}", icon["sizes"])
            self.assertEqual(image.getpixel((image.width // 4, image.height // 2)), (255, 0, 0))

    async def new_settings(self):
        await self.cloud.settings.change_appearance("admin", {"name": _NAME})
        return Cloud(self.cloud.table, self.cloud.environment, self.cluster).settings

    async def test_a_new_server_has_the_name_while_its_first_read_is_slow(self):
        settings, held = await self.new_settings(), Deferred()
        hook = self.frontend.table.before(["get_many"], lambda _: held)
        Deferred.fromCoroutine(settings.refresh())
        self.addCleanup(held.callback, None)
        hook.stop()
        await settings.refresh()
        self.assertEqual(settings.appearance.name, _NAME)

    async def test_a_new_server_reads_again_at_once_after_a_failure(self):
        settings = await self.new_settings()
        for is_down in (True, False):
            self.frontend.table.unavailable = is_down
            await settings.refresh()
        self.assertEqual(settings.appearance.name, _NAME)

    async def test_a_new_server_has_the_name_if_its_first_request_is_a_form(self):
        await self.save()
        other = start_frontend(reactor, table=self.frontend.table, now=lambda: self.now)
        self.addCleanup(other.stop)
        self.console.base = other.url
        page = await self.console.post("/admin/deletions/nobody", accept="text/html")
        await self.console.close()
        self.assertIn(f"{escape(_NAME)}</title>", page.text)

    async def test_apps_and_the_offline_page_do_not_get_the_name_of_the_product(self):
        await self.save()
        profile = await self.console.get("/account/apple.mobileconfig")
        self.assertIn("Küsten", profile.text)
        settings = (await self.console.get("/service-worker.js")).text.partition("\n")[0]
        self.assertNotIn("PennCloud", profile.text + settings)

    async def test_white_logo_gets_a_dark_background_and_all_can_be_reset(self):
        await self.save(logo=_wide_logo("white"))
        logo = Image.open(BytesIO((await self.console.get("/icons/logo.png")).body))
        for place in ((144, 48), (2, 48), (48, 2)):  # in a gap, and in the margin
            self.assertLess(logo.convert("L").getpixel(place), 80)
        await self.save(name="", remove_logo="1", standard_colour="1")
        self.assertEqual(self.cloud.settings.appearance, STANDARD)
        self.assertEqual((await self.console.get("/icons/logo.png")).status, 404)

    async def test_the_drawer_and_the_hints_about_the_app_have_the_name(self):
        await self.save()
        for path in ("/account/phone", "/share", "/notifications/settings"):
            page = (await self.console.get(path)).text
            self.assertNotIn("PennCloud", page, path)
            self.assertIn(escape(_NAME), re.search('(?s)id="drawer".*?<nav', page)[0])

    async def test_refusal_names_its_cause_and_changes_nothing(self):
        for fields, cause in (
            ({"logo": b"<svg/>"}, "choose a JPEG"),
            ({"colour": "red;}"}, "Enter the color"),
            ({"name": "x" * 41}, "up to 40"),
        ):
            self.assertIn(cause, (await self.save(**fields)).text)
            self.assertEqual(self.cloud.settings.appearance, STANDARD)

    async def test_mail_of_the_cloud_has_it(self):
        await self.save(logo=_wide_logo("red"))
        text = "Open <this>:\n\nhttps://cloud.test/a?b&c\n"
        await self.cloud.mail.notices.send(f"admin@{self.cluster.domain}", "Hello", text)
        raw = (await self.console.get("/mail/inbox/1/raw")).body
        mail = message_from_bytes(raw, policy=policy.default)
        self.assertEqual(mail["from"].addresses[0].display_name, _NAME)
        parts = {each.get_content_type(): each for each in mail.walk()}
        self.assertEqual(parts["text/plain"].get_content().split(), text.split())
        for piece in (
            "&lt;this&gt;",
            "&lt;Club&gt;",
            "#990000",
            "max-height: 32px",
            'href="https://cloud.test/a?b&amp;c"',
            f"cid:{parts['image/png']['content-id'][1:-1]}",
        ):
            self.assertIn(piece, parts["text/html"].get_content())
