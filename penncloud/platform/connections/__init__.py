"""Listening ports, and the limits and timeouts of the connections that clients make to them."""
