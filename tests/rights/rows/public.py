"""Routes that need no login. They must show nobody's secret."""

from functools import partial

from tests.rights.rows import mail
from tests.rights.table import (
    ADMIN,
    ADMINS,
    ANYBODY,
    NOBODY,
    USERS,
    VISITORS,
    WITH_GUEST,
    Section,
    Thing,
    changes,
    does,
)

SITE = Thing("site", ADMIN, {})

public = partial(does, may=ANYBODY)
form = partial(does, may=VISITORS)
NEW_PASSWORD = "new=$password-2&again=$password-2"
DISCOVER = (
    "<Autodiscover><EMailAddress>owner@penncloud</EMailAddress><AcceptableResponseSchema>"
    "/autodiscover/outlook/responseschema/2006a</AcceptableResponseSchema></Autodiscover>"
)


def build(world):
    page = world.make(SITE, "GET /account")
    icon = world.make(SITE, "GET /manifest.webmanifest").find('(/icons/[^"]+)')
    # Not through the API, which would also end the logins that other rows use.
    reset = world.servers.wait(
        world.servers.cloud.accounts.create_reset_token(world.key("newcomer"), "admin")
    )
    world.define(SITE, style=page.find(r'(/static/[^"]+\.css)'), icon=icon, reset=reset)
    message = world.make(mail.OWN, "GET /mail/trash/1", {"x-fragment": "main"})
    world.define(SITE, mail_frame=message.find(r"(/static/\w+/mail-frame)"))


FILES = [
    public("GET ($style|$icon|/favicon.ico|/apple-touch-icon.png|/manifest.webmanifest)"),
    public(
        "GET /(service-worker.js|clear-cache|healthz|.well-known/mta-sts.txt|api/v1/openapi.json)"
    ),
    public("GET /help(|?q=form|/using/forms|/images/form.png)"),
    does("GET /help/using/chat", WITH_GUEST, status=200),
    does("GET /help/using/mail", USERS, status=200),
    does("GET /help/running/backup", ADMINS, status=200),
    public("GET /colours/990000.css"),
    public("GET /static/0/languages/de.js"),
    public("GET $mail_frame"),
    public("POST /share"),
    does("GET /file/upload-panel", WITH_GUEST, status=200),
    does("GET /offline/(session|reader|outbox)", USERS, status=200),
    public("GET (|/.well-known/autoconfig)/mail/config-v1.1.xml"),
    public(f"POST /(Autodiscover/Autodiscover|autodiscover/autodiscover).xml {DISCOVER}"),
    public("(GET|OPTIONS|PROPFIND|PROPPATCH|REPORT) /.well-known/(caldav|carddav)"),
    public("OPTIONS /(|principals|principals/owner)"),
    public("GET /(status.php|index.php/204)"),
    public("GET /ocs/(v1|v2).php/(cloud/capabilities|config)"),
    does("(GET|POST|PUT|DELETE) /ocs/(v1|v2).php/unknown", NOBODY),
    public("POST /index.php/core/wipe/check", status=404),
    # The world has no public certificate.
    public("GET /.well-known/acme-challenge/a", status=404),
    does("(GET|PUT) /proxy-check", NOBODY),
    does("GET /balancer/certificate", NOBODY),
]
LOGIN = [
    public(
        "GET /(login|login/code|signup?invitation=$invited|forgot|reset?name=newcomer&token=$reset)"
    ),
    form("POST /login name=newcomer&password=$password"),
    does("POST /login (name=newcomer&password=wrong|name=disabled&password=$password)", NOBODY),
    form("POST /signup name=new&password=$password&again=$password&invitation=$invited"),
    does("POST /signup name=new&password=$password&again=$password", NOBODY),
    form("POST /(forgot name=newcomer|login/passkey/options)"),
    public("POST /index.php/login/v2"),
    changes(f"POST /reset name=newcomer&token=$reset&{NEW_PASSWORD}", VISITORS),
    changes(f"POST /reset name=owner&token=$reset&{NEW_PASSWORD}", NOBODY),
    # Later steps of a login that nobody has begun.
    does("POST /login/(code code=$code|passkey credential=a|oidc/account offer=a)", NOBODY),
    does("POST /index.php/login/v2/poll token=a", NOBODY),
    does("GET /login/oidc/callback?state=a", NOBODY),
    does("GET /login/oidc", USERS),  # The others need the provider, which does not answer.
]

SECTIONS = [Section("files", [SITE], "account", FILES), Section("login", [SITE], "account", LOGIN)]
