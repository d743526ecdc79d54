"""Stores the kinds of data that came with release 0.9, and reads them for `survey.py`.

`ChecksSince09` checks those that only a change shows: the chunks of copies, and a deleted user's files.
"""

import json
from datetime import UTC, datetime, timedelta

from tests.compatibility.api_survey import Reader
from tests.compatibility.cloud import DOMAIN, Api, digest, password_of, post_form, post_multipart
from tests.compatibility.daily_survey import find
from tests.compatibility.office_data import PARTS
from tests.waiting import PATIENCE_S, wait_until

FOOTAGE = bytes(range(256)) * 300
_SCOPES = "account,files,forms,mail,forwarding,calendars,contacts,calls,notifications"
_MAILBOX = "/mail/mailboxes/pia/folders"
_BOARD = "/calendars/studio~default/board"
_BOOK = "/contacts/books/studio~default"
_SHEET = "/cells?path=/Expenses.xlsx&range=A1:K3"
_DICTIONARY = "/file/word/dictionary"
_PROVIDERS = "/admin/mail-providers"
_CLIENT_ID = "1.apps.googleusercontent.com"


class Studio:
    """Adds to the data of `campus_data.py`. Most of it is pia's, and quin is her delegate.

    Both are in the group studio, with a guest. The user rolf is deleted, and can be restored.
    """

    def __init__(self, cloud, secrets):
        self._cloud, self._secrets = cloud, secrets
        self._admin = Api(cloud, secrets["tokens"]["bob"])
        self._own = secrets.get("studio", {"tokens": {}, "cookies": {}})

    def fill(self):
        """Return what `survey` needs among the secrets."""
        bob = self._bob()
        post_form(bob, "/admin/settings/parts", dict.fromkeys((*PARTS, "word", "calls"), "on"))
        post_form(bob, f"{_PROVIDERS}/google", {"client_id": _CLIENT_ID, "client_secret": "secret"})
        self._fill_users()
        self._fill_files()
        self._fill_merge()
        self._fill_delegation()
        self._fill_board()
        self._fill_form()
        self._fill_deleted_user()
        self._own["call"] = "/" + self._api("pia").post("/call-rooms")["url"].split("/", 3)[3]
        return {"studio": self._own}

    def survey(self):
        cloud, own = self._cloud, self._own
        pia, quin = (Reader(cloud, own["tokens"][name]) for name in ("pia", "quin"))
        admin = Reader(cloud, self._secrets["tokens"]["bob"])
        for path in ("/groups/studio", "/deletions/rolf"):
            admin.read(path)
        for path in ("/mail/delegate-actions", own["merge"], f"{own['merge']}/rows"):
            pia.read(path)
        for path in (own["teamwork"], own["templates"], f"{own['form']}/answers"):
            pia.read(path)
        (withheld,) = pia.read("/mail/withheld")["messages"]
        for path in (f"/mail/withheld/{withheld['id']}", "/mail/delegates", _SHEET):
            pia.read(path)
        for path in (_BOARD, "/contacts?book=studio~default", f"{own['form']}/own-answers"):
            quin.read(path)
        browser = self.browser("pia")
        return {
            "pia": pia,
            "quin": quin,
            "admin": admin,
            "copies": [digest(browser.download(name)) for name in ("take.bin", "Cut/take.bin")],
            "dictionary": json.loads(browser.get(_DICTIONARY)),
            "provider": find(self._bob(), _PROVIDERS, _CLIENT_ID)[0],
            "call": browser.request("GET", own["call"]).status,
        }

    def _api(self, name):
        return Api(self._cloud, self._own["tokens"][name])

    def browser(self, name):
        return self._logged_in(name, self._own["cookies"][name])

    def _bob(self):
        return self._logged_in("bob", self._secrets["logins"]["bob"]["cookies"])

    def _logged_in(self, name, cookies):
        user = self._cloud.user(name, cookies)
        user._read_csrf_token("/account")
        return user

    def _fill_users(self):
        for name in ("pia", "quin", "rolf"):
            self._admin.post("/users", name=name, password=password_of(name))
            (token,) = self._cloud.run_all(f"token create {name} --scope={_SCOPES}")
            self._own["tokens"][name] = token.strip()
            self._api(name).patch("/notifications/settings", missed_mail="off")
            user = self._cloud.user(name)
            user.log_in(password_of(name))
            self._own["cookies"][name] = user.cookies
        self._admin.post("/groups", name="studio", members=["pia", "quin", "uma@example.com"])
        self._admin.patch("/groups/studio", calendar=True, address_book=True, managers=["pia"])
        self._api("pia").post(f"{_BOOK}/contacts", full_name="Zoë Ünal")

    def _fill_files(self):
        pia = self.browser("pia")
        pia.upload("take.bin", FOOTAGE)
        post_form(pia, "/file/folder", {"folder": "root", "name": "Cut"})
        post_form(pia, "/file/copy", {"folder": "root", "item": ":take.bin", "target_path": "/Cut"})
        word = json.dumps({"word": "qPCR", "is_listed": True}).encode()
        answer = pia.request("POST", _DICTIONARY, [word], {"content-type": "application/json"})
        assert answer.status < 300, answer

    def _fill_merge(self):
        """Store a template, and send a merge in which one row has no address."""
        browser, pia = self.browser("pia"), self._api("pia")
        message = {"token": "a" * 32, "kind": "new", "subject": "Dear {{Name}}", "text": "Grüße"}
        post_multipart(browser, "/mail/save-as-template?owner=pia", message)
        mailbox, *_ = pia.get("/mail/mailboxes")["mailboxes"]
        (folder,) = (each["id"] for each in mailbox["folders"] if each["name"] == "Templates")
        self._own["templates"] = f"{_MAILBOX}/{folder}/messages"
        (template,) = pia.get(self._own["templates"])["messages"]
        table = {"csv": f"Name,Email\nQuin,quin@{DOMAIN}\nNobody,\n"}
        merge = pia.post("/mail/merges", table=table, folder=folder, uid=template["uid"])
        path = self._own["merge"] = f"/mail/merges/{merge['id']}"
        pia.post(f"{path}/send", accept=[])
        wait_until(lambda: pia.get(path)["state"] == "done", lambda: pia.get(path), PATIENCE_S)

    def _fill_delegation(self):
        """Quin handles a message of pia, and does not get her link for a new password."""
        pia, quin = self._api("pia"), self._api("quin")
        until = datetime.fromtimestamp(self._cloud.now(), UTC) + timedelta(days=300)
        assert pia.put("/mail/delegates/quin", until=until.isoformat())["has_access"]
        link = b"http://localhost/reset?token=" + b"ab" * 24
        self._cloud.deliver("pia", b"Subject: Private\r\n\r\n" + link)
        self._cloud.deliver("pia", b"Subject: An offer\r\n\r\n")
        (offer, *_) = quin.get(f"{_MAILBOX}/inbox/messages")["messages"]
        message = f"{_MAILBOX}/inbox/messages/{offer['uid']}"
        quin.patch(message, read=True)
        quin.put(f"{message}/assignee", user="quin")
        quin.post(f"{message}/notes", text="I will call them 📞")
        self._own["teamwork"] = f"{message}/teamwork"

    def _fill_board(self):
        pia = self._api("pia")
        column = pia.post(f"{_BOARD}/columns", name="Prüfung")["id"]
        for title in ("Record", "Mix", "Master"):
            task = {"calendar": "studio~default", "title": title}
            post_form(self.browser("pia"), "/calendar/tasks", task)
        first, _, last = pia.get(_BOARD)["columns"][0]["cards"]
        pia.post(f"{_BOARD}/cards/{last['name']}/move", column=column)
        pia.post(f"{_BOARD}/cards/{first['name']}/move", column=column, after=last["name"])

    def _fill_form(self):
        """Create a form with a spreadsheet. Quin submits two answers, and pia approves the first."""
        pia, quin = self._api("pia"), self._api("quin")
        questions = [{"id": "cost", "kind": "text", "title": "Kosten"}]
        design = {"title": "Expenses", "questions": questions}
        design |= {"allows_several": True, "needs_approval": True}
        form = self._own["form"] = "/forms/" + pia.post("/forms", design=design)["id"]
        answers = [quin.post(f"{form}/own-answers", values={"cost": [x]}) for x in ("12 €", "007")]
        decision = {"verdict": "approved", "version": answers[0]["version"], "comment": "Paid"}
        pia.put(f"{form}/answers/{answers[0]['id']}/decision", **decision)
        pia.put(f"{form}/sheet", link="")
        wait_until(lambda: pia.get(f"{form}/sheet")["is_up_to_date"], "rows lack", PATIENCE_S)

    def _fill_deleted_user(self):
        self.browser("rolf").upload("kept.txt", b"kept")
        self._admin.request("DELETE", "/users/rolf")
        wait_until(
            lambda: self._admin.get("/deletions/rolf")["stage"] == "deleted",
            "rolf stays",
            PATIENCE_S,
        )
