"""The key-value protocol: messages, limits, encoders and decoders.

`docs/reference/wire-protocol.md` describes it for authors of clients.
"""
