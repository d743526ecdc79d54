"""Stores the kinds of data that came with release 0.4, for `make_release_data.py`.

It uses the JSON API, and the protocols of apps. `api_survey.py` reads the data.
"""

import json
from base64 import b64encode
from io import BytesIO
from urllib.parse import urlsplit

from PIL import Image

from tests.compatibility.cloud import DOMAIN, Api, App, password_of
from tests.waiting import PATIENCE_S, wait_until

_SCOPES = "account,files,mail,chat,calendars,contacts,notifications,groups,forwarding,tokens"
_SERIES = """\
BEGIN:VCALENDAR
VERSION:2.0
PRODID:-//Example//App//EN
BEGIN:VEVENT
UID:from-an-app
DTSTAMP:20260101T000000Z
DTSTART;VALUE=DATE:20310310
RRULE:FREQ=DAILY;INTERVAL=10;COUNT=4
EXDATE;VALUE=DATE:20310320
SUMMARY:Water the garden
X-EXAMPLE;KEPT=yes:grün
END:VEVENT
END:VCALENDAR
"""
_TASK = """\
BEGIN:VCALENDAR
VERSION:2.0
PRODID:-//Example//App//EN
BEGIN:VTODO
UID:task
DTSTAMP:20260101T000000Z
SUMMARY:Order seeds
END:VTODO
END:VCALENDAR
"""
_CARD = """\
BEGIN:VCARD
VERSION:4.0
UID:from-an-app
FN:東京 太郎
EMAIL:taro@example.com
X-EXAMPLE;KEPT=yes:grün
END:VCARD
"""


def fill_teams(cloud, logins):
    """Return the secrets that are shown only once."""
    (token,) = cloud.run_all(f"token create bob --scope=admin,{_SCOPES} --label=Script")
    tokens = {"bob": token.strip()}
    bob = Api(cloud, tokens["bob"])
    for name in ("dave", "erin"):
        bob.post("/users", name=name, password=password_of(name), full_name=f"{name.title()} Ünal")
    for name in ("alice", "dave"):
        tokens[name] = cloud.run_all(f"token create {name} --scope={_SCOPES}")[0].strip()
    alice, dave = Api(cloud, tokens["alice"]), Api(cloud, tokens["dave"])
    app = App(cloud, "alice", logins["alice"]["app_password"])
    for each in (alice, bob, dave):
        # That mail would arrive at some time during a test.
        each.patch("/notifications/settings", missed_mail="off")
    alice.patch("/notifications/settings", levels={"mail": "silent"})
    alice.patch("/notifications/settings", quiet_from="22:00", quiet_until="07:00")
    alice.patch("/account/profile", time_zone="Europe/Berlin", photo=picture("teal"))
    _fill_group(cloud, alice, bob, app)
    _fill_calendars(alice, bob, app)
    _fill_contacts(alice, app)
    _fill_mail_rules(cloud, dave)
    narrow = alice.post("/tokens", label="Narrow", scopes=["chat"], expires_in_days=30)
    return {
        "tokens": tokens,
        "narrow token": narrow["token"],
        "webhook": _fill_chat(cloud, alice, bob, dave),
        "invitation": _fill_administration(cloud, bob),
    }


def picture(color):
    file = BytesIO()
    Image.new("RGB", (40, 30), color).save(file, "PNG")
    return b64encode(file.getvalue()).decode()


def _fill_group(cloud, alice, bob, app):
    bob.post("/groups", name="lab", description="Das Labor", members=["alice", "bob", "dave"])
    switches = dict.fromkeys(("folder", "mailbox", "channel", "calendar"), True)
    bob.patch("/groups/lab", managers=["alice"], readers=["dave"], quota_bytes=10**9, **switches)
    bob.patch("/groups/board", outside=["zoe@example.com"], members_only=True)
    folder = "/remote.php/dav/files/alice/lab"
    for name, content in (("plan.md", b"# Garden"), ("plan.md", b"# Orchard"), ("old.txt", b"old")):
        app.request("PUT", f"{folder}/{name}", content)
    app.request("DELETE", f"{folder}/old.txt")
    cloud.deliver(
        "lab", b"From: zoe@example.com\r\nSubject: Keys\r\nMessage-ID: <k@a.test>\r\n\r\n"
    )
    answer = {"from": f"lab@{DOMAIN}", "subject": "Re: Keys", "in_reply_to": "<k@a.test>"}
    alice.post("/mail/send", to=["dave"], text="Dave has them.", **answer)
    alice.patch("/mail/view", reading_pane=False)


def _fill_chat(cloud, alice, bob, dave):
    """Return the path of a webhook."""
    alice.post("/chat/channels", name="garden", topic="Blumen 🌷")
    alice.post("/chat/channels", name="secret", private=True)
    alice.post("/chat/channels", name="past")
    channel = "/chat/channels/garden"
    for name in ("bob", "dave"):
        alice.put(f"{channel}/members/{name}")
    root = alice.post(f"{channel}/messages", text="Who plants the **tulips**?")["id"]
    bob.post(f"{channel}/messages", text="I do, @alice", thread=root)
    for user, emoji in ((alice, "tada"), (bob, "tada"), (dave, "eyes")):
        user.put(f"{channel}/messages/{root}/reactions/{emoji}")
    alice.put(f"{channel}/pins/{root}")
    edited = bob.post(f"{channel}/messages", text="tpyo")["id"]
    bob.patch(f"{channel}/messages/{edited}", text="typo")
    alice.put(f"{channel}/read", last_read=edited)
    deleted = bob.post(f"{channel}/messages", text="Oops")["id"]
    bob.request("DELETE", f"{channel}/messages/{deleted}")
    upload = f"{channel}/attachments?filename=Pl%C3%A4ne.bin"
    file = json.loads(
        bob.request("POST", upload, bytes(range(256)) * 40, "application/octet-stream")
    )
    bob.post(f"{channel}/messages", attachments=[file["id"]])
    dave.patch("/chat/memberships/garden", level="muted")
    for name in ("secret", "past", "lab"):
        alice.post(f"/chat/channels/{name}/messages", text=f"A garden in {name}")
    alice.patch("/chat/channels/past", archived=True)
    for people in (["alice"], ["alice", "dave"]):
        direct = bob.post("/chat/conversations", people=people)["id"]
        bob.post(f"/chat/channels/{direct}/messages", text=f"Hello {' and '.join(people)}")
    path = urlsplit(alice.post(f"{channel}/webhooks", name="Sensor")["url"]).path
    cloud.post_to_webhook(path, "The soil is dry")
    return path


