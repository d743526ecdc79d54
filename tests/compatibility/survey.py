"""Reads all data of a cloud through the interfaces that its users have.

The release that has stored the data and the present code must give the same answers.
"""

import json
import re
from html import unescape
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

import msgspec

from penncloud.services.files.tree.entries import ROOT
from penncloud.services.mail.settings.filters import MailFilter
from penncloud.services.mail.settings.legacy import exported_filter
from tests.compatibility.api_survey import survey_api
from tests.compatibility.campus_data import Campus
from tests.compatibility.cloud import App, digest
from tests.compatibility.club_data import Club
from tests.compatibility.daily_survey import survey_daily
from tests.compatibility.office_data import Office
from tests.compatibility.studio_data import Studio
from tests.waiting import PATIENCE_S, wait_until

SEARCHES = (
    *("garden", "Grüße", "résumé", "東京", "встреча", '"garden party"', "from:zoe"),
    *("subject:photos", "has:attachment", "is:unread", "is:starred"),
)
LINK_PASSWORD = "open sesame"
_ROW = re.compile(r'<li class="(?:letter|message-row)( unread)?".*?href="(/mail/[^"?]+)', re.DOTALL)
_OLDER = re.compile(r'href="(/mail[^"]*before=[^"]+)"')
_PROPERTIES = b"""<propfind xmlns="DAV:" xmlns:o="http://owncloud.org/ns" xmlns:n="http://nextcloud.org/ns">
<prop><getetag/><getcontentlength/><getlastmodified/><o:fileid/><o:favorite/><o:size/><o:owner-id/>
<o:permissions/><o:checksums/><colour xmlns="urn:example"/><n:trashbin-filename/>
<n:trashbin-original-location/><n:trashbin-deletion-time/></prop></propfind>"""
# Release 0.3 has no full names, and shows usernames in these fields of a share.
_FULL_NAMES = {"displayname_owner", "displayname_file_owner", "share_with_displayname"}


def survey(cloud, release, secrets):
    """Return the data of the kinds that a release has. `secrets` is what `fill` has returned."""
    lines = ["user list", "mail queue --json"]
    if release >= (0, 3):
        lines += ["group list", "alias list", "user quota alice", "user quota bob", "mail dns"]
    found = dict(zip(lines, cloud.run_all(*lines), strict=True))
    found["mail queue --json"] = json.loads(found["mail queue --json"])
    if release >= (0, 3):
        found["mail dns"] = re.findall(r"v=DKIM1.*", found["mail dns"])
    else:
        # The table has got other columns.
        found["user list"] = {
            line.split()[0]: "disabled" in line for line in found["user list"].splitlines()[1:]
        }
    for name, login in secrets["logins"].items():
        user = cloud.user(name, login["cookies"])
        found[name] = {
            "files": _files(user, ROOT),
            "inbox": list(messages(user, "/mail").values()),
            "sent": list(messages(user, "/mail/sent").values()),
        }
        if release >= (0, 3):
            app = App(cloud, name, login["app_password"])
            found[name] |= {
                "folders": _folders(cloud, name, login["app_password"]),
                "searches": {query: _search(user, query) for query in SEARCHES},
                "name search": _names(user, "/file/search?q=notes"),
                "settings": _settings(user),
                "dav": _dav(app, name),
                "shares": _shares(cloud, app),
            }
    found["chat"] = _chat(user)
    if release >= (0, 4):
        found["api"] = survey_api(cloud, secrets)
    if release >= (0, 5):
        found["api"]["daily"] = survey_daily(cloud, secrets)
    if release >= (0, 6):
        found["api"]["club"] = Club(cloud, secrets).survey()
    if release >= (0, 7):
        found["api"]["office"] = Office(cloud, secrets).survey()
    if release >= (0, 8):
        found["api"]["campus"] = Campus(cloud, secrets).survey()
    if release >= (0, 9):
        found["api"]["studio"] = Studio(cloud, secrets).survey()
    return found


