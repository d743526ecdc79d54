"""Makes `releases/VERSION.tar.xz`: a data directory and a backup that a release has written.

    python -m tests.compatibility.make_release_data 0.3

Run it once after each release, and first add the new kinds of data here and in `survey.py`. The archive also
has the release's example configuration, and `expected.json` with what the release itself has read. From 0.4
on, it has a second backup, which is encrypted, and its recovery key. The command prints the base port
of the data, which belongs into `tests/processes/ports.py`.
"""

import argparse
import json
import re
import shutil
import tarfile
import tempfile
from email.message import EmailMessage
from pathlib import Path
from secrets import token_hex
from urllib.parse import urlencode

from pyotp import TOTP

from penncloud.services.files.tree.entries import ROOT
from tests.compatibility.campus_data import Campus
from tests.compatibility.cloud import DOMAIN, App, Cloud, password_of, post_form, post_multipart
from tests.compatibility.club_data import Club
from tests.compatibility.daily_data import fill_daily
from tests.compatibility.office_data import Office
from tests.compatibility.studio_data import Studio
from tests.compatibility.survey import LINK_PASSWORD, differences, messages, survey
from tests.compatibility.team_data import fill_teams
from tests.packaging import releases
from tests.services.identity.software_passkey import SoftwarePasskey
from tests.waiting import PATIENCE_S, wait_until

RELEASES = Path(__file__).parent / "releases"
_TOPOLOGY = ("--coordinators=1", "--storage=1", "--http=1", f"--domain={DOMAIN}")
# Small memtables, so that the data is in tables and in the log.
_SETTINGS = ("http.workers=0", "storage.memtable_bytes=262144", "smtp.retry_seconds=[86400]")
_OWN_SETTINGS = {
    (0, 1): ("smtp.max_message_bytes=5000000", "http.trusted_proxies=127.0.0.1,192.0.2.7"),
    (0, 2): ("cluster.max_message_bytes=5000000", "storage.damaged_files_bytes=1000000"),
    (0, 3): (
        *("cluster.max_message_bytes=5000000", "cluster.quota_gb=1.5"),
        # Values at which later releases warn.
        'cluster.other_domains=["example.net","a.test, b.test"]',
        "cluster.acme_email=“admin@example.org”\xa0",
    ),
    (0, 4): ("cluster.max_message_bytes=5000000",),
    (0, 5): ("cluster.max_message_bytes=5000000",),
    (0, 6): (
        "cluster.max_message_bytes=5000000",
        "smtp.trusted_networks=127.0.0.1",
        "http.private_calendar_networks=127.0.0.1",
    ),
}
_OWN_SETTINGS[0, 7] = (*_OWN_SETTINGS[0, 6], "cluster.disabled_parts=forms")
_OWN_SETTINGS[0, 8] = _OWN_SETTINGS[0, 9] = _OWN_SETTINGS[0, 7]


def main(version):
    release = tuple(map(int, version.split(".")))
    with tempfile.TemporaryDirectory() as name:
        directory, code = Path(name), Path(name) / "code"
        releases.RELEASES[version].export(code)
        shutil.copy(code / "etc/penncloud.example.toml", directory / "example.toml")
        with Cloud(directory, code) as cloud:
            cloud.start(*start_options(release))
            if release >= (0, 8):  # Some kinds of data need it, and the backups must have it.
                cloud.wait_for_data_version(cloud.latest_data_version())
            expected = record(cloud, release)
            base_port = cloud.cluster.document.lb[0].port
            cloud.run("down")
        parts = ["expected.json", "example.toml", "data", "backup"]
        if release >= (0, 4):
            parts += ["encrypted", "recovery-key.txt"]
        (directory / "expected.json").write_text(json.dumps(expected, indent=1, ensure_ascii=False))
        RELEASES.mkdir(exist_ok=True)
        with tarfile.open(RELEASES / f"{version}.tar.xz", "w:xz", preset=9) as target:
            for part in parts:
                target.add(directory / part, part, filter=_without_details)
    print(f"base port: {base_port}")


def start_options(release):
    settings = (*_SETTINGS, *_OWN_SETTINGS.get(release, ()))
    return [*_TOPOLOGY, *(f"--set={each}" for each in settings)]


def record(cloud, release):
    """Fill a cloud and back it up. Return the contents of `expected.json`."""
    directory = cloud.data.parent
    if release >= (0, 4):
        _accept_warnings(cloud)
    expected = fill(cloud, release)
    if release >= (0, 4):
        _plan_backups(cloud, directory)
    expected["data"] = survey(cloud, release, expected)
    cloud.run("backup", str(directory / "backup"))
    if release >= (0, 4):
        cloud.run("backup", "encrypted", "--key-file=recovery-key.txt")
    changed = list(differences(expected["data"], survey(cloud, release, expected)))
    assert not changed, "\n".join(["the data is still changing:", *changed])
    expected["time"] = cloud.now()
    return expected