def _fill_calendars(alice, bob, app):
    bob.put("/rooms/shed", title="The shed")
    key = alice.post("/calendars", title="Lehre", color="#b3541e")["key"]
    events = f"/calendars/{key}/events"
    # The clocks change during this series.
    lecture = alice.post(
        events,
        title="Botany",
        start="2031-03-17T10:00:00",
        end="2031-03-17T12:00:00",
        rule="FREQ=WEEKLY;COUNT=5",
        alarms=[{"minutes_before": 10}],
    )["name"]
    period = "start=2031-03-01&end=2031-05-01"
    _, moved, left_out, *_ = (x["occurrence"] for x in alice.get(f"{events}?{period}")["events"])
    occurrence = f"{events}/{lecture}?scope=this&occurrence="
    alice.patch(occurrence + moved, start="2031-03-25T14:00:00", place="Greenhouse")
    alice.request("DELETE", occurrence + left_out)
    alice.post(events, title="Dentist", start="2031-03-05", end="2031-03-06", private=True)
    alice.put(f"/calendars/{key}/shares/bob", right="read")
    alice.put("/calendars/default/shares/lab", right="busy")
    alice.put(f"/calendars/{key}/link", right="read")
    guests = [{"address": f"{name}@{DOMAIN}"} for name in ("bob", "room+shed")]
    times = {"start": "2031-04-02T09:00:00", "end": "2031-04-02T10:00:00"}
    alice.post("/calendars/default/events", title="Garden party", attendees=guests, **times)
    alice.post("/calendars/lab~default/events", title="Lab meeting", **times)
    invitations = f"/calendars/default/events?{period}"
    wait_until(lambda: bob.get(invitations)["events"], "bob is not invited", PATIENCE_S)
    (invitation,) = bob.get(invitations)["events"]
    bob.put(f"/calendars/default/events/{invitation['name']}/answer", answer="ACCEPTED")
    wait_until(
        lambda: "NEEDS-ACTION" not in json.dumps(alice.get(invitations)),
        "alice lacks an answer",
        PATIENCE_S,
    )
    for name, text in (("series", _SERIES), ("task", _TASK)):
        path = f"/calendars/alice/default/{name}.ics"
        app.request("PUT", path, text.replace("\n", "\r\n").encode(), content_type="text/calendar")


def _fill_contacts(alice, app):
    book = alice.post("/contacts/books", title="Gärtner")["key"]
    alice.post(
        f"/contacts/books/{book}/contacts",
        first_name="Zoë",
        last_name="Garden",
        emails=[{"value": "zoe@example.com", "label": "work"}],
        phones=[{"value": "+44 20 7946 0000", "label": "greenhouse"}],
        addresses=[{"street": "Große Straße 1", "city": "Köln"}],
        birthday="1990-03-12",
        groups=["Friends"],
        photo=picture("orange"),
    )
    card = _CARD.replace("\n", "\r\n").encode()
    app.request("PUT", "/addressbooks/alice/default/taro.vcf", card, content_type="text/vcard")


def example_mail(number, is_junk):
    """Return one of a series of similar messages."""
    sender, subject, text = (
        (f"winner{number}@prizes.test", "You have won!!!", "Claim your free casino bonus now!!!")
        if is_junk
        else ("zoe@example.com", f"Minutes {number}", "Here are the notes of our meeting.")
    )
    return f"From: {sender}\r\nSubject: {subject}\r\n\r\n{text} {number}\r\n".encode()


def _fill_mail_rules(cloud, dave):
    with cloud.imap("dave", password_of("dave")) as client:
        for folder, count in (("Archive", 20), ("Junk", 8)):
            for number in range(count):
                client.append(folder, r"(\Seen)", None, example_mail(number, folder == "Junk"))
    spam_filter = "/mail/mailboxes/dave/spam-filter"
    dave.put(spam_filter, enabled=True)  # It learns at once.
    wait_until(lambda: dave.get(spam_filter)["junk"] == 8, "nothing is learned", PATIENCE_S)
    dave.put("/mail/forwarding", addresses=["lab"])
    conditions = [
        {"field": "list", "text": "news"},
        {"field": "from", "text": ".test", "test": "is"},
    ]
    rule = {"conditions": conditions, "match": "any", "star": True, "forward_to": ["bob"]}
    dave.put("/mail/filters", filters=[rule])


def _fill_administration(cloud, bob):
    """Return the path with which somebody can sign up."""
    bob.patch("/settings", sign_up="invitation", default_quota_bytes=3 * 10**9)
    bob.post("/user-imports", text="Fay Wray <fay@example.com>", send_mail=False)
    bob.request("DELETE", "/users/erin")
    wait_until(lambda: bob.get("/deletions/erin")["stage"] == "deleted", "erin stays", PATIENCE_S)
    (output,) = cloud.run_all("user invite --note=Gus")
    link = urlsplit(next(word for word in output.split() if "://" in word))
    return f"{link.path}?{link.query}"
