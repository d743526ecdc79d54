"""The targets for requests and WebSockets. Some use a web server in memory."""

import json
import re
from contextlib import contextmanager, suppress
from datetime import date
from functools import cache
from ipaddress import ip_address
from urllib.parse import quote

from twisted.logger import globalLogPublisher
from wsproto.events import TextMessage

from penncloud.lb import headers
from penncloud.platform.http.http_body import body_decoder
from penncloud.platform.http.http_head import InvalidHead, RequestParser
from penncloud.platform.i18n import formats
from penncloud.platform.i18n.catalogues import PSEUDO, languages
from penncloud.platform.i18n.locales import choose_locale, speaking
from penncloud.platform.resources import manual_dir
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.settings import ClientSettings
from penncloud.services.base.text_index.query import BadQuery
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.contacts.regional import date_order
from penncloud.services.formats import base64url
from penncloud.web.core.help_links import Reader
from penncloud.web.help._manual import Manual
from penncloud.web.help._search import search
from penncloud.web.help._vocabulary import Vocabulary
from tests.harness.fuzzing import calendars
from tests.harness.fuzzing.time_limits import LIMIT
from tests.rights.servers import Servers, Snapshot
from tests.rights.sockets import PushClient
from tests.rights.ways import Http, Login

CHUNKS = [
    b'3;a="b"\r\na\r\n\r\n02\r\n\n\n\r\n0\r\nA: b\r\n\r\nGET / HTTP/1.1\r\n\r\n',
    b"0\r\n\r\n",
]
HEADS = [
    b"\r\nPOST /a?b HTTP/1.1\r\nHost: a\r\nCookie: a=b; c\r\nContent-Length: 1\r\n\r\nx",
    b"PUT / HTTP/1.1\r\ntransfer-encoding: Chunked\r\nExpect: 100-continue\r\n\r\n",
]
LANGUAGES = [
    b"de, de-CH;q=0.9, en_US;q=0, *",
    b"zh-Hant-TW,ar-EG;q=1.",
    b"ca-ES-valencia,es-419,und",
]
LINKS = [
    b"/calendar/event?uid=a&at=20260526T090000Z",
    b"/calendar/default/events/a.ics?at=20260527",
    b"/chat/c/general?m=0000000000000001&thread=%41",
    b"/f/ada/0123456789abcdef",
    b"/file/edit?id=ada/0123456789abcdef#a",
]
PUSH_MESSAGES = [
    b"Ada@penncloud\ncorrect horse\nlisten notify_file_id",
    b"\nYWRh.YWJj",
    b"\x01\x81\0\0\0\0a\x89\x80\0\0\0\0\x80\x82\0\0\0\0da\x82\x81\0\0\0\0b\x88\x82\0\0\0\0\x03\xe8",
]
_TOKEN = b"ada-" + b"0" * 104
# The endpoint, and after "?" its parameters besides those of the application.
OAUTH_REQUESTS = [
    b"authorize?response_type=code&scope=openid+email&state=%C3%A4&nonce=a&max_age=600&prompt=none",
    b"authorize?response_type=code&scope=openid&prompt=login&sent_to_login=1~a.b&id_token_hint=",
    b"authorize?response_type=code&response_mode=form_post&scope=email&state=%22%3E",
    b"token?grant_type=authorization_code&code=code-%b&code_verifier=%b" % (_TOKEN, b"a" * 43),
    b"token?grant_type=refresh_token&refresh_token=refresh-" + _TOKEN,
    b"userinfo?access_token=access-" + _TOKEN,
    b"revoke?token=access-" + _TOKEN,
    b"logout?post_logout_redirect_uri=https://a.test/&state=a&id_token_hint=e30.e30.YQ",
]
TOKEN_HEADERS = [b'{"alg":"RS256","typ":"JWT","kid":"a","crit":["b64"],"b64":true}', b'["alg"]']
FORWARDED = [b'"[2001:db8::1]:80", 192.0.2.1:1, ::ffff:10.0.0.2', b"fe80::1%a, 10.0.0.3"]
QUESTIONS = [b"How do I undelete e-mails?", b'"app pasword" -chat is:unread can\'t sign-in*']

_PASSWORD = "correct horse"
_CALLBACK = "https://a.test/"
_MANUAL = Manual(manual_dir)


def _head(pieces):
    parser, rest = RequestParser(), b""
    with suppress(InvalidHead):
        for piece in pieces:
            head, rest = parser.parse(rest + piece)
            if head:
                return head
    return None


def http_head(given):
    """The result does not depend on how the bytes arrive."""
    size = 1 + len(given) // 20
    assert _head([given]) == _head(given[at : at + size] for at in range(0, len(given), size))


def _chunked_body(pieces):
    """Return the content of a complete body and the data behind it, or None."""
    content, ends = [], []
    decode = body_decoder(None, content.append, ends.append, lambda: ends.append(None))
    for piece in pieces:
        decode(piece)
        if ends:
            return None if ends[0] is None else (b"".join(content), ends[0] + b"".join(pieces))
    return None