def _accept_warnings(cloud):
    """After two minutes, the warnings about a lack of replicas would be mailed to the administrators."""
    findings = json.loads(cloud.run_all("doctor --json")[0])["findings"]
    warned = {each["subject"] for each in findings if each["level"] == "warn"}
    for subject in sorted(warned & {"coordinators", "copies", "machines"}):
        cloud.run("doctor", f"--accept={subject}")


def _plan_backups(cloud, directory):
    """Store a plan with the recovery key. It is paused, because its target is not in the archive."""
    cloud.run("backup-plan", "set", str(directory / "planned"), "--key-file=recovery-key.txt")

    def is_done():
        status = json.loads(cloud.run("backup-plan", "show", "--json"))
        return status["check"] and not status["running"]

    wait_until(is_done, "the first backup is not made", PATIENCE_S)
    cloud.run("backup-plan", "pause")


def _without_details(member):
    """Leave out logs, certificates, which expire, and the owner of the files."""
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return None if member.name in ("data/logs", "data/tls") else member


def fill(cloud, release):
    """Store all kinds of data that a release has. Return what is needed to log in and to follow links."""
    alice, bob, _ = users = [cloud.user(name) for name in ("alice", "bob", "carol")]
    for user in users:
        user.sign_up(password_of(user.name))
    chat = "/chat/messages" if release < (0, 4) else "/chat/c/general/messages"
    for number, text in enumerate(("first", "Grüße 👋 <b>", "two\nlines")):
        users[number].post_chat(text, token_hex(16), chat)
    cloud.run_all("user disable carol")
    _fill_files(release, alice, bob)
    _fill_mail(cloud, release, alice, bob)
    result = {"logins": {user.name: {"cookies": user.cookies} for user in (alice, bob)}}
    if release >= (0, 3):
        for user in (alice, bob):
            (output,) = cloud.run_all(f"user app-password {user.name} --label=Phone")
            result["logins"][user.name]["app_password"] = output.split()[-1]
        password = result["logins"]["alice"]["app_password"]
        cloud.run_all(
            *("group create board --description=Directors", "group add board alice"),
            *("alias set office alice bob", "user quota alice --set=2.5", "user admin bob"),
        )
        _fill_shares(alice, App(cloud, "alice", password))
        _fill_folders(cloud, alice, password)
        bob.log_in(password_of("bob"))  # The new rights have ended the session.
        result["second_factors"] = _add_second_factors(bob)
    if release >= (0, 4):
        result |= fill_teams(cloud, result["logins"])
    if release >= (0, 5):
        result |= fill_daily(cloud, result)
    if release >= (0, 7):  # It switches on the forms, which the club needs.
        result |= Office(cloud, result).fill()
    if release >= (0, 6):
        result |= Club(cloud, result).fill()
    if release >= (0, 8):
        result |= Campus(cloud, result).fill()
    if release >= (0, 9):
        result |= Studio(cloud, result).fill()

    def is_queue_idle():
        items = json.loads(cloud.run_all("mail queue --json")[0])["queue"]
        return all(item["attempts"] and not item.get("lease") for item in items)

    wait_until(is_queue_idle, "the queue is busy", PATIENCE_S)
    result["links"] = messages(alice, "/mail") | messages(alice, "/mail/sent")
    return result


def _listed(user, folder, name):
    entries = json.loads(user.get(f"/file/list?folder={folder}"))["entries"]
    return next((entry for entry in entries if entry["name"] == name), {})


def _put(user, folder, name, content):
    query = {"folder": folder, "name": name, "size": len(content)}
    if entry := _listed(user, folder, name):
        query["replace"] = entry["version"]
    answer = user.request("PUT", f"/file/content?{urlencode(query)}", [content])
    assert answer.status < 300, answer


def _create_folder(user, parent, name):
    post_form(user, "/file/folder", {"folder": parent, "name": name})
    return _listed(user, parent, name)["id"]


def _fill_files(release, alice, bob):
    # The archive cannot compress an encrypted backup. Release 0.4 stores several chunks as 0.3 does.
    run_bytes = 9000 if release < (0, 4) else 90
    work = _create_folder(alice, ROOT, "Work")
    year = _create_folder(alice, work, "2026 \u2013 Pläne")
    old = _create_folder(alice, ROOT, "Old")
    _create_folder(alice, ROOT, "Empty")
    for folder, name, content in (
        (ROOT, "large.bin", b"".join(bytes([number]) * run_bytes for number in range(256))),
        (ROOT, "empty", b""),
        (ROOT, "Grüße & 100% more;.txt", b"Hello"),
        (ROOT, "Re\u0301sume\u0301 東京.txt", b"decomposed"),
        (ROOT, "deleted.txt", b"deleted"),
        (ROOT, "~$draft.docx", b"lock file"),
        (old, "inside.txt", b"in a deleted folder"),
        (year, "numbers.txt", b"".join(b"%d\n" % (number % 100) for number in range(9000))),
        (work, "File 10.txt", b"ten"),
        (work, "file 9.txt", b"nine"),
        (work, "notes.txt", b"first version"),
        (work, "notes.txt", b"second version" * 400),
        (work, "notes.txt", b"third version"),
    ):
        _put(alice, folder, name, content)
    post_form(alice, "/file/rename", {"folder": ROOT, "name": "empty", "new_name": "nothing"})
    post_form(alice, "/file/move", {"folder": ROOT, "item": ":nothing", "target": year})
    for name in ("deleted.txt", "Old"):
        post_form(alice, "/file/delete", {"folder": ROOT, "item": f":{name}"})
    _put(bob, ROOT, "bob.txt", b"of bob")


