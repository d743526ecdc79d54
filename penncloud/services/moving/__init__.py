"""Migration: copies people's mail, files, calendars and contacts from their old system.

An `origin` reads one person's data there, and hands it to a `destination`, which adds each item once and
tells a `ledger`. Commands run an origin directly, and a plan runs one for each person as a job.

- `imap_origin`, `dav`, `takeout`, `outlook`, `directory`: the origins
- `locations` opens exports on disk or in the cloud
- `moved_files`, `moved_objects`, `moved_shares`: adding each kind of data. `marks` notes what is here
- `check`, `checked_files`, `checked_objects`: the destination that only looks for each item
- `plans`: migrations, with their credentials, jobs and reports
"""
