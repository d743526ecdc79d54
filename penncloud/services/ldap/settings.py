"""LDAP settings: the servers to connect to, and the filters that select people and groups."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import urlsplit

import msgspec
from cryptography import x509

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored, known_fields
from penncloud.services.identity.logins.ways import KeeperUnavailable

if TYPE_CHECKING:
    from sansldap import LDAPFilter

MAX_SERVERS: Final = 4
MAX_SETTINGS_BYTES: Final = 64 * 1024
_PORTS: Final = {"ldaps": 636, "ldap": 389}


class LdapRefused(PennCloudError):
    """An administrator's LDAP setting or request is invalid. The message says why."""


class LdapUnavailable(KeeperUnavailable):
    """The LDAP server gave no complete response. The message is for administrators."""


class Server(NamedTuple):
    host: str
    port: int
    uses_start_tls: bool


class Settings(Stored, frozen=True):
    """The LDAP settings, without the bind password. An empty string means the default value."""

    servers: str = ""  # URLs of replicas, with spaces between them
    bind_dn: str = ""
    authority: str = ""  # certificates in PEM, which replace those of the system
    base_dn: str = ""
    user_filter: str = ""
    group_filter: str = ""
    name_attribute: str = ""
    has_groups: bool = True
    group_base_dn: str = ""  # by default, `base_dn`

    def tidied(self) -> Settings:
        """Return the settings without the spaces and line ends that files and browsers add."""
        values = known_fields(self)
        texts = {k: x.replace("\r", "").strip() for k, x in values.items() if isinstance(x, str)}
        texts["servers"] = re.sub(r"[\s,;]+", " ", self.servers).strip()
        return msgspec.structs.replace(self, **texts)

    def check(self) -> None:
        """Validate the size, servers, name attribute, filters and CA certificate. Raises LdapRefused."""
        if len(msgspec.json.encode(self)) > MAX_SETTINGS_BYTES:
            raise LdapRefused(tr("the settings are too long"))
        if not 1 <= len([parse_server(each) for each in self.servers.split()]) <= MAX_SERVERS:
            raise LdapRefused(tr("enter between 1 and {limit} servers", limit=MAX_SERVERS))
        if not re.fullmatch("([A-Za-z][A-Za-z0-9-]*)?", self.name_attribute):
            raise LdapRefused(
                tr("“{text}” is not the name of an attribute", text=self.name_attribute[:100])
            )
        for text in filter(None, (self.user_filter, self.group_filter)):
            parse_filter(text)
        if self.authority:
            parse_authority(self.authority)


class Setup(Stored, frozen=True):
    """The LDAP settings with the bind password. `password_id` is random, and changes with the password."""

    settings: Settings = Settings()
    password: str = ""
    password_id: str = ""


def parse_server(text: str) -> Server:
    """Parse an LDAP server's URL, or a host with an optional port. Raises LdapRefused."""
    scheme = "ldap" if text.endswith(f":{_PORTS['ldap']}") else "ldaps"
    try:
        url = urlsplit(text if "://" in text else f"{scheme}://{text}")
        has_more = url.path.strip("/") or url.query or "@" in url.netloc
        if url.scheme not in _PORTS or not url.hostname or has_more:
            raise ValueError(text)
        host = url.hostname.encode("idna").decode()
        return Server(host, url.port or _PORTS[url.scheme], url.scheme == "ldap")
    except ValueError as error:
        raise LdapRefused(
            tr("“{text}” is not a URL such as ldaps://dc.example.org", text=text[:100])
        ) from error


def parse_authority(text: str) -> list[x509.Certificate]:
    """Parse CA certificates in the PEM format. Raises LdapRefused."""
    try:
        if "PRIVATE KEY" in text:
            raise ValueError("it would be stored and shown")
        return x509.load_pem_x509_certificates(text.encode())
    except ValueError as error:
        raise LdapRefused(
            tr("the CA certificate must be in PEM format, without a private key")
        ) from error


def parse_filter(text: str) -> LDAPFilter:
    """Parse an LDAP search filter (RFC 4515). Raises LdapRefused."""
    from sansldap import LDAPFilter

    try:
        return LDAPFilter.from_string(text)
    except (ValueError, IndexError, RecursionError) as error:
        problem = tr(
            "“{text}” is not a filter such as (ou=Research). Within a value, write parentheses as "
            "{opening} and {closing}",
            text=text[:100],
            opening=r"\28",
            closing=r"\29",
        )
        raise LdapRefused(problem) from error
