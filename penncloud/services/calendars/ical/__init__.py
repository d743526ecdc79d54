"""The iCalendar format, without storage. Start at `objects` for one object, or `calendar_files` for many.

- `components`, `times`, `zones`, `zone_definitions`: lines, times, and reading and writing time zones
- `rules`, `series`, `series_changes`: recurrence; the occurrences of an event; changing them
- `fields`, `alarms`: the fields of an event's form; the alarms of each user
- `links`, `todos`, `cards`: attachments and meeting rooms; tasks; their place on a board
- `line_repairs`, `value_repairs`: corrections of what other programs write
"""
