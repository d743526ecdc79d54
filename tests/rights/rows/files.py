"""Files, after docs/using/files.md, sharing.md and team-folders.md."""

import json
from functools import partial
from hashlib import md5

from tests.rights.rows.dav import LOCK, patch, report, to
from tests.rights.table import (
    ANYBODY,
    DISABLED,
    EDIT,
    EDITOR,
    EDITORS,
    FORMER,
    HOLD,
    LINK,
    MANAGE,
    MANAGER,
    MANAGERS,
    MEMBERS,
    NOBODY,
    OWNER,
    READ,
    USERS,
    VISIT,
    VISITORS,
    WITH_GUEST,
    Section,
    Thing,
    changes,
    does,
    finds,
    hears,
    is_notified,
    sees,
)
from tests.rights.ways import base64

SHARE, SEE_TRASH, RESTORE = "share", "see the trash", "restore"
_OF_OWNER = {x: {OWNER} for x in (READ, EDIT, MANAGE, SHARE, SEE_TRASH, RESTORE)}
_OF_OWNER[VISIT] = {OWNER, LINK}
_OF_TEAM = {READ: MEMBERS, EDIT: EDITORS, MANAGE: MANAGERS, SHARE: EDITORS}
_OF_TEAM |= {SEE_TRASH: MEMBERS, RESTORE: EDITORS, VISIT: EDITORS | {LINK}}
_WITH_OWNER = {READ: MEMBERS | {OWNER}, EDIT: EDITORS | {OWNER}}

OWN = Thing("own_folder", OWNER, _OF_OWNER)
SHARED = Thing("shared_folder", OWNER, _OF_OWNER | _WITH_OWNER)
TEAM = Thing("team_folder", MANAGER, _OF_TEAM)
LEFT = Thing(
    "folder_of_disabled_user", DISABLED, {READ: {EDITOR}, EDIT: {EDITOR}, VISIT: {LINK}}, ANYBODY
)
SINGLE = Thing("shared_file", OWNER, _OF_OWNER | _WITH_OWNER)
LENT = Thing("folder_that_a_team_shares", MANAGER, _OF_TEAM | _WITH_OWNER)

NC = "/remote.php/dav"
PUBLIC = "/public.php/dav/files"
OCS = "/ocs/(v1|v2).php"
SHARING = f"{OCS}/apps/files_sharing/api/v1"
FILE = "folder=$folder&name=a.txt"
ITEM = "folder=$folder&item=:a.txt"
TUS = {"tus-resumable": "1.0.0"}
TUS_NEW = TUS | {"upload-length": "0", "upload-metadata": "$metadata"}
TUS_DATA = TUS | {"upload-offset": "0", "content-type": "application/offset+octet-stream"}
TUS_DATA["x-http-method-override"] = "PATCH"
BULK_TYPE = {"content-type": "multipart/related; boundary=b"}
BULK = (
    f"--b\r\nX-File-Path: /$path/new\r\nX-File-MD5: {md5(b'x').hexdigest()}\r\n"
    "X-File-Mtime: 1700000000\r\nContent-Length: 1\r\n\r\nx\r\n--b--\r\n"
)
SEARCH = (
    "<searchrequest><basicsearch><select><prop><displayname/></prop></select>"
    "<from><scope><href>/files/$me</href></scope></from><where><like><prop><displayname/></prop>"
    "<literal>%$word%</literal></like></where></basicsearch></searchrequest>"
)
FAVOURITES = report(
    "oc:filter-files",
    "displayname",
    "<oc:filter-rules><oc:favorite>1</oc:favorite></oc:filter-rules>",
)


