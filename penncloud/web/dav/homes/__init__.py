"""What CalDAV (RFC 4791) and CardDAV (RFC 6352) share.

- `principals`: the users, and the addresses at which clients begin
- `tree`, `properties`: a user's home with its collections, and the objects in them
- `reports`: multiget, sync-collection, and the frame of queries
- `filters`: the conditions of queries on properties and parameters
- `names`: namespaces, addresses and small elements
"""
