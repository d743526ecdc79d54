"""Calls. Browsers send audio and video to each other; the cloud tells them how to connect.

- `rooms`: who may enter a call
- `roster`, `rows`: its participants and their leases; how they are stored
- `signaling`: the use cases, such as joining and passing signals
- `ringing`: incoming and missed calls
- `relays`: the relays that a browser may use, with credentials

docs/developing/calls.md follows a call through the code, and docs/decisions/calls.md explains the design.
"""
