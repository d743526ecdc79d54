"""Contacts: address books of vCards. Start at `books`, which opens one with a user's right.

The formats, without I/O
- `vcard`, `versions`, `fields`, `dates`: reading and writing cards; 3.0 and 4.0; the fields of the form
- `csv_columns`, `csv_dates`, `csv_reader`: the tables of other programs
- `regional`: the order of names and dates in a region

One address book
- `books`: opening and changing it
- `people_cards`, `people_index`: the one with the cloud's users, and its search
- `contacts`, `groups`: changes by pages and the API
- `index`, `finding`: lists, searches and suggestions
- `imports`, `exports`, `large_cards`: files; reducing photos
- `earlier`: the contacts that an earlier import has read differently

The whole
- `feature`: the declaration of rows and jobs, the transfer to a new owner, and the job for birthdays
"""