def http_chunks(given):
    """Neither the content nor the start of the next request depends on how the bytes arrive."""
    size = 1 + len(given) // 20
    pieces = (given[at : at + size] for at in range(0, len(given), size))
    assert _chunked_body(iter([given])) == _chunked_body(pieces)


def accept_language(given):
    locale = choose_locale(given.decode("latin-1"))
    assert locale.language in (*languages(), PSEUDO)
    with speaking(locale):
        assert formats.number_text(1234.5, 1)
        assert formats.date_text(date(2026, 5, 4), "yMMMEd") or not locale.region
        assert formats.first_weekday() in range(7)
        assert sorted(date_order()) in ([], ["d", "m", "y"])


@cache
def _server_with_login():
    servers, login = Servers(Snapshot({})), Login("ada")
    servers.wait(servers.cloud.accounts.create("ada", _PASSWORD))
    calendar = servers.wait(servers.cloud.calendars.open("ada"))
    servers.wait(calendar.put("a.ics", CalendarObject(calendars.SAMPLES[0])))
    for request in "GET /login", f"POST /login name=ada&password={_PASSWORD}", "GET /account":
        answer = Http(servers, login, request, {}).finish()
        login.cookies.update(re.findall(r"(?i)set-cookie: ([^=]+)=([^;]*)", answer.head))
        if answer.status == 200:
            login.csrf = answer.find('name="csrf" content="([^"]*)"')
    return servers, login


@contextmanager
def _serving():
    """Yield the server and a login. Raise the first error that the server logs."""
    servers, login = _server_with_login()
    events = []
    globalLogPublisher.addObserver(events.append)
    try:
        yield servers, login
    finally:
        globalLogPublisher.removeObserver(events.append)
        servers.table.calls.clear()
        servers.table.written.clear()
    for event in events:
        if "log_failure" in event:
            event["log_failure"].raiseException()


def link_preview(given):
    """No link may fail the request, which also has those of other messages."""
    body = json.dumps({"links": [given.decode(errors="replace")]})
    with _serving() as (servers, login):
        answer = Http(servers, login, f"POST /chat/previews {body}", {}).finish()
    assert answer.status == 200, answer.summary


def push_socket(given):
    """The input is the lines of a client of `notify_push`, and also its frames."""
    with _serving() as (servers, _):
        client = PushClient(servers)
        client.send(*map(TextMessage, given.decode(errors="replace").split("\n", 10)))
        texts = client.texts(0.25)
        client.close()
        client = PushClient(servers)
        client.exchange(given, lambda _: True)
        client.close()
    assert "authenticated" not in texts or _PASSWORD.encode() in given


@cache
def _application():
    """Register an application, and return its parameters."""
    servers, _ = _server_with_login()
    provider = servers.cloud.feature(ApplicationsFeature)
    settings = ClientSettings("Wiki", (_CALLBACK,), allows_all_users=True)
    client, secret = servers.wait(provider.clients.add("ada", settings, []))
    servers.wait(provider.keys.published())
    return f"client_id={client.id}&client_secret={secret}&redirect_uri={_CALLBACK}"


def oauth_request(given):
    """No request fails the server, or leads the browser to an address that is not registered."""
    endpoint, _, query = quote(given, safe="?&=%+").partition("?")
    fields = f"{_application()}&{query}"
    if endpoint in ("token", "userinfo", "revoke"):
        request = f"POST /oauth/{endpoint} {fields}"
    elif endpoint == "logout":
        request = f"GET /oauth/logout?{fields}"
    else:
        request = f"GET /oauth/authorize?{fields}"
    with _serving() as (servers, login):
        answer = Http(servers, login, request, {}).finish()
    assert answer.status < 500, answer.summary
    for location in re.findall(r"(?im)^location: (.*)", answer.head):
        assert location.startswith((f"{_CALLBACK}?", "/login?")), location


def id_token(given):
    """The input is the header of a token, which is read before its signature is checked."""
    _application()
    with _serving() as (servers, _):
        keys = servers.cloud.feature(ApplicationsFeature).keys
        assert servers.wait(keys.read_id_token(f"{base64url.encode(given)}.e30.YQ")) is None


def forwarded_for(given):
    proxy, trusted = headers.Client("10.0.0.1", False), headers.TrustedProxies(["10.0.0.0/8"])
    client = headers.original_client({b"X-Forwarded-For": [given]}, proxy, trusted)
    ip_address(client.address)
    assert client.address.isprintable()


def help_question(given):
    LIMIT.leave_reactor()
    page = _MANUAL.page("using/account")
    vocabulary = Vocabulary(each.folded for each in page.sections)
    with suppress(BadQuery):
        hits, _ = search([page], Reader("visitor"), given.decode(errors="replace"), vocabulary)
        titles = {"".join(part for part, _ in each.title) for each in hits}
        assert titles <= {each.title for each in page.sections}
