"""The relay for calls: coturn on a loopback address, behind a gate that has the public port.

`keeper` runs in the agent, and supervises `taps.relay`. There, `server` has the sockets, and starts `coturn`.
`gate` decides which `messages` pass. docs/decisions/relay.md gives the reasons.
"""
