"""Interprets an OpenID Connect provider's claims: who may log in, their username, and their groups."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from penncloud.platform.config import Http
from penncloud.platform.i18n import tr
from penncloud.services.formats.latin_names import latin_spelling
from penncloud.services.identity.accounts import is_valid_name

Claims = Mapping[str, Any]

GOOGLE: Final = "https://accounts.google.com"
# Anybody can have an account there. The second is Microsoft's tenant of personal accounts.
_PUBLIC_ISSUERS: Final = (
    GOOGLE,
    "https://login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0",
)
_GMAIL: Final = ("@gmail.com", "@googlemail.com")
_GROUP: Final = "group:"
_RULE: Final = re.compile(r"\*|group:.+|([^\s@]*@)?[^\s@*:]+\.[^\s@*:]+")
# Only ASCII, because letters of other scripts can have the same lower case.
_ADDRESS: Final = re.compile(r"[!-9;-?A-~]+@[A-Za-z0-9.-]+")
# Leaves room for a number after a name that is taken.
_MAX_NAME_CHARS: Final = 26


class Identity(msgspec.Struct, frozen=True):
    """A person whom the provider has authenticated and the access rules admit."""

    subject: str
    label: str  # mail address or name there, only to be shown
    full_name: str
    username: str  # a proposal
    # For each group that the provider fills, whether the person is a member.
    groups: dict[str, bool]
    address: str = ""
    # The provider vouches that the person gets the mail of `address` today.
    has_proven_address: bool = False
    # The rules of this login have admitted everybody at the provider.
    is_unvetted: bool = False


def is_microsoft(issuer: str) -> bool:
    return issuer.startswith("https://login.microsoftonline.com/")


def admits_everybody(config: Http) -> bool:
    """Return whether everybody who has an account at the provider can create one in the cloud."""
    return bool(config.oidc_issuer.strip()) and "*" in map(str.strip, config.oidc_allow)


class Rules:
    """The access and group-mapping rules for OIDC logins.

    They come from the configuration keys `oidc_allow`, `oidc_groups` and `oidc_groups_claim`.
    """

    def __init__(self, issuer: str, config: Http) -> None:
        self._issuer = issuer
        self._allowed = [each.strip().lower() for each in config.oidc_allow]
        self._groups_claim = config.oidc_groups_claim.strip()
        self.creates_accounts = bool(self._allowed)
        self._has_group_rule = any(rule.startswith(_GROUP) for rule in self._allowed)
        self.has_address_rule = not all(rule.startswith((_GROUP, "*")) for rule in self._allowed)
        # For each of our groups, its names at the provider.
        self.groups: dict[str, set[str]] = {}
        for each in config.oidc_groups:
            ours, _, theirs = each.partition("=")
            self.groups.setdefault(ours.strip().lower(), set()).add(_group_key(theirs or ours))

    def problem(self) -> str:
        """Return why nobody can log in with these settings, or ""."""
        for rule in self._allowed:
            if not _RULE.fullmatch(rule):
                return tr(
                    "oidc_allow: “{rule}” is not a domain, an email address, group:NAME or *",
                    rule=rule,
                )
        if "*" in self._allowed and self._issuer in _PUBLIC_ISSUERS:
            return tr("oidc_allow: * would let in anybody in the world; name your domain instead")
        if bad := [name for name in self.groups if not is_valid_name(name)]:
            return tr(
                "oidc_groups: “{name}” is not the name of a group; write OURS=THEIRS", name=bad[0]
            )
        return ""

    def is_complete(self, claims: Claims) -> bool:
        """Return whether an ID token has all claims that we use."""
        needs_groups = self.groups or self._has_group_rule
        has_address = "email" in claims and ("email_verified" in claims or "xms_edov" in claims)
        return has_address and not (needs_groups and self._groups_value(claims) is None)

    def is_sufficient(self, claims: Claims) -> bool:
        """Return whether incomplete claims are enough to admit a person and to sync the mapped groups."""
        lacks_groups = self._groups_value(claims) is None and self._groups(claims) is not None
        return self.admit(claims) is not None and not (self.groups and lacks_groups)

    def admit(self, claims: Claims) -> Identity | None:
        """Return the `Identity` for a person's claims, or None if the rules refuse them.

        Without rules, the caller requires an already linked account.
        """
        groups = self._groups(claims)
        if self._allowed and not self._matching_rules(claims, groups or set()) & {*self._allowed}:
            return None
        filled = {} if groups is None else self.groups
        return Identity(
            subject=claims["sub"],
            label=label_of(claims),
            full_name=_text(claims, "name"),
            username=_username(claims),
            groups={ours: bool(theirs & (groups or set())) for ours, theirs in filled.items()},
            address=_address(claims),
            has_proven_address=_is_verified(claims) and not self._is_private_at_google(claims),
            is_unvetted="*" in self._allowed,
        )

    def explain(self, claims: Claims) -> tuple[str, str]:
        """Return why `admit` refused a person: a sentence for them (or ""), and the remedy."""
        address, groups = _address(claims), self._groups(claims)
        if not _is_verified(claims) and self.admit({**claims, "email_verified": True}):
            if is_microsoft(self._issuer):
                cause = tr("The provider has not confirmed this address (xms_edov).")
                return cause, "add the optional claims email and xms_edov to the ID token"
            return (
                tr("The provider has not confirmed this address (email_verified)."),
                "verify it there, or use group:NAME in oidc_allow. Authentik confirms addresses only"
                " with a scope mapping, which is safe if users cannot change theirs",
            )
        if self._is_private_at_google(claims) and self.admit(
            {**claims, "hd": address.rpartition("@")[2]}
        ):
            return tr("This is not a Google Workspace account."), tr(
                "add the address to oidc_allow"
            )
        if self.has_address_rule and not address:
            remedy = "give the person an address there, and check that oidc_scopes has email"
            return tr("The provider did not send an email address."), remedy
        if not self._has_group_rule:
            return "", "add the address or its domain to oidc_allow"
        if groups is None:
            remedy = "let it send only the groups that are assigned to the application"
            return tr("The provider left out your groups because there are too many."), remedy
        if not groups:
            remedy = "let it send the claim oidc_groups_claim, whose scope must be in oidc_scopes"
            return tr("The provider has sent no groups."), remedy
        return "", f"add one of the person's groups to oidc_allow: {sorted(groups)!r:.500}"

    def _is_private_at_google(self, claims: Claims) -> bool:
        """Return whether this is a Google account with a third-party address, verified only once."""
        is_hosted = _text(claims, "hd") or _address(claims).endswith(_GMAIL)
        return self._issuer == GOOGLE and not is_hosted

    def _matching_rules(self, claims: Claims, groups: set[str]) -> set[str]:
        rules = {"*", *(f"{_GROUP}{slash}{each}" for each in groups for slash in ("", "/"))}
        address, domain = _address(claims), ""
        if address and _is_verified(claims):
            rules.add(address)
            domain = address.rpartition("@")[2]
        if self._issuer == GOOGLE:
            # A private account keeps a verified address of the organisation after its owner has left.
            domain = _text(claims, "hd").lower()
        return rules | ({domain, f"@{domain}"} if "." in domain and ":" not in domain else set())

    def _groups(self, claims: Claims) -> set[str] | None:
        """Return the groups at the provider, or None if it has left them out because they are too many."""
        value = self._groups_value(claims)
        if value is None:
            elsewhere = claims.get("_claim_names")
            is_left_out = isinstance(elsewhere, dict) and self._groups_claim in elsewhere
            # Keycloak sends no claim for a user without groups.
            return None if is_left_out or claims.get("hasgroups") else set()
        values = value if isinstance(value, list | dict) else [value]
        return {_group_key(each) for each in values if isinstance(each, str)}

    def _groups_value(self, claims: Claims) -> object:
        """Return the groups claim.

        Its name is read as a path, such as realm_access.roles, unless a claim has exactly that name.
        """
        if self._groups_claim in claims:
            return claims[self._groups_claim]
        value: object = claims
        for step in self._groups_claim.split("."):
            value = value.get(step) if isinstance(value, Mapping) else None
        return value


def label_of(claims: Claims) -> str:
    """Return a label by which people recognize their account at the provider."""
    names = ("email", "preferred_username", "name", "sub")
    return next(filter(None, (_text(claims, name) for name in names)), "")


def _address(claims: Claims) -> str:
    address = _text(claims, "email")
    return address.lower() if _ADDRESS.fullmatch(address) else ""


def _is_verified(claims: Claims) -> bool:
    # Microsoft's tenants can set any address. A separate claim tells whether its domain is verified.
    return str(claims.get("email_verified", claims.get("xms_edov"))).lower() in ("true", "1")


def _group_key(name: str) -> str:
    return name.strip().removeprefix("/").lower()  # Keycloak sends paths.


def _username(claims: Claims) -> str:
    for claim in ("preferred_username", "email", "name"):
        # Microsoft's guests are called ada_example.org#EXT#@TENANT.
        local = re.split("[@#+]", _text(claims, claim))[0]
        name = re.sub(r"[^a-z0-9_-]+", ".", latin_spelling(local).replace("'", ""))
        if not re.search("[a-z]", name):
            continue
        name = name.strip(".")
        return (name if name[0].isalpha() else f"u{name}")[:_MAX_NAME_CHARS].rstrip(".")
    return "user"


def _text(claims: Claims, name: str) -> str:
    value = claims.get(name)
    if not isinstance(value, str) or len(value) > 254:
        return ""
    return value.encode("utf-8", "replace").decode().strip()
