"""The declaration of accounts and groups."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature


class IdentityFeature(Feature):
    """Accounts, logins, groups and invitations."""

    name = "identity"
