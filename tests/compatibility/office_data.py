"""Stores the kinds of data that came with release 0.7, and reads them for `survey.py`.

The other parts already store known browsers, the check of a move, and the causes of queued mail.
"""

import json
import re
import subprocess
import sys
from secrets import token_hex
from urllib.parse import parse_qs, urlencode, urlsplit

import jwt

from tests.compatibility.api_survey import Reader
from tests.compatibility.cloud import Api, App, password_of, post_form
from tests.compatibility.daily_survey import find
from tests.processes.cluster import ROOT
from tests.services.ldap.server import READER, READER_PASSWORD
from tests.services.sheets.workbooks import LEDGER

_CALLBACK = "https://wiki.test/callback"
PARTS = ("chat", "calendars", "contacts", "forms", "lists", "spreadsheets", "other_accounts")
_SHEET = "/cells?path=/ledger.xlsx"
_DIRECTORY_HOST = "127.0.0.7"
# Prints the file of its authority when it listens.
_DIRECTORY = """
import sys
from twisted.internet import reactor
from tests.services.ldap.server import Directory
folder, host, port = sys.argv[1:]
directory = Directory()
directory.certify(folder, host)
directory.group("staff", directory.person("lou", cn="Lou Ünal"))
reactor.listenTCP(int(port), directory, interface=host)
print(directory.ca_file, flush=True)
reactor.run()
"""


