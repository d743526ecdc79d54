"""Checks of the senders of mail, and proofs for our own.

- `spf`, `dkim`, `dkim_keys`, `arc`, `dmarc`: checks of senders, and signatures
- `srs`: the return addresses of forwarded mail
- `wanted_records`, `dns_records`, `host_names`, `sts_policies`: what domains publish
"""
