"""CardDAV (RFC 6352): `home` has the address books and their properties, `reports` the queries."""
