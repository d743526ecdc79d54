"""Calendars: events, tasks and journal entries in the format iCalendar."""
