"""Calls between the servers of a cluster.

`protocol` is a connection, `server` accepts connections, and `client` keeps one and reconnects.
`coordinators` keeps a connection to each coordinator, and `registration` registers a server with them.
`guests` has the calls of machines that want to join. `frames`, `endpoints`, `backoff` and `errors` are tools.
"""