def differences(old, new, path=""):
    """Yield where `new` lacks or changes something. Objects with "id" or of the API may get more keys."""
    if path == " > chat":
        old, new = _in_whole_seconds(old), _in_whole_seconds(new)
    if path.endswith(" > settings") and not path.startswith(" > api"):
        old, new = _with_old_filters(old), _with_old_filters(new)
    if isinstance(old, dict) and isinstance(new, dict):
        if path.endswith(" > shares") and not path.startswith(" > api"):
            old, new = _with_short_ids(old), _with_short_ids(new)
        may_grow = "id" in old or path.startswith(" > api")
        for key in old.keys() if may_grow else old.keys() | new.keys():
            if key not in _FULL_NAMES:
                yield from differences(old.get(key), new.get(key), f"{path} > {key}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, pair in enumerate(zip(old, new, strict=True)):
            yield from differences(*pair, f"{path} > {index}")
    elif old != new:
        yield f"{path}: {old!r} is now {new!r}"


def _with_old_filters(values):
    """Give the filters in the forms of the mail settings the keys that they have up to 0.8."""

    def old_form(rule):
        if "conditions" in rule:
            rule = exported_filter(msgspec.convert(rule, MailFilter))
        return json.dumps(rule, sort_keys=True)

    return sorted(old_form(json.loads(x)) if x.startswith("{") else x for x in values)


def _with_short_ids(shares):
    """Shorten the ids of shares as 0.9 does for the Android app. The long ones still work in requests."""
    largest = 2**31 - 1
    ids = {each: each if int(each) <= largest else str(int(each) % largest + 1) for each in shares}
    return {ids[each]: share | {"id": ids[each]} for each, share in shares.items()}


def _files(user, folder):
    found = {}
    for entry in json.loads(user.get(f"/file/list?folder={quote(folder)}"))["entries"]:
        content = _files(user, entry["id"]) if entry["id"] else digest(user.get(entry["url"]))
        found[entry["name"]] = {key: entry[key] for key in ("kind", "id", "url", "modified")}
        found[entry["name"]]["content"] = content
    return found


def messages(user, path):
    """Return the messages in a list by their addresses, with "unread" in front of unread ones."""
    found = {}
    while path:
        page = user.get(path).decode()
        for unread, link in _ROW.findall(page):
            found[link] = f"{unread} {digest(user.get(link + '/raw'))}".strip()
        older = _OLDER.search(page)
        path = older and unescape(older[1])
    return found


def _chat(user):
    """Return the messages of `general` in the form of a route that releases up to 0.8 have."""
    answer = user.request("GET", "/chat/messages")
    if answer.status == 200:
        return json.loads(answer.body)["messages"]
    found = []
    for message in json.loads(user.get("/chat/c/general/messages"))["messages"]:
        shown = dict(re.findall(r'data-(author|sent|client-id)="(.*?)"', message["html"]))
        found.append(
            {
                "cursor": message["id"],
                "id": shown["client-id"],
                "author": shown["author"],
                "sent": int(shown["sent"]),
                "text": user.chat_text(message["id"]),
            }
        )
    return found


def _in_whole_seconds(messages):
    return [each | {"sent": int(each["sent"])} for each in messages]


def _search(user, query):
    pages = []

    def is_complete():
        pages.append(user.get("/mail/search?" + urlencode({"q": query})).decode())
        return "results may be missing" not in pages[-1]

    wait_until(is_complete, "the search index is incomplete", PATIENCE_S)
    return [link for _, link in _ROW.findall(pages[-1])]


def _names(user, path):
    return sorted(set(re.findall(r'href="(/files/[^"?#]+)"', user.get(path).decode())))


def _settings(user):
    """Return what the forms of the mail settings contain."""
    page = user.get("/mail/settings").decode()
    # Up to 0.5, there were no forms for labels and for the signatures of further addresses.
    page = re.sub(r'(?s)(/settings/labels"|name="address" value="[^"]).*?</form>', "", page)
    values = re.findall(r'name="(?:name|last_day|delete)"[^>]* value="([^"]+)"', page)
    return sorted(map(unescape, values + re.findall(r"<textarea name=[^>]*>\s*([^<]*)<", page)))


def _folders(cloud, name, password):
    """Return all mail as a mail program sees it."""
    with cloud.imap(name, password) as client:
        found = {"subscribed": [line.decode() for line in client.lsub()[1]]}
        for line in client.list()[1]:
            if rb"\Noselect" in line:  # It only contains the mailboxes of groups.
                continue
            folder = line.decode().partition(' "/" ')[2]
            status = client.status(folder, "(MESSAGES UNSEEN UIDNEXT UIDVALIDITY)")[1][0].decode()
            client.select(folder, readonly=True)
            items = "(FLAGS INTERNALDATE RFC822.SIZE BODY.PEEK[])"
            parts = [one for one in client.uid("FETCH", "1:*", items)[1] if isinstance(one, tuple)]
            found[line.decode()] = [
                status,
                *(
                    re.sub(r" ?\\Recent ?", "", head.decode()) + digest(body)
                    for head, body in parts
                ),
            ]
    return found


def _dav(app, name):
    """Return the properties of all files, their earlier versions and the trash."""
    found, paths = (
        {},
        [f"/remote.php/dav/{kind}" for kind in (f"files/{name}/", f"trashbin/{name}/trash")],
    )
    for path in paths:
        _, *children = ElementTree.fromstring(app.request("PROPFIND", path, _PROPERTIES, depth="1"))
        for child in children:
            href = child.findtext("{DAV:}href")
            found[href] = {
                one.tag.partition("}")[2]: "".join(one.itertext())
                for one in child.find("{DAV:}propstat/{DAV:}prop")
            }
            if href.endswith("/"):
                paths.append(href)
            elif "/versions/" in href:
                found[href]["content"] = digest(app.request("GET", href))
            elif href.endswith("notes.txt") and "/files/" in href:
                paths.append(f"/remote.php/dav/versions/{name}/versions/{found[href]['fileid']}")
    return found


def _shares(cloud, app):
    """Return the shares of a user, and what visitors get from the links."""
    path = "/ocs/v2.php/apps/files_sharing/api/v1/shares?format=json"
    found = {}
    for share in json.loads(app.request("GET", path))["ocs"]["data"]:
        # Its port changes.
        share.pop("url", None)
        found[share["id"]] = share
        if share.get("token") and share["item_type"] == "file":
            visitor, link = cloud.user(""), f"/s/{share['token']}"
            share["status"] = visitor.request("GET", f"{link}?download=1").status
            if share["status"] == 403:
                visitor._read_csrf_token(link)
                visitor.post_form(f"{link}/unlock", {"password": LINK_PASSWORD})
            share["content"] = digest(visitor.get(f"{link}?download=1"))
    return found