def build(world):
    for user in sorted(USERS):
        world.send(user, "PUT /dav/mine.txt mine")
        world.send(user, f"MKCOL {NC}/uploads/$me/begun")
        world.send(user, f"PUT {NC}/uploads/$me/begun/1 chunk")
    for thing, top in ((OWN, "Own"), (SHARED, "Project"), (LEFT, "Left"), (LENT, "lab/Lent")):
        world.make(thing, f"MKCOL /dav/{top}")
        add_files(world, thing, top)
    add_files(world, TEAM, "lab")
    world.make(SINGLE, "PUT /dav/Own/single.txt $secret")
    for thing, path in ((SHARED, "Project"), (SINGLE, "Own/single.txt")):
        add_share(world, thing, path, "lab", can_edit=False)
        shares = {user: add_share(world, thing, path, user) for user in sorted(EDITORS)}
        world.end_with(OWNER, f"DELETE /api/v1/shares/{shares[FORMER]}")
    world.define(SINGLE, path="single.txt")
    world.define(SINGLE, OWNER, path="Own/single.txt")
    add_share(world, LEFT, "Left", EDITOR)
    add_share(world, LENT, "lab/Lent", OWNER)
    # What a member shares with another group of theirs must not outlast the membership.
    world.send("admin", 'POST /api/v1/groups {"name": "club", "members": ["former"]}')
    world.send(FORMER, 'POST /api/v1/shares {"path": "/lab/in", "recipient": "club"}')
    world.define(LENT, OWNER, path="Lent/in")
    for thing in (OWN, SHARED, TEAM, LEFT, LENT):
        add_version(world, thing)
        _learn_ids(world, thing)
        _add_links(world, thing)
    for thing in (OWN, TEAM):
        found = world.make(thing, "GET /file/picker?folder=$folder&q=$word")
        world.define(thing, wanted=found.find(r'data-url="/f/([^"]+)" data-size'))
    world.send("newcomer", "POST /file/ask id=$wanted", TEAM)
    # Others try to reach the folder that is not shared through the one that is.
    through, own = world.fill("$root", SHARED, EDITOR), world.fill("$folder", OWN, OWNER)
    world.define(OWN, folder=f"{through}:{own}")
    headers = TUS | {"upload-length": "9", "upload-metadata": f"filename {base64('large')}"}
    world.define(OWN, upload=world.make(OWN, "POST /files/tus", headers).find(r"/tus/(\S+)"))
    world.make(OWN, f"PROPPATCH {NC}/files/$me/$path/$word-$secret {patch('oc:favorite')}")


def add_files(world, thing, top):
    metadata = f"filename {base64('new')},path {base64(f'{top}/in')}"
    world.define(thing, path=f"{top}/in", metadata=metadata, team="lab" * top.startswith("lab"))
    for folder in ("", "/sub", "/gone-$secret"):
        world.make(thing, f"MKCOL /dav/$path{folder}")
    for file in ("a.txt old $secret", "$word-$secret x", "p.png $png", "gone-$secret/a x"):
        world.make(thing, f"PUT /dav/$path/{file}")
    world.servers.clock.advance(130)
    stored = world.make(thing, f"PUT {NC}/files/$me/$path/gone-$secret/p.png $png")
    world.define(thing, deleted_picture=stored.find(r"(?i)oc-fileid: (\d+)"))
    world.make(thing, "DELETE /dav/$path/gone-$secret")
    newest = world.make(thing, "GET /file/trash?team=$team").find(r'name="id" value="([^"]+)"')
    world.define(thing, trashed=newest, nc_trashed=newest.replace("/", "-"))


def add_version(world, thing):
    """Recipients see only the versions from after their share."""
    world.make(thing, "PUT /dav/$path/a.txt $word $secret")


def add_share(world, thing, path, recipient, can_edit=True):
    body = json.dumps({"path": f"/{path}", "recipient": recipient, "can_edit": can_edit})
    return world.make(thing, f"POST /api/v1/shares {body}").json["id"]


