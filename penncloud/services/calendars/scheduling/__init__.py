"""Invitations and their replies (iTIP, RFC 5546), between users (RFC 6638) and by mail (RFC 6047).

`participants`, `versions`, `outgoing`, `incoming` and `texts` are pure. `scheduler` takes part in each change
of an event, `dispatch` delivers the messages, and `reception` applies them to the recipient's calendar.
`notes_rights` is the part of each change that concerns the event's notes.

- `addresses`, `rooms`, `availability`: finding attendees; booking rooms; their busy and free times
- `bindings`: keeps messages from the next owner of a participant's name
- `absences`: the occurrences that an attendee has deleted
- `booked_rooms`: whether an edit would lose a booked room
- `inbox`, `mailed`: the latest messages for apps; the calendar part of a mail
- `counters`, `proposals`: the times that attendees propose; accepting or declining one
"""
