"""An export names the contacts and events that it lacks."""

import io
import zipfile

from penncloud.services.calendars.ical.objects import CalendarObject
from tests.services.damage.case import DamageCase

EVENT = (
    "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:{0}\r\nSUMMARY:{0}\r\n"
    "DTSTAMP:20270101T000000Z\r\nDTSTART:20270115T100000Z\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
)


class ExportTests(DamageCase):
    def export(self):
        async def read():
            return b"".join([x async for x in self.cloud.exports.zip("alice", actor="admin")])

        with zipfile.ZipFile(io.BytesIO(self.do(read()))) as archive:
            return {name: archive.read(name).decode() for name in archive.namelist()}

    def test_a_damaged_contact_is_listed(self):
        self.add_contact("Ada")
        self.table.damage(*self.add_contact("Bea"))
        files = self.export()
        self.assertIn("FN:Ada", files["contacts/Contacts.vcf"])
        self.assertEqual(files["MISSING.txt"], "contacts/Contacts.vcf: “Bea” is missing\n")

    def test_a_damaged_event_is_listed(self):
        for name in ("lunch", "party"):
            view = self.do(self.cloud.calendars.open("alice"))
            self.do(view.put(f"{name}.ics", CalendarObject(EVENT.format(name).encode())))
        self.table.damage(b"calendars/alice", f"object/{view.collection.id}/lunch.ics".encode())
        files = self.export()
        self.assertIn("SUMMARY:party", files["calendars/Calendar.ics"])
        self.assertEqual(files["MISSING.txt"], "calendars/Calendar.ics: “lunch.ics” is missing\n")