def _learn_ids(world, thing):
    """Each user has the ids that their pages show. Those without access try the last of them."""
    ask = "<propfind><prop><oc:fileid/></prop></propfind>"
    for user in sorted(thing.rights[READ]):
        send = partial(world.send, user, thing=thing)
        folder = send("GET /files/$path/").find(r'data-folder="([^"]+)"')
        ids = {"folder": folder, "root": folder.partition(":")[0]}
        for name, file in (("number", "a.txt"), ("picture", "p.png")):
            ids[name] = send(f"PROPFIND {NC}/files/$me/$path/{file} {ask}").find(r"fileid>(\d+)")
        picker = send(f"GET /file/picker?folder={folder}")
        ids["address"] = picker.find(r'data-name="a.txt" data-url="/f/([^"]+)"')
        versions = send(f"PROPFIND {NC}/versions/$me/versions/{ids['number']}")
        ids["version"] = versions.find(r"/versions/\d+/(\d+)")
        world.define(thing, user, **ids)
        world.define(thing, **ids)
    world.define(thing, blob=world.make(thing, "GET /files/$path/").find(r"thumbnail=([\w-]+)"))
    world.make(thing, "PUT /dav/$path/later-$secret x")
    if thing is TEAM:
        trash = world.make(thing, "GET /api/v1/team-folders/lab/trash").json["trash"]
        world.define(thing, api_trashed=trash[0]["id"])


def _add_links(world, thing):
    def link(user, more=""):
        return world.send(user, f'POST /api/v1/links {{"path": "/$path"{more}}}', thing).json["id"]

    world.define(thing, my_link="0" * 32, my_link_in="0" * 32, my_link_direct="0" * 32)
    for role in sorted(thing.rights[VISIT]):
        user = thing.holder if role == LINK else role
        direct = world.send(user, "POST /ocs/v2.php/apps/dav/api/v1/direct fileId=$number", thing)
        world.define(thing, role, my_link_direct=direct.find(r"/direct/([\w-]+)"))
        world.define(
            thing, role, my_link=link(user), my_link_in=link(user, ', "upload_only": true')
        )
    path = world.fill("$path/a.txt", thing, thing.holder)
    share = add_share(world, thing, path, "newcomer")
    shares = world.make(thing, f"GET /ocs/v2.php/apps/files_sharing/api/v1/shares?path=/{path}")
    locked = link(thing.holder, ', "password": "$password"')
    world.define(thing, share=share, nc_share=shares.find(r"<id>(\d+)"), link=locked)


