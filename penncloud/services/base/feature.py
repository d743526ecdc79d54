"""The declaration of the rows that belong to no single feature."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature, RowKind


class BaseFeature(Feature):
    """Contents of files and mail, background work, the audit log and rate limits."""

    name = "base"
    rows = (
        RowKind(
            "blob/{id}/{number}",
            "A chunk of the content of a file or message. With a bucket, it is an object there.",
            {"data": "the bytes, written once"},
        ),
        RowKind("audit", "The audit log.", {"e/TIME/ID": "JSON: an action of an administrator"}),
        RowKind(
            "devices",
            "The key that signs tokens, such as those of known devices.",
            {"key": "random bytes"},
        ),
        RowKind(
            "throttle/{limit}/{hash}",
            "Counters of a rate limit.",
            {
                "HASH": "JSON: the attempts of all clients or accounts whose SHA-256 begins with both hashes"
            },
        ),
    )
