"""Stores the kinds of data that came with release 0.8, and reads them for `survey.py`.

`ChecksSince08` checks those that a restore deletes or that only a change shows: the login of another account,
the session of the Word editor, an early cancellation, and the names that a removed application has known.
"""

import json
import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from email.message import EmailMessage
from email.policy import SMTP
from hashlib import sha256
from io import BytesIO
from smtplib import SMTPRecipientsRefused
from urllib.parse import parse_qs, urlencode, urlsplit
from zipfile import ZipFile

import jwt
from jwt.utils import base64url_encode

from tests.compatibility.api_survey import Reader
from tests.compatibility.cloud import DOMAIN, Api, digest, password_of, post_form
from tests.compatibility.daily_survey import find
from tests.compatibility.editor import document_path
from tests.compatibility.mail_provider import ADDRESS, PASSWORD, mail_provider
from tests.compatibility.office_data import PARTS
from tests.services.word.documents import document, paragraph
from tests.waiting import PATIENCE_S, wait_until

FETCHED = "Timetable"
_SCOPES = "account,files,forms,mail,forwarding,chat,calendars,notifications"
_CALLBACK = "https://{}.test/callback"
_VERIFIER = "v" * 43
_EVENTS = "/calendars/default/events"
_MAY = f"{_EVENTS}?start=2031-05-01&end=2031-06-01"
_ORCHIDS = "/mail/mailboxes/olga/search?q=%22rare+orchids%22"
_ORGANIZER = "dean@uni.test"
_MEETING = f"""\
From: {_ORGANIZER}
To: olga@{DOMAIN}
Subject: Senate
Content-Type: text/calendar; method={{method}}

BEGIN:VCALENDAR
VERSION:2.0
PRODID:-//Example//App//EN
METHOD:{{method}}
BEGIN:VEVENT
UID:senate
SEQUENCE:{{sequence}}
DTSTAMP:20260101T0{{sequence}}0000Z
DTSTART:20310602T090000Z
DTEND:20310602T100000Z
SUMMARY:Senate
ORGANIZER:mailto:{_ORGANIZER}
ATTENDEE;RSVP=TRUE:mailto:olga@{DOMAIN}
END:VEVENT
END:VCALENDAR
"""


def schedule_by_mail(cloud, method):
    """Send olga the REQUEST for a meeting, or its later CANCEL."""
    text = _MEETING.format(method=method, sequence=int(method == "CANCEL"))
    cloud.deliver_signed(_ORGANIZER, "olga", text.replace("\n", "\r\n").encode())


def subjects(api, owner):
    """Return the subjects in an inbox, the newest first."""
    return [each["subject"] for each in _messages(api, owner)]


def _messages(api, owner, folder="inbox"):
    return api.get(f"/mail/mailboxes/{owner}/folders/{folder}/messages")["messages"]