PAGES = [
    sees("GET /files/$path/(|a.txt|a.txt?view=1|a.txt?preview=1|a.txt?open=1)", READ),
    does("GET /files/$path/p.png?(thumbnail|picture)=$blob", READ),
    sees("GET /file/(list|activity|zip)?folder=$folder", READ),
    does(f"GET /file/(entry|details)?{FILE}", READ),
    sees(f"GET /file/(edit|version)?{FILE}&number=$version&plain=1", READ),
    sees("GET /file/search?q=$word", READ),
    sees("GET /offline/items(?files|/files?key)=$address", READ, shows="a.txt"),
    sees(f"POST /file/zip {ITEM}", READ),
    does(f"POST /file/selection {ITEM}&do=copy", READ),
    does('POST /file/edit/preview {"folder": "$folder", "name": "a.md"}', READ),
    sees(f"POST /file/copy {ITEM}&target_path=/", READ, shows='"done":1'),
    changes("POST /file/folder folder=$folder&name=new", EDIT),
    changes(f"POST /file/rename {FILE}&new_name=b.txt", EDIT),
    changes(f"POST /file/(move|copy) {ITEM}&target_path=$path/sub", EDIT),
    changes("POST /file/(move|copy) item=:mine.txt&target=$folder", EDIT),
    changes(f"POST /file/move {ITEM}&target_path=/", EDIT),
    changes(f"POST /file/delete {ITEM}", EDIT),
    changes(f"POST /file/restore-version {FILE}&number=$version", EDIT),
    changes('POST /file/(note|edit) {"folder": "$folder", "name": "new.md"}', EDIT),
    changes("POST /file/sheet folder=$folder&name=new.csv", EDIT),
    changes("POST /file/word folder=$folder&name=new", EDIT),
    # The file is no ods file, which only those with the right learn.
    does(f"POST /file/sheet/convert {FILE}", EDIT, status=409),
    changes("PUT /file/content?folder=$folder&name=new text", EDIT),
    changes("POST /file/upload multipart folder=$folder&file=text", EDIT),
    changes("POST /files/tus", EDIT, TUS_NEW),
    sees("GET (/file/picker|/mail/files)?folder=$folder(|&q=$word)", READ),
    does("GET (/f/$address|/files/elsewhere?id=$address)", READ),
    sees('POST /chat/previews {"links": ["/f/$address"]}', READ, shows="a.txt"),
    does(f"POST /file/(star|unstar) {ITEM}", READ),
    does('POST /chat/c/general/attachments/copy {"path": "$folder/a.txt"}', READ),
    does(f"POST /mail/save multipart token={'a' * 32}&cloud=$folder/a.txt", READ),
]
API = [
    sees("GET /api/v1/activity?path=/$path", READ),
    sees("GET /api/v1/text?path=/$path/a.txt", READ),
    changes('PUT /api/v1/text {"path": "/$path/new.txt", "text": "new"}', EDIT),
    finds("file"),
]
TRASH = [
    does("GET /index.php/apps/files_trashbin/preview?fileId=$deleted_picture", SEE_TRASH),
    sees("GET /file/trash?team=$team", SEE_TRASH),
    changes("POST /file/trash/restore id=$trashed", RESTORE),
    changes("POST /file/trash/(delete|empty)?team=$team id=$trashed", MANAGE),
    changes(f"POST /file/delete-version {FILE}&number=($version|all)", MANAGE),
    sees(f"PROPFIND {NC}/trashbin/$me/trash(|/$nc_trashed)", SEE_TRASH),
    changes(f"MOVE {NC}/trashbin/$me/trash/$nc_trashed", RESTORE, to("/restore/x")),
    changes(f"DELETE {NC}/trashbin/$me/trash/$nc_trashed", MANAGE),
    changes(f"DELETE {NC}/versions/$me/versions/$number/$version", MANAGE),
]
SHARES = [
    sees(f"GET /file/share?{FILE}", SHARE, shows="newcomer"),
    sees("GET (/file/shared|/api/v1/links)", SHARE, shows="$link"),
    changes(f"POST /file/share {FILE}&do=(share|unshare|create-link)&user=newcomer", SHARE),
    changes(f"POST /file/share {FILE}&do=delete-link&token=$link", SHARE),
    changes(f"POST /file/share {FILE}&do=share&user=newcomer&role=edit&base=x:y", SHARE),
    changes(f"POST /file/share {FILE}&do=change-link&token=$link&password=x&base=x:y", SHARE),
    changes("POST /file/shared (link=$link|share=$share)", SHARE),
    sees("GET /api/v1/shares", SHARE, shows="$share"),
    sees("GET /api/v1/access?path=/$path/a.txt", SHARE, shows="newcomer"),
    sees(f"GET {SHARING}/shares/inherited?path=/$path/a.txt", SHARE, shows="$link"),
    changes('POST /api/v1/shares {"path": "/$path", "recipient": "newcomer"}', SHARE),
    changes('POST /api/v1/links {"path": "/$path"}', SHARE),
    changes('PATCH /api/v1/links/$link {"(upload_only|can_edit)": true}', SHARE),
    changes("DELETE /api/v1/(links/$link|shares/$share)", SHARE),
    sees(f"GET {SHARING}/shares?path=/$path", SHARE, shows="$link"),
    sees(f"GET {SHARING}/shares/$nc_share", SHARE, shows="newcomer"),
    changes(f"POST {SHARING}/shares path=/$path&shareType=(0&shareWith=newcomer|3)", SHARE),
    changes(f"(PUT|DELETE) {SHARING}/shares/$nc_share permissions=1", SHARE),
]
LINKS = [
    sees("GET /remote.php/direct/$my_link_direct", VISIT),
    sees("GET /s/$my_link(|?download=1|/a.txt?download=1)", VISIT),
    does("GET /s/$my_link/a.txt?edit=1", VISIT),
    sees("GET /s/($my_link_in|$link)/a.txt?edit=1", NOBODY, shows="data-document"),
    sees(f"GET {PUBLIC}/$my_link/a.txt", VISIT),
    sees(f"PROPFIND {PUBLIC}/$my_link", VISIT),
    does(f"OPTIONS {PUBLIC}/$my_link", VISIT),
    changes(f"PUT {PUBLIC}/$my_link_in/new text", VISIT),
    changes(f"(PUT|MKCOL) {PUBLIC}/($my_link|$link)/new", NOBODY),
    sees(f"(GET|PROPFIND) {PUBLIC}/($my_link_in|$link)/a.txt", NOBODY),
    # No account opens this address. Its username is the token of a link.
    does("PROPFIND /public.php/webdav/a.txt", {LINK}),
    does("(GET|OPTIONS|PUT|MKCOL) /public.php/webdav/a.txt", NOBODY),
    changes("POST /s/$my_link_in/upload multipart file=text", VISIT),
    changes("POST /s/$my_link/upload multipart file=text", NOBODY),
    sees("GET /s/($my_link_in|$link)(|?download=1|/a.txt?download=1)", NOBODY),
]


