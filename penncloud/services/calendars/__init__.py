"""Calendars: events, tasks and journal entries in the iCalendar format.

Start at `calendars`, which opens a `view` of one calendar with a user's right. `feature` builds the services,
`cells` declares the rows, and `ical/` has the format.

One calendar
- `time_index`, `word_index`, `search`, `busy`: finding events, and busy times
- `editing`, `tasks`, `subtasks`, `undo`: changes by pages and the API
- `boards`, `board_columns`: a task list as a board; its columns
- `importing`, `subscriptions`, `feeds`, `birthdays`: events from files, other servers and contacts

Other people
- `sharing`: shares and public links
- `scheduling/`, `preferences`: invitations, replies, rooms and assigned tasks; the calendars that they use
- `event_notes`, `notes_index`, `notes_guests`: documents that are shared with the people of an event
- `guest_tasks`: the tasks of a group's guests
- `booking/`, `booked`: booking pages; hiding their visitors at public links
- `reminders`, `reader_reminders`, `notifications`: alarms; those of readers; the kinds of notifications
- `alarms_of_others`: keeps other users' alarms through a move or an undo

Administrators
- `links`, `public_links`: how a public link is stored; the links of all owners
- `administration`: the calendars of any owner
- `leaving`: exports, new owners, and what a deleted user has in the calendars of others
- `purging`: removing the messages about deleted events
"""
