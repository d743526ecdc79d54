"""Stores the kinds of data that came with release 0.5, for `make_release_data.py`.

These are documents, the limits of shares, what is put off until later, and preferences. It adds to the data
of `team_data.py`, and `daily_survey.py` reads it.
"""

import json
from base64 import b64decode
from datetime import UTC, datetime, timedelta
from secrets import token_hex

from tests.compatibility.cloud import Api, App, password_of, post_form
from tests.compatibility.editor import document_path, visit
from tests.compatibility.team_data import picture
from tests.waiting import PATIENCE_S, wait_until


def fill_daily(cloud, secrets):
    """Return the addresses that the survey needs."""
    logins, tokens = secrets["logins"], secrets["tokens"]
    alice, bob = (cloud.user(name, logins[name]["cookies"]) for name in ("alice", "bob"))
    for user in (alice, bob):
        user._read_csrf_token("/account")
    api, app = Api(cloud, tokens["alice"]), App(cloud, "alice", logins["alice"]["app_password"])
    Api(cloud, tokens["dave"]).patch("/account/profile", language="de", region="de-CH")
    _fill_shares(api, app)
    time = (datetime.now(UTC) + timedelta(days=300)).isoformat(timespec="seconds")
    _fill_later(alice, api, time)
    _schedule_mail(cloud, Api(cloud, tokens["bob"]), time)
    _fill_preferences(alice, bob, app)
    return {"document": _fill_documents(alice, bob, api)}


def _post_json(user, path, **fields):
    body = json.dumps(fields).encode()
    answer = user.request("POST", path, [body], {"content-type": "application/json"})
    assert answer.status == 200, answer


def _fill_shares(api, app):
    app.request("MKCOL", "/dav/Photos")
    app.request("PUT", "/dav/Photos/pond.png", b64decode(picture("blue")))
    terms = {"path": "/Photos", "last_day": "2099-01-01", "hide_download": True, "note": "Für euch"}
    api.post("/shares", recipient="dave", **terms)
    api.post("/links", can_add=True, can_edit=True, label="Guests", **terms)
    app.request(
        "POST",
        "/ocs/v2.php/apps/files_sharing/api/v1/shares",
        b"path=/Photos&shareType=0&shareWith=bob&permissions=5",
        content_type="application/x-www-form-urlencoded",
    )


def _schedule_mail(cloud, administrator, time):
    """A restore makes a draft of it, so it is in a mailbox that the survey leaves out."""
    administrator.post("/users", name="hana", password=password_of("hana"))
    hana = Api(cloud, cloud.run_all("token create hana --scope=mail")[0].strip())
    hana.post("/mail/send", to=["dave"], subject="Harvest", text="It is time.", send_at=time)


def _fill_later(alice, api, time):
    _post_json(alice, "/mail/snooze", messages=[["inbox", 10]], later="", later_at=time)
    channel = api.get("/chat/channels/garden")["id"]
    first, second, *_ = api.get("/chat/channels/garden/messages")["messages"]
    for message, reminder in ((first, {}), (second, {"later": "custom", "later_at": time})):
        post_form(alice, "/chat/saved", {"channel": channel, "message": message["id"], **reminder})


def _fill_preferences(alice, bob, app):
    hours = {"work_start": "07:30", "work_end": "15:00", "work_days": "5", "reminder": "10"}
    hours["reminder_minutes"] = hours["reminder"]  # the field's name after 0.8
    post_form(alice, "/calendar/preferences", hours)
    post_form(bob, "/admin/settings/meetings", {"meeting_service": "meet.example.org"})
    post_form(bob, "/admin/settings/language", {"language": "fr"})
    colour = '<colour xmlns="urn:example">grün</colour>'
    body = f'<propertyupdate xmlns="DAV:"><set><prop>{colour}</prop></set></propertyupdate>'
    app.request("PROPPATCH", "/calendars/alice/", body.encode())


def _fill_documents(alice, bob, api):
    """Return the path of a document with two authors and comments."""
    post_form(alice, "/chat/c/garden/document", {"id": token_hex(16), "title": "Beds"})
    (event,) = api.get("/calendars/default/events?start=2031-04-02&end=2031-04-03")["events"]
    post_form(alice, f"/calendar/default/notes/{event['name']}", {})
    api.put("/text", path="/minutes.md", text="# Minutes\n")
    api.post("/shares", path="/minutes.md", recipient="bob", can_edit=True)
    path = document_path(alice, "/file/edit?folder=root&name=minutes.md")
    visit(alice, path, "Grüße 🌷\n")
    text = visit(bob, path, "Agreed.\n")
    wait_until(lambda: alice.download("minutes.md").decode() == text, "not saved", PATIENCE_S)
    place = {"passage": {"quote": "Minutes", "length": 7}}
    for user, thread, comment in ((bob, "a", "a"), (alice, "a", "b"), (alice, "c", "c")):
        fields = {"thread": thread, "comment": comment, "text": f"Remark {comment}, @alice"}
        _post_json(user, f"{path}/comments/write", place=place, **fields)
    _post_json(bob, f"{path}/comments/resolve", thread="c", is_resolved=True)
    return path
