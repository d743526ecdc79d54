"""The pages that explain how to connect apps, and the configuration profile for Apple devices."""

from __future__ import annotations

import plistlib
from typing import Any
from urllib.parse import urlsplit
from uuid import NAMESPACE_URL, uuid5

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.homes.names import PRINCIPALS_URL
from penncloud.web.mail import mail_servers


def mount_pages(app: Application, context: WebContext, files_url: str) -> None:
    public_url = context.config.lb_url.rstrip("/")

    @app.route("/account/file-apps")
    def file_apps(request: WebRequest) -> bytes:
        return context.page(request, "account/file_apps.html", url=f"{public_url}{files_url}/")

    @app.route("/account/calendar-apps")
    def calendar_apps(request: WebRequest) -> bytes:
        has_mail = len(mail_servers(context.config)) == 2
        return context.page(
            request, "account/calendar_apps.html", url=f"{public_url}/", has_mail=has_mail
        )

    @app.route("/account/apple.mobileconfig")
    async def profile(request: WebRequest) -> bytes:
        person = await context.cloud.people.get(request.login.name)
        request.setHeader("content-type", "application/x-apple-aspen-config")
        request.setHeader("content-disposition", 'attachment; filename="accounts.mobileconfig"')
        return _profile(context, person.name, person.label)


def _profile(context: WebContext, user: str, full_name: str) -> bytes:
    """Return a configuration profile. It has no password, so the device asks for one."""
    domain, web = context.cluster.domain, urlsplit(context.config.lb_url)
    address, has_tls = context.cloud.renamed.address(user), web.scheme == "https"
    # The same identifiers each time, so that a new profile replaces the old one.
    identifier = ".".join((*reversed(domain.split(".")), "penncloud", user))

    def payload(kind: str, title: str, **values: Any) -> dict[str, Any]:
        return values | {
            "PayloadType": kind,
            "PayloadVersion": 1,
            "PayloadDisplayName": title,
            "PayloadIdentifier": f"{identifier}.{kind}",
            "PayloadUUID": str(uuid5(NAMESPACE_URL, f"{identifier}.{kind}")).upper(),
        }

    accounts = []
    servers = mail_servers(context.config)
    if len(servers) == 2:
        mail: dict[str, Any] = {
            "EmailAccountDescription": address,
            "EmailAccountName": full_name,
            "EmailAccountType": "EmailTypeIMAP",
            "EmailAddress": address,
            "OutgoingPasswordSameAsIncomingPassword": True,
        }
        for direction, server in zip(("Incoming", "Outgoing"), servers, strict=True):
            mail |= {
                f"{direction}MailServerHostName": server.host,
                f"{direction}MailServerPortNumber": server.port,
                f"{direction}MailServerUseSSL": server.encryption != "plain",
                f"{direction}MailServerAuthentication": "EmailAuthPassword",
                f"{direction}MailServerUsername": address,
            }
        accounts.append(payload("com.apple.mail.managed", "Mail", **mail))
    for protocol, title in (("CalDAV", "Calendars"), ("CardDAV", "Contacts")):
        if not context.cloud.parts.is_on(title.lower()):
            continue
        settings = {
            f"{protocol}AccountDescription": address,
            f"{protocol}HostName": web.hostname or domain,
            f"{protocol}Port": web.port or (443 if has_tls else 80),
            f"{protocol}UseSSL": has_tls,
            f"{protocol}Username": context.cloud.renamed.username(user),
            f"{protocol}PrincipalURL": f"{PRINCIPALS_URL}/{user}/",
        }
        accounts.append(payload(f"com.apple.{protocol.lower()}.account", title, **settings))
    name = context.cloud.settings.appearance.name
    return plistlib.dumps(payload("Configuration", f"{name} ({address})", PayloadContent=accounts))
