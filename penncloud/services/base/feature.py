"""The declaration of the rows that belong to no single feature."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature


class BaseFeature(Feature):
    """Contents of files and mail, background work, the audit log and rate limits."""

    name = "base"
