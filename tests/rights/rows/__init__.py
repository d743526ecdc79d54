"""The rows of the table. Each module has things, a function `build` that makes them, and `SECTIONS`."""

from tests.rights.rows import (
    accounts,
    applications,
    booking,
    calendars,
    chat,
    console,
    contacts,
    delegation,
    document_comments,
    document_history,
    documents,
    files,
    forms,
    group_contacts,
    guest_items,
    guests,
    lists,
    mail,
    polls,
    public,
    trash,
    word,
)

# Mail is first, so that its messages have the first UIDs.
FEATURES = (
    mail,
    delegation,
    files,
    chat,
    calendars,
    contacts,
    group_contacts,
    document_history,
    accounts,
    console,
    public,
    documents,
    document_comments,
    guests,
    guest_items,
    forms,
    lists,
    polls,
    trash,
    applications,
    booking,
    word,
)
SECTIONS = [section for feature in FEATURES for section in feature.SECTIONS]
THINGS = list(dict.fromkeys(thing for section in SECTIONS for thing in section.things))
