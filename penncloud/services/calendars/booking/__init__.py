"""Booking pages: public links at which visitors book a free time in a calendar.

- `rows`: what is stored. The calendar event alone has the time of a booking
- `settings`: the fields of a page, and how hours are written
- `hours`: the slots in a page's hours, without I/O
- `pages`: what owners do, and whether a link works
- `subjects`: whether a page is for a person, a group or an instrument, and what follows from that
- `slots`: which slots are free, and the claims on rooms
- `visits`: a booking as its visitor sees it, and the links to it
- `bookings`, `mails`: what visitors do, and the notices to them
- `maintenance`: the job that notifies owners, reminds visitors and removes what has expired
- `links`, `feature`: the links for administrators, and the hooks for an owner's data
- `access_rules`: what a restore keeps revoked
"""
