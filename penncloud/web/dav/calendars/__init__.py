"""CalDAV (RFC 4791): `home` has the calendars and their properties, `reports` the queries.

`filters` selects the objects for a query, and `contents` writes them in the form that it asks for.
`folder` is one calendar. `boxes` and `scheduling` add invitations (RFC 6638).
"""