class Campus:
    """Adds to the data of `office_data.py`. Most of it is olga's, and hana has the other account.

    The user kai is renamed. The disabled users are mona, whose mail is kept, and nils, whose mail kai gets.
    """

    def __init__(self, cloud, secrets):
        self._cloud, self._secrets = cloud, secrets
        self._admin = Api(cloud, secrets["tokens"]["bob"])
        self._own = secrets.get("campus", {"tokens": {}, "cookies": {}})

    def fill(self):
        """Return what `survey` needs among the secrets."""
        bob = self._cloud.user("bob", self._secrets["logins"]["bob"]["cookies"])
        bob._read_csrf_token("/account")
        post_form(bob, "/admin/settings/parts", dict.fromkeys((*PARTS, "word"), "on"))
        self._fill_users()
        self._fill_disabled_users()
        self._fill_mail()
        self._fill_other_account()
        self._fill_meetings()
        self._fill_bookings()
        self._fill_threads()
        self._fill_applications()
        self._fill_trash()
        self._fill_word_file()
        self._fill_directory()
        return {"campus": self._own}

    def survey(self):
        cloud, own = self._cloud, self._own
        olga, kai = (Reader(cloud, own["tokens"][name]) for name in ("olga", "kai"))
        admin = Reader(cloud, self._secrets["tokens"]["bob"])
        for name in ("kai", "kai.berg", "mona", "nils"):
            admin.read(f"/users/{name}")
        kai.read("/account/profile")
        kai.read(_MAY)
        wait_until(lambda: olga.read(_ORCHIDS)["messages"], "no attachment is found", PATIENCE_S)
        for path in (own["delivery"], _MAY, "/booking-pages", "/links", "/people/kai"):
            olga.read(path)
        return {
            "olga": olga,
            "kai": kai,
            "admin": admin,
            "kept": self.kept_subjects(),
            "mail log": [self._log_of(name) for name in ("vera@example.com", f"nobody@{DOMAIN}")],
            "other account": self._other_account(),
            "bookings": self._bookings(),
            "threads": self._threads(),
            "login": self._log_in_to("notes", own["client id"], "kai"),
            "trash": self._trash(),
            "word file": digest(self._browser("olga").download("thesis.docx")),
            "group base": json.loads(cloud.run_all("ldap status --json")[0])["group_base_dn"],
        }

    def _api(self, name):
        return Api(self._cloud, self._own["tokens"][name])

    def _browser(self, name):
        user = self._cloud.user(name, self._own["cookies"][name])
        user._read_csrf_token("/account")
        return user

    # -- users -----------------------------------------------------------------------------------

    def _fill_users(self):
        for name in ("olga", "kai", "mona", "nils"):
            self._admin.post("/users", name=name, password=password_of(name))
        names = ("olga", "kai", "hana")
        tokens = self._cloud.run_all(*(f"token create {each} --scope={_SCOPES}" for each in names))
        for name, token in zip(names, tokens, strict=True):
            self._own["tokens"][name] = token.strip()
            self._api(name).patch("/notifications/settings", missed_mail="off")
        self._api("kai").patch("/account/profile", pronouns="they/them")
        self._admin.post("/users/kai/rename", name="kai.berg")
        for name, typed in (("olga", "olga"), ("kai", "kai.berg")):
            user = self._cloud.user(typed)
            user.log_in(password_of(name))
            self._own["cookies"][name] = user.cookies

    def _fill_disabled_users(self):
        self._admin.patch("/users/mona", enabled=False, mail="keep")
        self._admin.patch("/users/nils", enabled=False, mail="forward", forward_to="kai.berg")
        self._cloud.deliver("mona", b"Subject: Kept\r\n\r\n")

    def kept_subjects(self):
        """Return the subjects of mona's mail. She cannot log in, so they are from her export."""
        with ZipFile(BytesIO(self._admin.request("GET", "/users/mona/export"))) as export:
            content = b"\n".join(map(export.read, export.namelist()))
        return sorted(each.decode() for each in re.findall(rb"(?m)^Subject: ([^\r\n]*)", content))

    def _fill_directory(self):
        self._cloud.run("ldap", "set", "--group-base-dn=dc=lab")
        self._cloud.run("kv", "delete", "jobs/ldap", "job/")  # as in `Office._fill_directory`

    # -- mail ------------------------------------------------------------------------------------

    def _fill_mail(self):
        """Store a sent message with two states, a refusal, and the words of an attachment."""
        olga = self._api("olga")
        olga.post("/mail/send", to=["kai", "vera@example.com"], subject="Traced", text="Hello")
        (sent,) = _messages(olga, "olga", "sent")
        self._own["delivery"] = f"/mail/mailboxes/olga/folders/sent/messages/{sent['uid']}/delivery"
        with suppress(SMTPRecipientsRefused):
            self._cloud.deliver("nobody", b"Subject: Refused\r\n\r\n")
        message = EmailMessage()
        message["Subject"] = "Catalog"
        content = document(paragraph("Some rare orchids"))
        message.add_attachment(content, "application", "octet-stream", filename="plants.docx")
        self._cloud.deliver("olga", message.as_bytes(policy=SMTP))

        def is_logged():
            events = {each["event"] for each in self._log_of("vera@example.com")}
            return "deferred" in events and self._log_of(f"nobody@{DOMAIN}")

        wait_until(is_logged, "the mail log lacks entries", PATIENCE_S, 0.5)

    def _log_of(self, address):
        return self._admin.get("/mail-log?" + urlencode({"q": address}))["entries"]

    def _fill_other_account(self):
        """The account is paused, because its provider does not stay.

        Its ports stay in the data, so they are among those that no other test gets.
        """
        hana = self._api("hana")
        port = self._own["provider port"] = self._cloud.cluster.document.lb[0].port + 20
        servers = {"imap_server": f"127.0.0.1:{port}", "smtp_server": f"127.0.0.1:{port + 1}"}
        with mail_provider(self._cloud, port) as provider:
            account = hana.post("/mail/accounts", address=ADDRESS, password=PASSWORD, **servers)
            path = f"/mail/accounts/{account['id']}"
            hana.patch(path, paused=True)
            provider.receive(FETCHED)
            hana.patch(path, paused=False)  # It fetches at once.
            wait_until(lambda: subjects(hana, "hana"), "nothing is fetched", PATIENCE_S)
            hana.patch(path, paused=True)

    def _other_account(self):
        hana = self._api("hana")
        (account,) = hana.get("/mail/accounts")["accounts"]
        found = {key: account[key] for key in ("address", "username", "imap_server", "smtp_server")}
        found["mail"] = [each for each in _messages(hana, "hana") if each["subject"] == FETCHED]
        return found

    # -- calendars -------------------------------------------------------------------------------

    def _fill_meetings(self):
        """The hall is taken on the second date of a series."""
        olga, kai = self._api("olga"), self._api("kai")
        self._admin.put("/rooms/hall", title="The hall")
        hall = {"address": f"room+hall@{DOMAIN}"}
        optional = {"address": f"kai.berg@{DOMAIN}", "role": "OPT-PARTICIPANT"}
        exam = {"start": "2031-05-12T09:00:00", "end": "2031-05-12T10:00:00"}
        olga.post(_EVENTS, title="Exam", attendees=[hall], **exam)

        def has_answers():
            attendees = [one for each in olga.get(_MAY)["events"] for one in each["attendees"]]
            rooms = [each for each in attendees if each["address"] == hall["address"]]
            return all(each["status"] != "NEEDS-ACTION" for each in rooms)

        wait_until(has_answers, "the hall does not answer", PATIENCE_S)
        first = {"start": "2031-05-05T09:00:00", "end": "2031-05-05T10:00:00"}
        series = {"title": "Seminar", "rule": "FREQ=WEEKLY;COUNT=3", **first}
        olga.post(_EVENTS, attendees=[hall, optional], **series)
        wait_until(has_answers, "the hall does not answer", PATIENCE_S)
        wait_until(lambda: kai.get(_MAY)["events"], "kai is not invited", PATIENCE_S)
        schedule_by_mail(self._cloud, "CANCEL")

    def _fill_bookings(self):
        """Request two bookings as kai, and confirm the first with the link from its email."""
        olga = self._api("olga")
        settings = {"time_zone": "Europe/Berlin", "hours": ["09:00-12:00"] * 7, "room": "hall"}
        page = olga.post("/booking-pages", title="Office hours", buffer_minutes=30, **settings)
        # Midnight is before the hours, and far enough away for the slots to stay bookable.
        day = datetime.fromtimestamp(self._cloud.now(), UTC).date() + timedelta(days=10)
        self._own["slots"] = f"/booking-pages/{page['key']}/slots?start={day}T00:00:00Z"
        starts = olga.get(self._own["slots"])["starts"]
        confirmed, unconfirmed = (
            int(datetime.fromisoformat(starts[x]).timestamp()) for x in (0, -1)
        )
        visitor = self._cloud.user("")
        visitor._read_csrf_token(page["path"])
        for start in (confirmed, unconfirmed):
            fields = {"start": start, "name": "Kai Ünal", "address": f"kai@{DOMAIN}"}
            post_form(visitor, page["path"], fields)
        wait_until(lambda: len(self._mailed_links()) == 2, "a link is not mailed", PATIENCE_S)
        self._own["visits"] = self._mailed_links()
        post_form(visitor, self._own["visits"][0], {"start": confirmed})
        self._own["booked"] = f"{_EVENTS}?start={day}&end={day + timedelta(days=1)}"

        def is_settled():
            (event,) = olga.get(self._own["booked"])["events"]
            return (
                "The hall" in event["location"]
                and self._api("kai").get(self._own["booked"])["events"]
            )

        wait_until(is_settled, "the booking lacks its room or its invitation", PATIENCE_S)

    def _mailed_links(self):
        kai, links = self._api("kai"), []
        for each in reversed(_messages(kai, "kai")):
            message = kai.get(f"/mail/mailboxes/kai/folders/inbox/messages/{each['uid']}")
            links += re.findall(r"/book/olga/booking/\w+", message["text"])[:1]
        return links

    def _bookings(self):
        olga, visitor = self._api("olga"), self._cloud.user("")
        (page,) = olga.get("/booking-pages")["pages"]
        offers = r'Office hours|kai@|name="start" value="\d+"|cancel=1'
        return {
            "page": sorted(set(find(visitor, page["path"], "Office hours"))),
            "slots": olga.get(self._own["slots"])["starts"][:10],
            "events": olga.get(self._own["booked"])["events"],
            "visits": [sorted(set(find(visitor, each, offers))) for each in self._own["visits"]],
        }

    # -- chat ------------------------------------------------------------------------------------

    def _fill_threads(self):
        """Olga follows a thread in which she has not written, and leaves her own."""
        olga, kai = self._api("olga"), self._api("kai")
        channel = olga.post("/chat/channels", name="campus", private=True)["id"]
        olga.put("/chat/channels/campus/members/kai.berg")
        messages = "/chat/channels/campus/messages"
        self._own["threads"] = []
        for author, follow in ((kai, "yes"), (olga, "")):
            root = author.post(messages, text="A question")["id"]
            kai.post(messages, text="An answer", thread=root)
            fields = {"channel": channel, "message": root, "follow": follow}
            post_form(self._browser("olga"), "/chat/threads/follow", fields)
            self._own["threads"].append(f"/chat/c/{channel}?thread={root}")

    def _threads(self):
        olga = self._browser("olga")
        button = r'name="follow" value="(\w*)"'
        return {
            "listed": find(olga, "/chat/threads", 'data-card="(.+?)"'),
            "can follow": [find(olga, each, button) == ["yes"] for each in self._own["threads"]],
        }

    # -- applications ----------------------------------------------------------------------------

    def _fill_applications(self):
        """Both applications are public. The forum is removed after olga has used it."""
        outputs = self._cloud.run_all(
            *(
                f"app add {name.title()} --public --all-users --redirect-uri={_CALLBACK.format(name)} --json"
                for name in ("notes", "forum")
            )
        )
        self._own["client id"], forum = (json.loads(each)["client_id"] for each in outputs)
        self._log_in_to("forum", forum, "olga")
        self._cloud.run("app", "remove", "Forum")
        self._cloud.read_json("applications", f"former/{forum}")

    def _log_in_to(self, application, client_id, name):
        """Return what an application without a secret learns about a user."""
        client = {"client_id": client_id, "redirect_uri": _CALLBACK.format(application)}
        challenge = base64url_encode(sha256(_VERIFIER.encode()).digest())
        request = {"response_type": "code", "scope": "openid profile", **client}
        request |= {"code_challenge": challenge, "code_challenge_method": "S256"}
        redirect = self._browser(name).request("GET", f"/oauth/authorize?{urlencode(request)}")
        (code,) = parse_qs(urlsplit(redirect.headers["Location"]).query)["code"]
        fields = {"grant_type": "authorization_code", "code": code, "code_verifier": _VERIFIER}
        answer = post_form(self._cloud.user(""), "/oauth/token", fields | client)
        claims = jwt.decode(json.loads(answer)["id_token"], options={"verify_signature": False})
        return [claims["sub"], claims["preferred_username"]]

    # -- trash and files -------------------------------------------------------------------------

    def _fill_trash(self):
        olga = self._api("olga")
        calendar = "/calendars/" + olga.post("/calendars", title="Last term")["key"]
        olga.put(f"{calendar}/shares/kai.berg", right="read")
        olga.put(f"{calendar}/link", right="read")
        questions = [{"id": "note", "kind": "text", "title": "Grüße"}]
        design = {"title": "Feedback", "questions": questions, "is_public": True}
        form = "/forms/" + olga.post("/forms", design=design)["id"]
        for path in (calendar, form):
            olga.request("DELETE", path)

    def _trash(self):
        """Return the shares and links that can be restored with each item."""
        return {
            item["title"]: [each["id"] for each in item["access"] if not each["problem"]]
            for item in self._api("olga").get("/trash")["items"]
        }

    def _fill_word_file(self):
        olga = self._browser("olga")
        post_form(olga, "/file/word", {"folder": "root", "name": "thesis.docx"})
        self._own["word"] = document_path(olga, "/files/thesis.docx?open=1") + "/word"
        for sequence, text in enumerate(("Draft", "Final 🌷"), 1):
            receipt = self._save(olga, sequence, document(paragraph(text)))
            assert receipt["outcome"] == "saved", receipt
        self._api("olga").post("/links", path="/thesis.docx", can_edit=True, can_edit_docx=True)

    def _save(self, user, sequence, content):
        """Save as the editor's tab does, and return the receipt."""
        base = sha256(user.download("thesis.docx")).hexdigest()
        query = urlencode(
            {"tab": "t" * 16, "session": "s" * 16, "sequence": sequence, "base": base}
        )
        url = f"{self._own['word']}/content?{query}"
        answer = user.request("POST", url, [content])
        if answer.status == 409:  # The content lacks the parts of a new file.
            loss_id = json.loads(answer.body)["loss_id"]
            answer = user.request("POST", f"{url}&accepted_loss={loss_id}", [content])
        assert answer.status == 200, answer
        return json.loads(answer.body)

    def last_word_save(self):
        """Return the number of the tab's last save. A late save gets its receipt, and changes nothing."""
        olga = self._browser("olga")
        return self._save(olga, 1, olga.download("thesis.docx"))["sequence"]
