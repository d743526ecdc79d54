"""The declaration of accounts and groups."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature, RowKind


class IdentityFeature(Feature):
    """Accounts, logins, groups and invitations."""

    name = "identity"
    rows = (
        RowKind(
            "user/{owner}",
            "An account, with everything that it needs to log in.",
            {
                "account": "JSON: password hash, rights, quota and recovery address",
                "logins": "time of the latest login",
                "reset": "JSON: a link for choosing a new password",
                "session/HASH": "JSON: a session in a browser, by the SHA-256 of its token",
                "app/HASH": "JSON: an app password, by its SHA-256",
                "token/ID": "JSON: a token for the JSON API, with its SHA-256 and its scopes",
                "two-factor": "JSON: authenticator app, passkeys and recovery codes",
                "trusted-devices": "JSON: devices that need no second factor",
                "pending-logins": "JSON: clients that still have to give the second factor",
            },
        ),
        RowKind("users/index", "The names of all accounts.", {"NAME": "empty"}),
        RowKind("groups", "All groups.", {"NAME": "JSON: members and description"}),
        RowKind(
            "invitations",
            "Links with which one person each can sign up.",
            {"HASH": "JSON: an invitation, by the SHA-256 of its token"},
        ),
        RowKind(
            "app-logins",
            "Logins of apps that a user has granted in the browser.",
            {"DAY/ID": "the username"},
        ),
    )
