"""Booking pages: public links at which visitors book a free time in a calendar.

- `rows`: what is stored. The calendar event alone has the time of a booking
- `settings`: the fields of a page, and how weekly hours are written
- `hours`: the slots in weekly hours, without I/O
- `pages`: what owners do, and whether a link works
- `slots`: which slots are free, and the claims on rooms
- `bookings`: what visitors do
- `maintenance`: the job that notifies owners and removes what has expired
- `links`, `feature`: the links for administrators, and the hooks for an owner's data
- `access_rules`: what a restore keeps revoked
"""