def _webdav(root):
    return [
        sees(f"GET {root}/$path/a.txt", READ),
        does(f"HEAD {root}/$path/a.txt", READ),
        sees(f"PROPFIND {root}/$path", READ),
        does(f"COPY {root}/$path/a.txt", READ, to(f"{root}/new")),
        changes(f"PUT {root}/$path/(a.txt|new) text", EDIT),
        changes(f"MKCOL {root}/$path/new", EDIT),
        changes(f"DELETE {root}/$path/a.txt", EDIT),
        changes(f"(COPY|MOVE) {root}/mine.txt", EDIT, to(f"{root}/$path/a.txt")),
        changes(f"MOVE {root}/$path/a.txt", EDIT, to(f"{root}/new")),
        changes(f"PROPPATCH {root}/$path/a.txt {patch('c:note')}", EDIT),
        changes(f"LOCK {root}/$path/a.txt {LOCK}", EDIT),
    ]


NEXTCLOUD = [
    changes(f"MOVE {NC}/uploads/$me/begun/.file", EDIT, to(f"{NC}/files/$me/$path/new")),
    changes(f"POST {NC}/bulk {BULK}", EDIT, BULK_TYPE),
    does(f"PROPFIND {NC}/versions/$me/versions/$number", READ),
    sees(f"GET {NC}/versions/$me/versions/$number/$version", READ),
    changes(f"(MOVE|COPY) {NC}/versions/$me/versions/$number/$version", EDIT, to("/restore/x")),
    sees(f"SEARCH {NC} {SEARCH}", READ),
    sees(f"GET {OCS}/search/providers/files/search?term=$word", READ),
    does("GET /index.php/core/(preview?fileId=$picture|preview.png?file=/$path/p.png)", READ),
    does("GET /index.php/apps/files/api/v1/thumbnail/32/32/$path/p.png", READ),
    does("GET /index.php/f/$number", READ),
    does(f"PATCH {NC}/files/$me/$path/a.txt", READ, {"x-recalculate-hash": "md5"}),
    does(f"POST {OCS}/apps/dav/api/v1/direct fileId=$number", READ),
]
HOME = [
    does("GET /files/", WITH_GUEST),
    does("GET /file/storage", USERS),
    does("GET /file/transfers", WITH_GUEST),
    does("POST /file/transfers", WITH_GUEST),
    does("GET /api/v1/transfers", USERS),
    sees("GET /file/(recent|starred)", HOLD),
    changes("POST /file/storage/delete-versions", HOLD),
    does(f"OPTIONS (/files/tus|/dav|/remote.php/webdav|{NC}/files/$me)", USERS),
    does("HEAD /files/tus/$upload", HOLD, TUS),
    changes("(PATCH|POST|DELETE) /files/tus/$upload text", HOLD, TUS_DATA),
    sees(f"PROPFIND {NC}/(files/owner/$path|trashbin/owner/trash)", HOLD),
    sees(f"REPORT {NC}/files/owner {FAVOURITES}", HOLD),
    does(f"PROPFIND {NC}/uploads/owner/begun", HOLD),
    changes(f"MKCOL {NC}/uploads/owner/new", HOLD),
    changes(f"PUT {NC}/uploads/owner/begun/2 text", HOLD),
    changes(f"DELETE {NC}/(uploads/owner/begun|uploads/owner/begun/1|trashbin/owner/trash)", HOLD),
    does(f"GET {SHARING}/(shares/pending|shares/inherited|deletedshares|remote_shares)", USERS),
    does(f"GET {SHARING}/(sharees|sharees_recommended)?search=new", USERS),
    does(f"GET {OCS}/search/providers", USERS),
    does("POST /s/$link/unlock password=$password", VISITORS, status=303),
    does("POST /s/$link/unlock password=wrong", NOBODY, status=303),
    does("POST /file/endings folder=root&item=:mine.txt&target_path=/", WITH_GUEST),
    does("PUSH (password|token)", USERS),
    does("POST /index.php/apps/notify_push/pre_auth", USERS),
    hears("files", HOLD, "PUT /dav/$path/$fresh x"),
]
PUSH = [sees("PUSH (password|token)", READ, shows="notify_file", then="PUT /dav/$path/$fresh x")]
COOPERATION = [
    hears("share:$root", MEMBERS, "PUT /dav/$path/$fresh x"),
    changes(
        f"UNLOCK (/dav|/remote.php/webdav|{NC}/files/$me)/$path/a.txt",
        HOLD,
        {"lock-token": "$taken"},
        given=f"LOCK /dav/$path/a.txt {LOCK}",
        take=r"(?i)lock-token: (\S+)",
    ),
]
TEAM_ONLY = [
    is_notified("access_request", SHARE),
    sees("GET /api/v1/team-folders", READ, shows="lab"),
    sees("GET /api/v1/team-folders/lab/trash", SEE_TRASH),
    changes("POST /api/v1/team-folders/lab/trash/$api_trashed/restore", RESTORE),
    changes("DELETE /api/v1/team-folders/lab/trash/$api_trashed", MANAGE),
    changes("DELETE /dav/lab", NOBODY),
]
ONE_FILE = [
    sees("GET (/files|/dav|/api/v1/text?path=)/$path", READ),
    changes("PUT /dav/$path text", EDIT),
    changes("(COPY|MOVE) /dav/mine.txt", EDIT, to("/dav/$path")),
    changes('POST /api/v1/links {"path": "/$path"}', SHARE),
    sees("GET /file/shared-with-me", MEMBERS, shows="single.txt"),
    is_notified("share", MEMBERS, "single.txt"),
]
REQUESTS = [
    does(f"GET /file/ask?id=owner/{'0' * 32}", USERS),
    does("POST /file/ask id=$wanted", USERS),
    sees("GET /file/request?id=$wanted&user=newcomer", SHARE),
    changes("POST /file/request id=$wanted&user=newcomer&role=view", SHARE),
]

_FOLDERS = (OWN, SHARED, TEAM, LEFT)
SECTIONS = [
    Section("pages", _FOLDERS, "files", PAGES),
    Section("api", (*_FOLDERS, LENT), "files", API),
    Section("trash", (SHARED, TEAM, LENT), "files", TRASH),
    Section("shares", (SHARED, TEAM, LENT), "files", SHARES),
    Section("requests", (OWN, TEAM), "files", REQUESTS),
    Section("links", (OWN, TEAM, LEFT), "files", LINKS),
    Section("webdav", _FOLDERS, "files", _webdav("/dav")),
    Section("old_webdav", [SHARED], "files", _webdav("/remote.php/webdav")),
    Section("nextcloud", _FOLDERS, "files", _webdav(f"{NC}/files/$me") + NEXTCLOUD),
    Section("push", (OWN, SHARED, TEAM, LENT), "files", PUSH),
    Section("home", [OWN], "files", HOME),
    Section("cooperation", (SHARED, TEAM), "files", COOPERATION),
    Section("team_routes", [TEAM], "files", TEAM_ONLY),
    Section("all_ways", [SINGLE], "files", ONE_FILE),
]