def _message(subject, text, attachment=None):
    message = EmailMessage()
    message["From"], message["To"] = "Zoë <zoe@example.com>", f"alice@{DOMAIN}"
    message["Subject"], message["Message-ID"] = subject, f"<{token_hex(4)}@example.com>"
    message.set_content(text)
    if attachment:
        message.add_attachment(attachment, "application", "pdf", filename="résumé.pdf")
    return message.as_bytes(policy=message.policy.clone(linesep="\r\n"))


def _write(user, path, **fields):
    """Post the form for a new message."""
    post_multipart(user, path, {"token": token_hex(16), "kind": "new"} | fields)


def _fill_mail(cloud, release, alice, bob):
    # Just too large for the row of its message.
    cloud.deliver("alice", _message("Photos", "Come to the garden party.", bytes(range(256)) * 200))
    cloud.deliver("alice", _message("Grüße", "Grüße aus 東京. Встреча в парке: a garden."))
    # More than one step of a conversion moves.
    for number in range(23):
        cloud.deliver("alice", _message(f"News {number}", f"Issue {number}"))
    links = list(messages(alice, "/mail"))
    for link in (links[1], links[-1]):
        path = f"{link}/mark" if release < (0, 3) else "/mail/inbox/mark"
        post_form(alice, path, {"as": "read", "uid": link.rpartition("/")[2]})
    _write(alice, "/mail/send", to=f"bob@{DOMAIN}", subject="Lunch?", text="At noon")
    _write(alice, "/mail/send", to="zoe@example.com", subject="Queued", text="This waits.")
    wait_until(lambda: messages(bob, "/mail"), "bob has no mail", PATIENCE_S)


def _fill_shares(alice, app):
    for name, fields in (
        ("Work", {"do": "share", "user": "bob", "role": "edit"}),
        ("Grüße & 100% more;.txt", {"do": "share", "user": "bob"}),
        ("Grüße & 100% more;.txt", {"do": "create-link"}),
        ("large.bin", {"do": "create-link", "password": LINK_PASSWORD, "expires": "2099-01-01"}),
        ("Empty", {"do": "create-link", "access": "upload"}),
    ):
        post_form(alice, "/file/share", {"folder": ROOT, "name": name, **fields})
    files = "/remote.php/dav/files/alice"
    app.request("PUT", f"{files}/dated.txt", b"old", x_oc_mtime="1000000000")
    for name in ("Work", "dated.txt"):
        properties = (
            '<favorite xmlns="http://owncloud.org/ns">1</favorite>',
            '<colour xmlns="urn:example">grün</colour>',
        )
        for one in properties:
            body = f'<propertyupdate xmlns="DAV:"><set><prop>{one}</prop></set></propertyupdate>'
            app.request("PROPPATCH", f"{files}/{name}", body.encode())


def _fill_folders(cloud, alice, password):
    cloud.deliver("office", _message("For the alias", "Hello"))
    with cloud.imap("alice", password) as client:
        for folder in ("Projects", "Projects/Entw&APw-rfe"):
            client.create(folder)
        client.unsubscribe("Projects")
        date = '"01-Feb-2003 04:05:06 +0000"'
        client.append("Projects/Entw&APw-rfe", r"(\Seen $Work)", date, _message("Old", "A garden"))
        client.select("INBOX")
        client.uid("STORE", "1,5", "+FLAGS", r"(\Flagged \Answered $Forwarded)")
        for uid, folder in ((6, "Archive"), (7, "Trash"), (8, "Junk")):
            client.uid("MOVE", str(uid), folder)
        client.uid("COPY", "2", "Projects")
    _write(alice, "/mail/save", to="bob", subject="Draft", text="Not finished")
    for page, fields in {
        "name": {"name": "Alice Ångström"},
        "signature": {"text": "Alice\nExample Org"},
        "filters": {"field": "subject", "text": "invoice", "folder": "archive"},
        "vacation": {"text": "I am away.", "last_day": "2099-01-01"},
    }.items():
        post_form(alice, f"/mail/settings/{page}", fields)


def _add_second_factors(user):
    """Add an authenticator app and a passkey. Return the app's secret and the recovery codes."""

    def post(path, **fields):
        return post_form(user, f"/account/two-factor{path}", fields)

    post("/password", password=password_of(user.name))
    secret = "A" * 32
    page = post("/app", secret=secret, code=TOTP(secret).now())
    credential = SoftwarePasskey(user.url).create(post("/passkeys/options"))
    post("/passkeys", label="Key ring", credential=credential)
    return {"secret": secret, "codes": re.findall("<code>([a-z2-9-]{19})</code>", page)}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", choices=releases.RELEASES)
    arguments = parser.parse_args()
    main(arguments.version)