class Office:
    """The user jana has the trash, the sorted inbox and the sheet. The user lou is from LDAP."""

    def __init__(self, cloud, secrets):
        self._cloud, self._secrets = cloud, secrets
        self._bob = cloud.user("bob", secrets["logins"]["bob"]["cookies"])
        self._admin = Api(cloud, secrets["tokens"]["bob"])

    def fill(self):
        """Return what `survey` needs among the secrets."""
        self._bob._read_csrf_token("/account")
        # The configuration has switched forms off, so each later use of them reads this choice.
        post_form(self._bob, "/admin/settings/parts", dict.fromkeys(PARTS, "on"))
        self._admin.post("/users", name="jana", password=password_of("jana"))
        token, application = self._cloud.run_all(
            "token create jana --scope=files,forms,calendars,contacts,chat,notifications",
            f"app add Wiki --all-users --redirect-uri={_CALLBACK} --json",
        )
        api = Api(self._cloud, token.strip())
        api.patch("/notifications/settings", missed_mail="off")
        jana = self._cloud.user("jana")
        jana.log_in(password_of("jana"))
        self._fill_trash(api)
        self._fill_inbox(jana)
        self._fill_sheet(jana, api)
        self._fill_directory()
        secrets = {"token": token.strip(), "cookies": jana.cookies}
        return {"office": secrets | json.loads(application)}

    def survey(self):
        cloud, office = self._cloud, self._secrets["office"]
        jana = cloud.user("jana", office["cookies"])
        admin = Reader(cloud, self._secrets["tokens"]["bob"])
        for move in admin.read("/moves")["moves"]:
            admin.read(f"/moves/{move['id']}/absent")
        outputs = cloud.run_all("app list --json", "ldap status --json")
        applications, directory = map(json.loads, outputs)
        return {
            "admin": admin,
            "trash": [find(each, "/trash", r"<bdi>(#?old-\w+)") for each in (jana, self._bob)],
            "views": {
                path: sorted(set(find(jana, path, r"Topic \w+")))
                for path in ("/mail", "/mail/newsletters", "/mail/notifications", "/mail/muted")
            },
            "sheet": Api(cloud, office["token"]).get(f"{_SHEET}&range=A1:J7"),
            "applications": applications,
            "login": self._log_in_to_wiki(jana),
            "directory": {key: directory[key] for key in ("servers", "bind_dn", "authority")},
            "link": self._refusal_of_a_password(),
        }

    def _fill_trash(self, api):
        calendar = api.post("/calendars", title="old-calendar")["key"]
        for key in (calendar, "default"):
            events = f"/calendars/{key}/events"
            event = api.post(events, title="old-event", start="2031-03-05", end="2031-03-06")
        book = api.post("/contacts/books", title="old-book")["key"]
        for key in (book, "default"):
            contacts = f"/contacts/books/{key}/contacts"
            contact = api.post(contacts, first_name="old-contact")
        question = {"id": "note", "kind": "text", "title": "Grüße"}
        form = api.post("/forms", design={"title": "old-form", "questions": [question]})
        for path in (
            *(f"/calendars/{calendar}", f"{events}/{event['name']}"),
            *(f"/contacts/books/{book}", f"{contacts}/{contact['name']}"),
            f"/forms/{form['id']}",
        ):
            api.request("DELETE", path)
        api.post("/chat/channels", name="old-channel")
        api.post("/chat/channels/old-channel/messages", text="Kept")
        self._admin.request("DELETE", "/channels/old-channel")

    def _fill_inbox(self, jana):
        post_form(jana, "/mail/sorting", {"apart": "yes"})
        senders = {"news@example.com": "newsletters", "robot@example.com": "notifications"}
        _post_json(jana, "/mail/sorting/senders", senders=senders)
        for name in ("noisy", "friend", "news", "robot"):
            message = f"From: {name}@example.com\r\nSubject: Topic {name}\r\n\r\n"
            self._cloud.deliver("jana", message.encode())
        _post_json(jana, "/mail/mute", messages=[["inbox", 1]], is_muted=True)

    def _fill_sheet(self, jana, api):
        """The growth of the table is only in the log, because its owner has no space left."""
        jana.upload("ledger.xlsx", LEDGER)
        api.put(f"{_SHEET}&range=G3:G5", values=[[None]] * 3)
        saved = jana.download("ledger.xlsx")
        self._admin.patch("/users/jana", quota_bytes=1)
        # With a short text, the file could shrink, and would then be saved in spite of the quota.
        api.post(_SHEET, values=[[f"Pen {token_hex(500)}", 1]])
        assert jana.download("ledger.xlsx") == saved

    def _fill_directory(self):
        """The address stays in the data, so it has a port that no other test gets."""
        cloud = self._cloud
        port = str(cloud.cluster.document.lb[0].port)
        arguments = ["-c", _DIRECTORY, cloud.data.with_name("ldap"), _DIRECTORY_HOST, port]
        server = cloud.enter_context(
            subprocess.Popen([sys.executable, *arguments], cwd=ROOT, stdout=subprocess.PIPE)
        )
        cloud.callback(server.kill)
        authority = server.stdout.readline().decode().strip()
        options = [f"--bind-dn={READER}", f"--ca-file={authority}"]
        cloud.run(
            "ldap", "set", f"ldap://{_DIRECTORY_HOST}:{port}", *options, stdin=READER_PASSWORD
        )
        # Without the server, this job would cause an alert by mail at some time during a test.
        cloud.run("kv", "delete", "jobs/ldap", "job/")

    def _log_in_to_wiki(self, user):
        """Return what the application learns: the ids of the user and of the signing key."""
        office = self._secrets["office"]
        client = {"client_id": office["client_id"], "redirect_uri": _CALLBACK}
        query = urlencode({"response_type": "code", "scope": "openid", **client})
        redirect = user.request("GET", f"/oauth/authorize?{query}")
        (code,) = parse_qs(urlsplit(redirect.headers["Location"]).query)["code"]
        body = urlencode({"grant_type": "authorization_code", "code": code, **client}).encode()
        wiki = App(self._cloud, office["client_id"], office["client_secret"])
        answer = wiki.request(
            "POST", "/oauth/token", body, content_type="application/x-www-form-urlencoded"
        )
        token = json.loads(answer)["id_token"]
        claims = jwt.decode(token, options={"verify_signature": False})
        return [claims["sub"], jwt.get_unverified_header(token)["kid"]]

    def _refusal_of_a_password(self):
        try:
            self._admin.put("/users/lou/password", password=password_of("lou"))
        except AssertionError as error:
            return re.findall("managed_by_directory", str(error))
        raise AssertionError("lou has become a local user")


def _post_json(user, path, **fields):
    headers = {"content-type": "application/json", "origin": user.url}
    answer = user.request("POST", path, [json.dumps(fields).encode()], headers)
    assert answer.status == 200, answer
