"""The targets for values that people type or paste."""

import re
from contextlib import suppress
from typing import get_args
from zoneinfo import ZoneInfo

from penncloud.deploy.dns import admin, rfc2136
from penncloud.deploy.floating.orders import parse_floating
from penncloud.platform.addresses import Networks, normal_host
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.public_address import PublicAddress, typed_url
from penncloud.platform.i18n.locales import NEUTRAL, Locale, speaking
from penncloud.platform.text import sizes
from penncloud.services.applications import redirects
from penncloud.services.base.text_index.dates import BadDate, parse_period
from penncloud.services.calendars.booking.settings import (
    BadBookingPage,
    hours_text,
    parse_date_hours,
    parse_hours,
)
from penncloud.services.contacts.csv_dates import Birthdays
from penncloud.services.formats.folding import fold
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.forms import questions
from penncloud.services.identity import appearance
from penncloud.services.identity.meeting_address import BadMeetingService, parse_meeting_service
from penncloud.services.identity.user_names import AmbiguousNames, user_names
from penncloud.services.mail.imports.server_names import parse_server
from penncloud.services.mail.mailbox import keywords
from penncloud.web.calendars._typed import read_day
from penncloud.web.core.errors import WebError
from penncloud.web.core.time_zones import later_time

DATES = [
    each.encode()
    for each in (
        *("2027-03-28T02:30+01:00", "9999-12-31", "31.1.2026", "3/4/80 1:00 PM", "2026年1月2日"),
        *("1er févr. 1980", "March 3rd, 99", "29221,0", "--0229", "yesterday", "٢٠٢٦/٣"),
    )
]
SIZES = [each.encode() for each in ("1.234,5 MB", "2GiB", "1e3 ko", "“none”", "1 000", "٢,٣")]
ADDRESSES = [
    b"192.0.2.50/24",
    b"192.0.2.1, [2001:db8::1]",
    b"ns.a.test#5353",
    "<HTTPS://meet.bücher.test:8443/a%20b/?c#d>".encode(),
]
SERVERS = [b"IMAPS://mail.a.test:993/", b"2001:db8::1", b"http://[::1]:80/a?b", b"org.a.app:/login"]
ANSWERS = [b"-1,5e3", b"2030-12-31", b"a@b.test", b"a:yes|b:no", b"a|b"]
NAMES = [b'"A, B" <a@b.test<mailto:a@b.test>>; c', b"b&apw-ro", b"=c3=bc", "Büro".encode(), b"#a1F"]
HOURS = [b"9:00-12:00, 13.30 - 17", b"9 a.m. to 12pm; 1-5pm", b"22h-24", b"2027-03-08: 16-20"]
TSIG_KEYS = [
    b'# a\nkey "b.test." { /* c */\r\n\talgorithm HMAC-SHA256; // d\n secret "YW Jj"; };\n'
]

_LOCALES = (
    NEUTRAL,
    Locale("de", "de-CH"),
    Locale("en", "en-US"),
    Locale("fr", "fr"),
    Locale("en", "ja"),
)
_ZONE, _NOW = ZoneInfo("Europe/Berlin"), 1_800_000_000


def weekly_hours(given):
    with suppress(BadBookingPage):
        periods = parse_hours(given.decode(errors="replace"))
        assert parse_hours(hours_text(periods)) == periods
    with suppress(BadBookingPage):
        parse_date_hours(given.decode(errors="replace"))


def typed_date(given):
    text = given.decode(errors="replace")
    read_day(text)
    with suppress(WebError):
        assert later_time("", text, _ZONE, _NOW) > _NOW
    locale = _LOCALES[sum(given) % len(_LOCALES)]
    with speaking(locale):
        with suppress(BadDate):
            start, end = parse_period(fold(text), _ZONE, _NOW, locale)
            assert start < end
        birthdays = Birthdays(2026, ImportNotes(), prefers_day_first=False)
        birthdays.learn(text)
        assert birthdays.read(1, text).isascii()


def typed_size(given):
    """A form shows a quota in a way that it accepts."""
    with speaking(_LOCALES[sum(given) % len(_LOCALES)]):
        try:
            quota = sizes.parse_quota(given.decode(errors="replace"))
        except sizes.BadSize:
            return
        shown = sizes.quota_message(quota)
        assert sizes.quota_message(sizes.parse_quota(shown)) == shown


def typed_address(given):
    text = given.decode(errors="replace")
    for parse in parse_floating, rfc2136._parse_server, lambda x: admin.parse_addresses([x]):
        with suppress(ConfigurationError):
            parse(text)
    with suppress(BadMeetingService):
        service = parse_meeting_service(text)
        assert parse_meeting_service(service) == service


def server_or_redirect(given):
    """The server of another mail account, and the redirect URI of an application."""
    text = given.decode(errors="replace")
    if server := parse_server(text, 993):
        assert not re.search(r"[\s/]", server[0])
    assert not (redirects.is_web_url(text) and redirects.is_private_use(text))
    assert redirects.is_registered(text, [text], is_public=True)
    redirects.is_on_device(text)
    redirects.site_of(text)


def tsig_key(given):
    with suppress(ConfigurationError):
        assert rfc2136.parse_key(given.decode(errors="replace")).name.is_absolute()


def public_address(given):
    text = given.decode(errors="replace")
    normal_host(text)
    PublicAddress.of(text)
    with suppress(ConfigurationError):
        Networks.parse([text], "key")
    with suppress(ConfigurationError):
        assert PublicAddress.of(typed_url(text, "lb_url")) or not text.strip()


def form_answer(given):
    texts, kinds = given.decode(errors="replace").split("|"), get_args(questions.QuestionKind)
    options = tuple(questions.Option(each, each) for each in "ab")
    design = questions.Design("", tuple(questions.Question(x, x, options, x) for x in kinds))
    values, problems = questions.checked_values(design, dict.fromkeys(kinds, texts))
    assert values.keys().isdisjoint(problems)
    for each in design.questions:
        str(each.table_value(values, _ZONE)).encode()


def typed_name(given):
    """The names of people and labels, and the name and colour of an organisation."""
    text = given.decode(errors="replace")
    with suppress(AmbiguousNames):
        assert all(user_names(text, ["a.test"]))
    for each in keywords.label_keywords([text, keywords.keyword_for(text)]):
        assert keywords.name_for(each).isprintable()
    with suppress(appearance.BadAppearance):
        assert "\n" not in appearance.APPEARANCE_FIELDS.check({"name": text})["name"]
        assert re.fullmatch("#[0-9a-f]{6}", appearance.parse_colour(text))
