"""Invitations in the browser: answering one that arrives by mail, and rooms."""

import smtplib

from playwright.sync_api import expect

from tests.journeys.journey import Journey
from tests.services.calendars.invitations import mail_with, vcalendar, vevent
from tests.tiers import second_tier

PASTE = """(input, text) => {
  const clipboardData = new DataTransfer();
  clipboardData.setData("text/plain", text);
  input.dispatchEvent(new ClipboardEvent("paste", { clipboardData, cancelable: true }));
}"""


@second_tier
class InvitationJourney(Journey):
    def test_answer_in_the_message_and_show_a_room(self):
        admin = self.administrator()
        admin.page.goto(self.origin(admin) + "/admin/rooms")
        admin.page.get_by_label("Name", exact=True).fill("Seminar room")
        admin.page.get_by_label("Short name").fill("seminar")
        admin.page.get_by_role("button", name="Create").click()
        expect(admin.page.get_by_role("heading", name="Seminar room")).to_be_visible()
        self.check_page(admin)

        visitor = self.new_user("invitee")
        page, address = visitor.page, "invitee@penncloud"
        people = "ORGANIZER:mailto:eve@far.example", f"ATTENDEE:mailto:{address}"
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as client:
            for title in ("Lunch", "Review"):
                event = vcalendar(vevent(*people, f"SUMMARY:{title}", uid=title), method="REQUEST")
                event = event.replace(":202703", ":203703")  # It has to stay in the future.
                client.sendmail("", [address], mail_with(event, "eve@far.example"))
        page.goto(self.origin(visitor) + "/mail/inbox/2")
        expect(page.get_by_role("region", name="Invitation")).to_contain_text("same time: Lunch")
        page.get_by_role("button", name="Maybe").click()
        expect(page.get_by_role("button", name="Maybe", pressed=True)).to_be_visible()
        self.check_page(visitor)

        page.goto(self.origin(visitor) + "/calendar/rooms")
        page.get_by_role("switch", name="Show its bookings").click()
        expect(page.get_by_role("switch", name="Show its bookings")).to_be_checked()
        self.check_page(visitor)

    def test_paste_the_most_attendees_with_their_names(self):
        visitor = self.new_user("host.of.many")
        page = visitor.page
        page.goto(self.origin(visitor) + "/calendar?view=week&date=2020-03-04")
        page.get_by_role("link", name="New event").click()
        page.get_by_label("Title").fill("Assembly")
        lines = [f"Alexandra Müller <alexandra.mueller{x}@penncloud>" for x in range(500)]
        page.get_by_label("Attendees").evaluate(PASTE, "\n".join(lines))
        expect(page.locator("people-field .chip")).to_have_count(500)
        page.get_by_role("button", name="Save").click()
        page.get_by_role("button", name="Assembly").press("Enter")
        page.get_by_role("link", name="Edit").click()
        expect(page.locator("people-field .chip")).to_have_count(500)
