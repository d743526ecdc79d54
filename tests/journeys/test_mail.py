"""Mail in browsers: writing, reading and organizing."""

from __future__ import annotations

import re
import shutil
import smtplib
import subprocess
from email.message import EmailMessage

from playwright.sync_api import FilePayload, Locator, Page, Request, Route, expect

from tests.journeys.browser import wait_for
from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

# The smallest PNG image.
_PIXEL = bytes.fromhex(
    "89504e470d0a1a0a0000000d4948445200000001000000010802000000907753de0000000c49444154789c63f8ffff3f"
    "0005fe02fe0def46b80000000049454e44ae426082"
)


class MailJourney(MailCase):
    def test_send_reply_and_forward(self) -> None:
        """The recipients and the subject of a reply are read-only, and forwarded messages begin with FWD:."""
        karl = self.new_user("karl", at=self.cluster.frontend_url(1) + "/login")
        lena = self.new_user("lena", at=self.cluster.frontend_url(2) + "/login")
        lena.page.goto(self.origin(lena) + "/mail")
        self.check_page(lena)
        karl.page.goto(self.origin(karl) + "/mail/compose")
        self.check_page(karl)
        self.write(karl.page, "lena@penncloud", "Tea <at> five?", "Shall we?\n\nKarl")
        karl.page.goto(self.origin(karl) + "/mail/sent")
        expect(self.line(karl.page, "Tea <at> five?")).to_be_visible()

        self.open(lena, "Tea <at> five?")
        expect(self.text(lena.page)).to_contain_text("Shall we?")
        self.check_page(lena)
        lena.page.get_by_role("link", name="Reply").click()
        form = self.reply_form(lena.page)
        expect(form.get_by_label("To", exact=True)).to_have_value("karl@penncloud")
        expect(form.get_by_label("To", exact=True)).not_to_be_editable()
        expect(form.get_by_label("Subject")).to_have_value("Re: Tea <at> five?")
        expect(form.get_by_label("Subject")).not_to_be_editable()
        form.get_by_role("textbox", name="Message").fill("With pleasure.")
        form.get_by_role("button", name="Send", exact=True).click()
        expect(lena.page.get_by_role("status").filter(has_text="Message sent")).to_be_visible()

        self.open(karl, "Re: Tea <at> five?")
        expect(self.text(karl.page)).to_contain_text("With pleasure.")
        earlier = karl.page.get_by_role("region", name="Earlier in this conversation")
        expect(earlier).to_contain_text("Shall we?")
        karl.page.get_by_role("link", name="Forward").click()
        form = self.reply_form(karl.page)
        expect(form.get_by_label("Subject")).to_have_value("FWD: Re: Tea <at> five?")
        form.get_by_label("To", exact=True).fill("karl@penncloud")
        form.get_by_role("button", name="Send", exact=True).click()
        expect(karl.page.get_by_role("status").filter(has_text="Message sent")).to_be_visible()
        self.open(karl, "FWD: Re: Tea <at> five?")
        expect(self.text(karl.page)).to_contain_text("With pleasure.")
        self.check_page(karl)
        karl.page.get_by_role("button", name="Delete").click()
        expect(karl.page.get_by_role("heading", name="Inbox")).to_be_visible()
        expect(self.line(karl.page, "FWD: Re: Tea <at> five?")).to_have_count(0)
        expect(self.line(karl.page, "Re: Tea <at> five?")).to_have_count(1)

    @second_tier
    def test_received_mail_appears_without_a_reload(self) -> None:
        """Scripts in HTML mail do not run."""
        mona = self.new_user("mona")
        mona.page.goto(self.origin(mona) + "/mail")
        message = EmailMessage()
        message["From"] = "Nils <nils@example.org>"
        message["To"] = "mona@penncloud"
        message["Subject"] = "From the shell"
        message.set_content("Plain words.")
        message.add_alternative(
            "<p>Formatted <b>words</b>.<script>console.error('ran')</script>"
            "<img src=x onerror=\"console.error('ran')\"></p>",
            subtype="html",
        )
        message.add_attachment(b"\x00\xffbytes", "application", "octet-stream", filename="a.bin")
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            smtp.send_message(message)
        expect(self.line(mona.page, "From the shell")).to_be_visible()  # without a reload
        self.line(mona.page, "From the shell").click()
        frame = mona.page.frame_locator("iframe")
        expect(frame.get_by_text("Formatted words")).to_be_visible()
        with mona.page.expect_download() as download:
            mona.page.get_by_role("link", name="Download a.bin").click()
        self.assertEqual(download.value.path().read_bytes(), b"\x00\xffbytes")
        self.check_page(mona)
        if swaks := shutil.which("swaks"):
            self.send_by_swaks(swaks, "mona@penncloud", "By swaks")
            expect(self.line(mona.page, "By swaks")).to_be_visible()

    @second_tier
    def test_reading_a_conversation(self) -> None:
        """The user sees full-height HTML, loads images, opens earlier mail and saves an attachment."""
        rosina = self.new_user("rosina")
        page = rosina.page
        requested: list[Request] = []

        def answer(route: Route) -> None:
            requested.append(route.request)
            route.fulfill(content_type="image/png", body=_PIXEL)

        rosina.context.route("https://shop.example/**", answer)
        first = EmailMessage()
        first["Message-ID"], first["Subject"] = "<first@shop.example>", "Your order"
        first.set_content("We have received your order.")
        second = EmailMessage()
        second["In-Reply-To"], second["Subject"] = "<first@shop.example>", "Re: Your order"
        lines = "<p>Thank you!</p>" * 60
        second.set_content(
            f"<body bgcolor='#eeffee'>{lines}<img alt='Logo' src='http://shop.example/logo.png'>"
            "<p>The end</p></body>",
            subtype="html",
        )
        second.add_attachment("Total: 5", filename="invoice.txt")
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            for message in (first, second):
                message["From"], message["To"] = "Shop <news@shop.example>", "rosina@penncloud"
                smtp.send_message(message)

        self.open(rosina, "Re: Your order")
        text = page.frame_locator('iframe[title="Text of the message"]')
        expect(text.get_by_text("The end")).to_be_visible()
        frame = page.locator('iframe[title="Text of the message"]')
        wait_for(page, lambda: frame.evaluate("it => it.clientHeight > 2000"), "the full height")
        self.assertEqual(requested, [])
        page.get_by_role("button", name="Always show for news@shop.example").click()
        expect(page.get_by_text("Images from news@shop.example are always shown")).to_be_visible()
        wait_for(page, lambda: requested, "the image")
        self.assertNotIn("referer", requested[0].all_headers())

        earlier = page.locator(".thread .message-view")
        expect(earlier.get_by_text("We have received your order.")).to_be_visible()
        self.check_page(rosina)
        page.get_by_role("button", name="Save invoice.txt to Files").click()
        page.get_by_role("button", name="Save here").click()
        page.get_by_role("link", name="Open folder").click()
        expect(page.get_by_role("link", name="invoice.txt").first).to_be_visible()

    @second_tier
    def test_attachments_are_added_one_after_the_other(self) -> None:
        """The second selection adds to the first one, and removed files are not sent."""
        olga = self.new_user("olga")
        page = olga.page
        page.goto(self.origin(olga) + "/mail/compose")
        for name in ("first.txt", "wrong.txt", "last.txt"):
            self.attach(page, name, f"Text of {name}".encode())
        page.get_by_role("button", name="Remove wrong.txt").click()
        expect(page.get_by_text("wrong.txt")).to_have_count(0)
        self.check_page(olga)
        self.write(page, "olga@penncloud", "Two files", "Here they are.")
        self.open(olga, "Two files")
        links = page.get_by_role("link", name=re.compile(r"Download .*\.txt"))
        expect(links).to_have_count(2)
        for link, name in zip(links.all(), ("first.txt", "last.txt"), strict=True):
            with page.expect_download() as download:
                link.click()
            self.assertEqual(download.value.suggested_filename, name)
            self.assertEqual(download.value.path().read_bytes(), f"Text of {name}".encode())

    @second_tier
    def test_draft_is_not_lost_when_a_frontend_dies(self) -> None:
        """The draft is saved through another frontend, opened from the folder Drafts, and sent."""
        waldtraut = self.new_user("waldtraut")
        page = waldtraut.page
        page.goto(self.origin(waldtraut) + "/mail/compose")
        page.get_by_label("Subject").fill("Half a letter")
        self.drop(page, "notes.txt", "Dropped notes")
        expect(page.get_by_text("Draft saved")).to_be_visible()
        cookies = {cookie["name"]: cookie["value"] for cookie in waldtraut.context.cookies()}
        with waldtraut.ignoring("status of 50", "ERR_"):
            self.cluster.kill(cookies["penncloud_frontend"])
            page.get_by_role("textbox", name="Message").fill("Dear Wally, ")
            expect(page.get_by_text("Draft saved")).to_be_visible()
        page.get_by_role("textbox", name="Message").press_sequentially("until tomorrow")
        page.get_by_role("link", name="Drafts").click()  # at once
        self.line(page, "Half a letter").click()
        expect(page.get_by_role("textbox", name="Message")).to_have_text(
            "Dear Wally, until tomorrow"
        )
        page.get_by_role("button", name="Cc Bcc").click()
        page.get_by_label("To", exact=True).press_sequentially("waldt")
        expect(page.get_by_role("option", name="waldtraut")).to_be_visible()
        self.check_page(waldtraut)
        page.keyboard.press("Enter")
        expect(page.locator(".chip")).to_have_text(re.compile("waldtraut"))
        page.get_by_role("button", name="Send").click()
        expect(page.get_by_role("status").filter(has_text="Message sent")).to_be_visible()
        self.open(waldtraut, "Half a letter")
        expect(page.get_by_role("link", name="Download notes.txt")).to_be_visible()
        page.goto(self.origin(waldtraut) + "/mail/drafts")
        expect(page.get_by_text("No messages")).to_be_visible()

    @second_tier
    def test_organizing_with_the_keyboard(self) -> None:
        """Archive, undo, star and move, with the focus in the list."""
        rita = self.new_user("rita")
        page, press = rita.page, rita.page.keyboard.press
        self.deliver("rita@penncloud", ["One", "Two", "Three"])
        page.goto(self.origin(rita) + "/mail/settings#folders")
        page.get_by_role("link", name="sidebar of Mail").click()
        page.wait_for_url("**/mail")
        page.get_by_role("button", name="New folder").click()
        page.get_by_role("dialog").get_by_label("Name").fill("Projects")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_role("link", name="Projects")).to_be_visible()
        self.check_page(rita)
        page.goto(self.origin(rita) + "/mail")
        expect(self.line(page, "One")).to_be_visible()
        press("j")
        press("s")
        star = page.get_by_role("button", name="Star", pressed=True)
        expect(star).to_have_count(1)
        press("e")
        expect(page.get_by_text("1 message moved to Archive.")).to_be_visible()
        expect(self.line(page, "Three")).to_have_count(0)
        self.check_page(rita)
        page.get_by_role("button", name="Undo").click()
        expect(self.line(page, "Three")).to_be_visible()
        expect(star).to_have_count(1)
        page.get_by_role("checkbox", name="Select “Two”").check()
        page.get_by_role("button", name="Move to…").click()
        page.locator("#move-menu").get_by_role("button", name="Projects").click()
        expect(page.get_by_text("1 message moved to Projects.")).to_be_visible()
        press("?")
        expect(page.get_by_role("dialog", name="Keyboard shortcuts")).to_be_visible()
        self.check_page(rita)

    def test_server_is_no_open_relay(self) -> None:
        """Unknown recipients and those in other domains are rejected."""
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            smtp.ehlo("example.org")
            smtp.mail("nils@example.org")
            self.assertEqual(smtp.rcpt("nobody-of-this-name@penncloud")[0], 550)
            self.assertIn(smtp.rcpt("someone@example.com")[0], (550, 554))

    # -- actions of the user -----------------------------------------------------------------------

    def write(self, page: Page, to: str, subject: str, text: str) -> None:
        page.get_by_label("To", exact=True).fill(to)
        page.get_by_label("Subject").fill(subject)
        page.get_by_role("textbox", name="Message").fill(text)
        page.get_by_role("button", name="Send").click()
        expect(page.get_by_role("status").filter(has_text="Message sent")).to_be_visible()

    def text(self, page: Page) -> Locator:
        """The formatted text of the open message."""
        return page.frame_locator('iframe[title="Text of the message"]').locator("body")

    def attach(self, page: Page, name: str, content: bytes) -> None:
        file: FilePayload = {"name": name, "mimeType": "text/plain", "buffer": content}
        page.get_by_label("Attachments", exact=True).set_input_files(file)

    def drop(self, page: Page, name: str, text: str) -> None:
        """Drag a file from another program to the message."""
        transfer = page.evaluate_handle(
            """([name, text]) => {
              const transfer = new DataTransfer();
              transfer.items.add(new File([text], name, { type: "text/plain" }));
              return transfer;
            }""",
            [name, text],
        )
        for event in ("dragenter", "dragover", "drop"):
            page.dispatch_event("#editor", event, {"dataTransfer": transfer})

    def send_by_swaks(self, swaks: str, to: str, subject: str) -> None:
        server = f"127.0.0.1:{self.cluster.smtp_port}"
        people = "--from", "otto@example.org", "--to", to
        done = subprocess.run(
            [swaks, "--server", server, *people, "--h-Subject", subject, "--body", "by swaks"],
            capture_output=True,
            timeout=PATIENCE_S,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout.decode("utf-8", "replace"))
