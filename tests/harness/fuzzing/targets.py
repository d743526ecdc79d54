"""The parsers, each as a function of any bytes. It returns, or raises because the parser has a bug."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from io import BytesIO
from types import SimpleNamespace
from zipfile import ZipFile

from attrs import frozen

from penncloud.deploy.machines.admission import Token, parse_token
from penncloud.imap import append, binary, fetch, listing, search, sorting, structure, threads
from penncloud.imap.connection import parse_command
from penncloud.imap.selected import SelectedFolder, parse_client_state
from penncloud.imap.syntax import BadCommand, Refused
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.public_address import PublicAddress
from penncloud.services.backups.plan.recovery_key import BadKey, RecoveryKey
from penncloud.services.base.text_index.index import terms_in
from penncloud.services.base.text_index.query import (
    MAX_CHARS,
    BadQuery,
    highlight,
    parse_search,
    snippet,
)
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.scheduling import incoming
from penncloud.services.chat.model import MESSAGES
from penncloud.services.chat.posting import messages
from penncloud.services.chat.posting.messages import MAX_CHARACTERS
from penncloud.services.chat.slack import payloads
from penncloud.services.chat.slack.export import Conversation, read_items
from penncloud.services.chat.slack.mrkdwn import Names
from penncloud.services.chat.slack.posts import PostReader
from penncloud.services.chat.text import markup
from penncloud.services.collections.collections import BadObject
from penncloud.services.contacts import vcard
from penncloud.services.contacts.fields import Fields, fields_of, with_fields
from penncloud.services.contacts.imports import BadImport, FileCard
from penncloud.services.contacts.imports import read_file as read_contact_file
from penncloud.services.contacts.versions import VERSIONS, as_version
from penncloud.services.files.contents.text_formats import NotEditable, StoredText
from penncloud.services.formats import addresses, csv_tables, readings, rtf
from penncloud.services.formats.archives import File
from penncloud.services.formats.sources import Unreadable
from penncloud.services.joining import people_lists
from penncloud.services.mail.authentication import arc, dkim, srs, sts_policies
from penncloud.services.mail.imports.mbox import read_mbox
from penncloud.services.mail.junk.model import slots_of
from penncloud.services.mail.junk.tokens import digest_of, tokens_of
from penncloud.services.mail.mailbox.folders import default_folders
from penncloud.services.mail.message import (
    contents,
    headers,
    html,
    invitation,
    mime,
    plain_text,
    smime,
    summary,
    tnef,
    typed_addresses,
)
from penncloud.services.mail.message.line_ends import with_crlf
from penncloud.services.mail.search import query, texts
from penncloud.services.mail.unsubscribing import offer_of
from penncloud.services.previews import documents, notebooks
from penncloud.services.previews.tables import render_table
from penncloud.services.push import protocol as push
from penncloud.smtp import commands, conversion, data
from penncloud.web.core import conditions, forms
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core import if_header, xml
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.files import metadata
from penncloud.web.files import _downloads
from penncloud.web.nextcloud import _conditions, _parts
from tests.harness.fuzzing import (
    calendars,
    directories,
    edits,
    lists_and_reports,
    mail_log,
    mail_texts,
    merge_fields,
    moving,
    previews,
    samples,
    shared_texts,
    sheets,
    store,
    turn,
    typed_values,
    web_requests,
    word,
)
from tests.harness.fuzzing.time_limits import LIMIT


@frozen
class Target:
    """`max_bytes` is the size to which inputs are stretched, at most what the server passes to the parser."""

    run: Callable[[bytes], None]
    samples: Sequence[bytes]
    max_bytes: int


def _text(given):
    return given.decode("utf-8", "replace")


def _pieces(given, size):
    return [given[at : at + size] for at in range(0, len(given), size)]


def sts_policy(given):
    sts_policies.parse_record([_text(given)])
    if policy := sts_policies.parse_policy(given):
        assert 0 <= policy.max_age_s <= sts_policies.MAX_AGE_S
        policy.allows("mx.example.org")


def imap_command(given):
    command = parse_command(given, None, is_utf8=len(given) % 2 == 0)
    arguments = command.arguments
    with suppress(BadCommand, Refused):
        if command.name == "APPEND":
            append._parse_arguments(arguments)
            return
        arguments.space()
        match command.name.removeprefix("UID "):
            case "FETCH" | "STORE" as name:
                arguments.message_set()
                arguments.space()
                (fetch.parse_items(arguments) if name == "FETCH" else arguments.flags())
            case "SEARCH":
                search.parse_search(arguments, SelectedFolder(None, "", None, 0, 0, 0, 0, None))
            case "SORT":
                sorting.parse_order(arguments)
            case "LIST" | "LSUB" as name:
                request = (listing.parse_list if name == "LIST" else listing.parse_lsub)(arguments)
                listing.list_names(default_folders(0), ["a/b/c"], request)
            case "SELECT":
                arguments.mailbox()
                arguments.space()
                arguments.options({"QRESYNC": lambda: parse_client_state(arguments)})


_IMAP_TOKEN = re.compile(rb'[()]|"(?:[^"\\\r\n]|\\.)*+"|\{(\d+)\}\r\n|NIL|\d+| ')


def _check_imap_syntax(value):
    """A response consists of balanced lists of strings, numbers and NIL."""
    at = depth = 0
    while at < len(value):
        token = _IMAP_TOKEN.match(value, at)
        assert token, value[at : at + 50]
        at = token.end() + int(token[1] or 0)
        depth += (token[0] == b"(") - (token[0] == b")")
    assert (at, depth) == (len(value), 0)
    assert b"\0" not in value


def imap_structure(given):
    index = structure.index_message(given, len(given) % 2 == 0)
    _check_imap_syntax(index.body_structure)
    assert len(index.parts) <= 4 * mime.MAX_PARTS
    for part in index.parts.values():
        assert 0 <= part.header_start <= part.start <= part.end <= len(given), part
    fields = headers.parse_headers(given)[0]
    _check_imap_syntax(structure.envelope(fields))
    threads.thread_fields(SimpleNamespace(message_id="", date=0.0), fields)
    binary.encode_binary_parts(given)
    with suppress(Refused):
        binary.decode_parts(given)


def smtp_command(given):
    with suppress(commands.Refusal):
        is_mail = given[:1] in b"Ff"
        address = commands.parse_mail(given).sender if is_mail else commands.parse_rcpt(given)
        assert not re.search("[\r\n\0]", str(address))


def _decoded(pieces):
    decoder, content = data.DataDecoder(), b""
    for piece in pieces:
        more, rest = decoder.feed(piece)
        content += more
        if rest is not None:
            break
    return content


def smtp_data(given):
    sent = given + b"\r\n.\r\n"
    content = _decoded([sent])
    assert content == with_crlf(content)
    if len(given) < 2000:
        assert _decoded(_pieces(sent, 1 + len(given) % 5)) == content
    encoder = data.DataEncoder()
    if content:
        assert _decoded([encoder.feed(content) + encoder.finish()]) == content


def smtp_conversion(given):
    message = with_crlf(given + b"\r\n")
    converted = conversion.convert(message, allows_8bit=len(given) % 2 == 0, allows_utf8=False)
    assert converted == with_crlf(converted)
    for field in dkim.split_fields(message):
        if field.lower().startswith(b"dkim-signature:"):
            with suppress(dkim.SignatureError):
                dkim.parse_signature(field)


def message_contents(given):
    for each in contents.read(given).walk():
        for item in each.items:
            assert 0 <= item.part.start <= item.part.end <= len(item.source)
            item.content()
            item.part.download_name.encode()
    for text in texts.read_texts(given).bodies:
        text.encode()
    repr(summary.summarize(given[: summary.HEAD_BYTES], len(given))).encode()
    slots_of(tokens_of(given))
    digest_of(given)


def winmail(given):
    if converted := tnef.to_mime(given, 64 * 1024):
        contents.read(converted.message)


def rich_text(given):
    rtf.read_rtf(given).text.encode()


def signed_data(given):
    smime.is_encrypted(given)
    assert len(smime.signed_content(given) or b"") <= len(given)


def html_text(given):
    text = _text(given)
    html.sanitise([text], {})
    html.as_text(text).encode()
    plain_text.to_html(plain_text.from_html(html.clean([text])[0])).encode()


def calendar(given):
    invitation.parse_invitation(_text(given))


def scheduling_message(given):
    """A mailed message is refused or applied, and its result can be stored."""
    stored = CalendarObject(samples.SCHEDULING[0].replace(b"METHOD:REQUEST\r\n", b""))
    with suppress(BadObject):
        message, own = incoming.read_message(_text(given)), ["bob@b.test"]
        if message.kind == "VEVENT":
            incoming.apply_cancel(stored, message)
            incoming.apply_reply(stored, message, *own, adds_attendee=True)
            message.check()
            if result := incoming.apply_request(stored, message, own, is_complete=False):
                CalendarObject(result.data).check()


def header_field(given):
    fields = headers.Headers((("to", given),))
    for each in fields.addresses("to"):
        f"{each.name}{each.address}".encode()
    fields.message_ids("to")
    fields.text("to").encode()
    headers.parse_date(fields.text("to"))
    headers.parse_parameters(given)
    with suppress(addresses.BadAddress):
        address = addresses.parse_address(_text(given))
        assert addresses.parse_address(str(address)) == address


def return_address(given):
    rewriting = srs.Rewriting(b"key", "a.test", lambda: 0.0)
    assert rewriting.original(_text(given)) is None
    with suppress(addresses.BadAddress):
        sender = addresses.parse_address(_text(given))
        rewriting.original(rewriting.rewrite(sender).local)


def list_unsubscribe(given):
    fields = headers.Headers((("list-unsubscribe", given),))
    if offer := offer_of(SimpleNamespace(folder="inbox"), fields):
        assert re.fullmatch("(?i)(https?://[!-~]+)?", offer.link)
        assert not re.search("[\r\n\0]", offer.address)


def arc_chain(given):
    chain = arc.Chain.of(dkim.split_fields(with_crlf(given + b"\r\n")))
    with suppress(dkim.SignatureError):
        assert chain.has_ended or len(chain.signatures()) == chain.length + 1


def typed_recipients(given):
    typed_addresses.read_typed(_text(given))


def people_list(given):
    LIMIT.leave_reactor()
    with suppress(csv_tables.NotATable, people_lists.BadList):
        for each in people_lists.read_people(csv_tables.decode_table(given), ["cloud.test"]).people:
            assert each.problem or each.username or each.address
            assert len(each.address.encode()) < 1000


def contact_file(given):
    with suppress(BadImport):
        for each in read_contact_file(given, 2026):
            LIMIT.give_way()
            if not isinstance(each, FileCard):
                continue
            try:
                put = each.put(each.uid)
            except BadObject:
                continue
            card = vcard.read_card(put.data)
            assert card.is_clean
            assert card.text("UID") == put.uid
            for version in VERSIONS:
                LIMIT.give_way()
                fields_of(vcard.read_card(as_version(put.data, version)))


def contact_card(given):
    with suppress(BadObject):
        card = vcard.read_card(given)
        assert vcard.read_card(card.encode()).is_clean
        assert with_fields(card, Fields("A")).text("FN") == "A"


def slack_payload(given):
    LIMIT.leave_reactor()
    with suppress(payloads.BadPayload):
        message = payloads.read_message(payloads.read_payload(given), "Bot")
        assert all(0 < len(part.encode().decode()) <= MAX_CHARACTERS for part in message.parts)
        assert message.shown_as.encode()


def slack_day(given):
    LIMIT.leave_reactor()
    reader = PostReader({}, Names({"U1": "ada"}), {})
    conversation = Conversation("C1", "", "lab", "public", "", "", (), False, {}, ())
    with suppress(Unreadable):
        for item in read_items(File("day", "day", len(given), None, lambda: iter([given]))):
            if post := reader.read(item, conversation):
                assert MESSAGES.encode(post.message)


def search_query(given):
    with suppress(BadQuery):
        query.parse_query(_text(given), query.Circumstances(1_800_000_000, "Europe/Berlin"))


def search_field(given):
    text = _text(given)
    with suppress(BadQuery):
        parsed = parse_search(text)
        assert "".join(part for part, _ in highlight(text, parsed)) == text
        if parsed.is_in(snippet(text, parsed)):
            terms = terms_in(snippet(text, parsed))
            assert all(any(x.start <= term < x.stop for term in terms) for x in parsed.ranges)


def chat_text(given):
    text = messages.clean_text(_text(given))
    names = dict.fromkeys(markup.mentioned_names(text), "<")
    assert not re.search(r"<(script|img)|<[^>]* (on\w+|style)=\"", markup.to_html(text, names))
    markup.plain_text(text)


def dav_xml(given):
    request = SimpleNamespace(data=given)
    with suppress(WebError):
        for name in xml.parse_propfind(request).names:
            xml.stored_text(xml.Tag.of(name).empty)
    with suppress(WebError):
        for change in xml.parse_proppatch(request):
            xml.stored_text(xml.Tag.of(change.name).empty)
            metadata.parse_time(xml.stored_text(change.xml or ""))
    with suppress(WebError):
        root = xml.parse(request, "searchrequest")
        for element in () if root is None else root:
            _conditions.Compiler("ada", SimpleNamespace(includes=bool), []).condition(element)


def dav_header(given):
    with suppress(WebError):
        if_header.IfHeader.parse(_text(given))
    with suppress(WebError):
        request = SimpleNamespace(getHeader=lambda _: b"cloud.test")
        request._frontend = SimpleNamespace(public_address=PublicAddress.of("https://cloud.test"))
        request.is_own_origin = lambda origin: WebRequest.is_own_origin(request, origin)
        Root("/dav").path_of_url(request, given)
    with suppress(_downloads.NotSatisfiable):
        _downloads.parse_range(_text(given), 1000)
    conditions.has_etag(_text(given), "1")
    metadata.parse_time(_text(given))


def form(given):
    with suppress(WebError):
        forms.parse_form(given)
    with suppress(WebError):
        parser = forms.MultipartFormParser("multipart/form-data; boundary=b")
        for piece in _pieces(given, 100):
            parser.feed(piece)


class _Body:
    def __init__(self, pieces):
        self._pieces = iter(pieces)

    async def read(self):
        return next(self._pieces, b"")

    async def __aiter__(self):
        for piece in self._pieces:
            yield piece


def bulk_upload(given):
    async def read():
        parts = _parts.PartReader(_Body(_pieces(given, 100)), "multipart/related; boundary=b")
        while (part := await parts.next()) is not None:
            assert sum([len(piece) async for piece in parts.content()]) == part.size

    # Nothing waits, so it ends with its first step.
    with suppress(WebError, StopIteration):
        read().send(None)


def mbox(given):
    LIMIT.leave_reactor()
    pieces = iter(_pieces(given, 64 + len(given) // 8))
    with suppress(Unreadable):
        for each in read_mbox(pieces, "", lambda: 0.0, 1 << 20, ""):
            each.content.close()


def text_file(given):
    with suppress(NotEditable):
        stored = StoredText.decode(given)
        assert stored.encode(stored.text) == given
    with suppress(csv_tables.NotATable):
        render_table(csv_tables.decode_table(given))


def text_encoding(given):
    """The input is a file, and also the name of an encoding. Each offered encoding can be chosen."""
    for each in readings.readings_of(given, is_cut=len(given) % 2 == 0):
        assert readings.chosen_codec(each.charset) == each.codec
        each.example.encode()
    readings.continued_codec(given, "Müller", "cp850")
    with suppress(readings.UnknownEncoding):
        readings.readings_of(b"M\xfcller", readings.chosen_codec(_text(given)))


def notebook(given):
    LIMIT.leave_reactor()
    with suppress(notebooks.BadNotebook):
        assert "<script" not in notebooks.render_notebook(_text(given), lambda _, url: url)


def document(given):
    """The input is a whole file, and also the XML in documents, whose checksums no mutation would pass."""
    LIMIT.leave_reactor()
    contents = [("txt", given), ("html", given), ("fodt", given)]
    for parts in (["word/document.xml"], ["xl/sharedStrings.xml", "xl/worksheets/sheet1.xml"]):
        packed = BytesIO()
        with ZipFile(packed, "w") as archive:
            for name in parts:
                archive.writestr(name, given)
        contents.append(("docx", packed.getvalue()))
    for extension, content in contents:
        text, problem = documents.read_text(extension, content)
        assert bool(text) != bool(problem)
        assert b"\n" not in text


def recovery_key(data: bytes) -> None:
    with suppress(BadKey):
        key = RecoveryKey.parse(data.decode("utf-8", "replace"))
        assert RecoveryKey.parse(key.text) == key


def join_token(data):
    with suppress(ConfigurationError):
        token = parse_token(data.decode("utf-8", "replace"))
        assert parse_token(token.text) == token


def push_endpoint(data: bytes) -> None:
    text = data.decode("utf-8", "replace")
    assert push.retry_after_s(text, 1_700_000_000.0) >= 0
    subscription = push.Subscription(text, push.Keys(samples.PUSH_KEY, "A" * 22))
    with suppress(push.BadSubscription):
        subscription.check()
        assert subscription.host in subscription.origin
        assert 0 < subscription.port < 2**16


_KIB = 1024
TARGETS = {
    each.run.__name__: each
    for each in (
        Target(imap_command, samples.IMAP_COMMANDS, 256 * _KIB),
        Target(imap_structure, samples.MESSAGES, 256 * _KIB),
        Target(smtp_command, samples.SMTP_COMMANDS, 4 * _KIB),
        Target(smtp_data, samples.SMTP_DATA, 256 * _KIB),
        Target(smtp_conversion, samples.MESSAGES, 256 * _KIB),
        Target(message_contents, samples.MESSAGES, 256 * _KIB),
        Target(winmail, samples.TNEF, 256 * _KIB),
        Target(rich_text, samples.RTF, 256 * _KIB),
        Target(signed_data, samples.SIGNED, 256 * _KIB),
        Target(html_text, samples.HTML, 64 * _KIB),
        Target(calendar, samples.CALENDARS, 256 * _KIB),
        Target(calendars.calendar_object, calendars.SAMPLES, 64 * _KIB),
        Target(calendars.calendar_file, calendars.SAMPLES, 64 * _KIB),
        Target(scheduling_message, samples.SCHEDULING, 256 * _KIB),
        Target(header_field, samples.FIELDS, 256 * _KIB),
        Target(return_address, samples.RETURN_ADDRESSES, 4 * _KIB),
        Target(typed_recipients, samples.TYPED, typed_addresses.MAX_TYPED_BYTES),
        Target(people_list, samples.PEOPLE_LISTS, 64 * _KIB),
        Target(contact_file, [*samples.CARDS, *samples.CONTACT_TABLES], 64 * _KIB),
        Target(contact_card, samples.CARDS, 256 * _KIB),
        Target(slack_payload, samples.SLACK_PAYLOADS, payloads.MAX_PAYLOAD_BYTES),
        Target(slack_day, samples.SLACK_DAYS, 256 * _KIB),
        Target(search_query, samples.QUERIES, MAX_CHARS),
        Target(search_field, samples.QUERIES, MAX_CHARS),
        Target(chat_text, samples.CHAT_TEXTS, messages.MAX_CHARACTERS),
        Target(dav_xml, samples.DAV_XML, 128 * _KIB),
        Target(dav_header, samples.DAV_HEADERS, 32 * _KIB),
        Target(form, samples.FORMS, 256 * _KIB),
        Target(bulk_upload, samples.BULK_UPLOADS, 256 * _KIB),
        Target(notebook, samples.NOTEBOOKS, 64 * _KIB),
        Target(text_file, samples.TEXT_FILES, 64 * _KIB),
        Target(document, samples.DOCUMENTS, 32 * _KIB),
        Target(shared_texts.document_updates, shared_texts.SAMPLES, 64 * _KIB),
        Target(
            sts_policy,
            [
                b"v=STSv1; id=20a;",
                b"version: STSv1\r\nmode: enforce\r\nmx: *.a.org\r\nmax_age: 60\r\n",
            ],
            64 * _KIB,
        ),
        Target(join_token, [Token(("a.org:8600",), bytes(32), bytes(16)).text.encode()], 4 * _KIB),
        Target(recovery_key, [RecoveryKey(bytes(16)).text.encode()], 4 * _KIB),
        Target(push_endpoint, samples.PUSH_ENDPOINTS, 4 * _KIB),
        Target(mbox, samples.MBOXES, 64 * _KIB),
        Target(list_unsubscribe, samples.UNSUBSCRIBE_FIELDS, 256 * _KIB),
        Target(arc_chain, samples.ARC_CHAINS, 256 * _KIB),
        Target(previews.office_file, previews.OFFICE_BODIES, 32 * _KIB),
        Target(previews.typed_formula, previews.FORMULAS, 8 * _KIB),
        Target(previews.formatted_number, previews.FORMATTED_NUMBERS, 4 * _KIB),
        Target(previews.markdown_file, previews.MARKDOWN, 16 * _KIB),
        Target(previews.linked_text, previews.MARKDOWN, 64 * _KIB),
        Target(typed_values.typed_date, typed_values.DATES, 64 * _KIB),
        Target(typed_values.typed_size, typed_values.SIZES, 64 * _KIB),
        Target(typed_values.typed_address, typed_values.ADDRESSES, 16 * _KIB),
        Target(typed_values.tsig_key, typed_values.TSIG_KEYS, 64 * _KIB),
        Target(moving.move_plan, moving.PLANS, 64 * _KIB),
        Target(moving.imported_json, moving.JSON_FILES, 64 * _KIB),
        Target(moving.archive, moving.ARCHIVES, 256 * _KIB),
        Target(moving.takeout_file, moving.TAKEOUT_FILES, 256 * _KIB),
        Target(moving.takeout_tasks, moving.TASKS, 64 * _KIB),
        Target(moving.outlook_item, moving.OUTLOOK_ITEMS, 64 * _KIB),
        Target(moving.imap_response, moving.IMAP_RESPONSES, 256 * _KIB),
        Target(moving.dav_listing, moving.DAV_LISTINGS, 64 * _KIB),
        Target(mail_log.mail_log_search, mail_log.QUERIES, 4 * _KIB),
        Target(mail_log.mail_log_reply, mail_log.REPLIES, 4 * _KIB),
        Target(directories.ldap_entry, directories.VALUES, 4 * _KIB),
        Target(directories.ldap_answer, directories.ANSWERS, 64 * _KIB),
        Target(directories.ldap_setting, directories.SETTINGS, 64 * _KIB),
        Target(edits.edit_base, edits.BASES, 256 * _KIB),
        Target(edits.draft_versions, edits.DRAFTS, 64 * _KIB),
        Target(lists_and_reports.member_file, lists_and_reports.MEMBERS, 64 * _KIB),
        Target(lists_and_reports.domain_report, lists_and_reports.DOMAIN_REPORTS, 256 * _KIB),
        Target(lists_and_reports.automatic_mail, lists_and_reports.AUTOMATIC_MAIL, 256 * _KIB),
        Target(lists_and_reports.sorted_mail, lists_and_reports.POSTS, 64 * _KIB),
        Target(lists_and_reports.reply_to_notice, lists_and_reports.REPLIES, 256 * _KIB),
        Target(lists_and_reports.clamd_reply, lists_and_reports.CLAMD_REPLIES, 4 * _KIB),
        Target(sheets.csv_sheet, sheets.CSV_FILES, 64 * _KIB),
        Target(sheets.xlsx_sheet, sheets.WORKSHEETS, 64 * _KIB),
        Target(sheets.formula_pattern, sheets.PATTERNS, _KIB),
        Target(sheets.xlsx_part, sheets.PARTS, 64 * _KIB),
        Target(sheets.pivot_table, sheets.PIVOTS, 64 * _KIB),
        Target(word.docx_part, word.PARTS, 64 * _KIB),
        Target(merge_fields.fields_in_html, merge_fields.HTML, 64 * _KIB),
        Target(merge_fields.fields_in_docx, merge_fields.BODIES, 64 * _KIB),
        Target(merge_fields.merge_table, samples.PEOPLE_LISTS, 64 * _KIB),
        Target(word.docx_leftovers, word.PARTS, 64 * _KIB),
        Target(previews.regional_number, previews.FORMATTED_NUMBERS, 4 * _KIB),
        Target(calendars.board_card, calendars.CARDS, 16 * _KIB),
        Target(mail_texts.template_text, mail_texts.DRAFTS, 64 * _KIB),
        Target(mail_texts.login_reply, mail_texts.LOGIN_REPLIES, 16 * _KIB),
        Target(text_encoding, [*samples.TEXT_FILES, b"x-mac-roman"], 64 * _KIB),
        Target(store.wire_stream, store.MESSAGES, 64 * _KIB),
        Target(store.damaged_table, store.TABLES, 16 * _KIB),
        Target(web_requests.http_chunks, web_requests.CHUNKS, 32 * _KIB),
        Target(turn.turn_stream, turn.STREAMS, 16 * _KIB),
        Target(typed_values.public_address, typed_values.ADDRESSES, 16 * _KIB),
        Target(typed_values.server_or_redirect, typed_values.SERVERS, 16 * _KIB),
        Target(typed_values.form_answer, typed_values.ANSWERS, 64 * _KIB),
        Target(typed_values.weekly_hours, typed_values.HOURS, 16 * _KIB),
        Target(typed_values.typed_name, typed_values.NAMES, 16 * _KIB),
        Target(web_requests.http_head, web_requests.HEADS, 64 * _KIB),
        Target(web_requests.accept_language, web_requests.LANGUAGES, 16 * _KIB),
        Target(web_requests.link_preview, web_requests.LINKS, 8 * _KIB),
        Target(web_requests.oauth_request, web_requests.OAUTH_REQUESTS, 5 * _KIB),
        Target(web_requests.id_token, web_requests.TOKEN_HEADERS, 4 * _KIB),
        Target(web_requests.forwarded_for, web_requests.FORWARDED, 16 * _KIB),
        Target(web_requests.help_question, web_requests.QUESTIONS, MAX_CHARS),
        Target(web_requests.push_socket, web_requests.PUSH_MESSAGES, 6 * _KIB),
    )
}
