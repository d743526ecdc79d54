"""Finds the servers of an address, and checks those that a user has typed."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from attrs import frozen

from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.errors import PennCloudError
from penncloud.platform.http.outside_http import OutsideHttp
from penncloud.platform.i18n import tr
from penncloud.services.common import Common
from penncloud.services.mail.imports.logins import MicrosoftUser
from penncloud.services.mail.imports.server_names import parse_server
from penncloud.services.mail.other_accounts.rows import MailServer

IMAP_PORT: Final = 993
SUBMISSION_PORT: Final = 587


class BadAccount(PennCloudError):
    """An account cannot be connected in this way. The message says why."""


@frozen
class FoundServers:
    """The likely servers of an address, as `HOST:PORT`. With `needs_oauth`, they accept no passwords."""

    imap_server: str
    smtp_server: str
    needs_oauth: bool = False


MICROSOFT: Final = FoundServers(
    f"{MicrosoftUser.default_host}:993", "smtp.office365.com:587", needs_oauth=True
)
_GOOGLE: Final = FoundServers("imap.gmail.com:993", "smtp.gmail.com:587")
# By the end of the name in an MX record, which also finds the domains that they host for others.
_PROVIDERS: Final = {
    ".google.com": _GOOGLE,
    ".googlemail.com": _GOOGLE,
    ".outlook.com": MICROSOFT,
    ".mx.microsoft": MICROSOFT,
    ".icloud.com": FoundServers("imap.mail.me.com:993", "smtp.mail.me.com:587"),
    "mx-aol.mail.gm0.yahoodns.net": FoundServers("imap.aol.com:993", "smtp.aol.com:465"),
    ".yahoodns.net": FoundServers("imap.mail.yahoo.com:993", "smtp.mail.yahoo.com:465"),
    ".messagingengine.com": FoundServers("imap.fastmail.com:993", "smtp.fastmail.com:465"),
}


def guard(common: Common) -> OutsideHttp:
    """Return the filter for the IP addresses that users may connect to. Migrations use it too."""
    return common.outside.http(common.http.private_calendar_networks, "private_calendar_networks")


async def find_servers(dns: DnsClient, domain: str) -> FoundServers:
    """Return the servers from SRV records (RFC 6186, RFC 8314), of a known provider, or the usual names.

    DNS can be forged, so the user has to see them before a password is sent (RFC 6186, 6).
    """
    imap = await _announced(dns, domain, "imaps", "imap")
    smtp = await _announced(dns, domain, "submissions", "submission")
    if not (imap and smtp):
        with suppress(LookupFailed):
            for _, host in await dns.mail_servers(domain):
                for ending, found in _PROVIDERS.items():
                    if host.lower().rstrip(".").endswith(ending):
                        return found
    return FoundServers(
        imap or f"imap.{domain}:{IMAP_PORT}", smtp or f"smtp.{domain}:{SUBMISSION_PORT}"
    )


async def _announced(dns: DnsClient, domain: str, *services: str) -> str:
    for service in services:
        with suppress(LookupFailed):
            for host, port in await dns.services(f"_{service}._tcp.{domain}"):
                if port and host.rstrip("."):
                    return f"{host.rstrip('.')}:{port}"
    return ""


def typed_server(typed: str, default_port: int) -> MailServer:
    """Parse a server as a user has typed it. Raises BadAccount."""
    found = parse_server(typed, default_port)
    if found is None:
        raise BadAccount(
            tr(
                "enter each server like mail.example.com or mail.example.com:{port}",
                port=str(default_port),
            )
        )
    return MailServer(*found)
