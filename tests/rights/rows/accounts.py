"""A user's account and groups, after docs/using/account.md and docs/running/accounts.md."""

import json

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from penncloud.services.base.damaged_items import DamagedItem
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.notifications import Notification
from penncloud.services.damage.notifications import tell_removed
from penncloud.services.formats import base64url
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.moving.plans.results import announce, find_person
from tests.rights.rows.dav import patch
from tests.rights.table import (
    ADMINS,
    HOLD,
    MANAGE,
    MANAGER,
    MANAGERS,
    MEMBERS,
    NOBODY,
    OWNER,
    READ,
    USERS,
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

ACCOUNT = Thing("account", OWNER, {READ: {OWNER}})
PROFILE = Thing("profile", OWNER, {READ: USERS})
GROUP = Thing("group", MANAGER, {READ: MEMBERS, MANAGE: MANAGERS})

OCS = "/ocs/(v1|v2).php"
FACTORS = "/account/two-factor"
ADD_APP = f"POST {FACTORS}/app secret=$app_secret&code=$code"
PEOPLE = (
    "<principal-property-search><property-search><prop><displayname/></prop><match>$word</match>"
    "</property-search><prop><displayname/></prop></principal-property-search>"
)


def _device(name):
    key = ec.derive_private_key(7, ec.SECP256R1()).public_key()
    point = key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    keys = {"p256dh": base64url.encode(point), "auth": base64url.encode(bytes(16))}
    return json.dumps({"endpoint": f"https://push.test/{name}", "keys": keys})


def build(world):
    profile = '{"full_name": "$word $secret", "photo": "$photo"}'
    world.send("colleague", f"PATCH /api/v1/account/profile {profile}", PROFILE)
    world.make(ACCOUNT, "POST /account/app-passwords label=$secret")
    token = '{"label": "$secret", "scopes": ["files"], "expires_in_days": 1}'
    world.define(None, token=world.make(ACCOUNT, f"POST /api/v1/tokens {token}").json["id"])
    world.make(ACCOUNT, f"POST /account/push {_device('phone')}")
    [device] = world.make(ACCOUNT, "GET /api/v1/push/devices").json["devices"]
    world.define(ACCOUNT, device=device["id"])
    _announce_a_check(world)
    transfer = Notification("leaving/1", "transfer", ACCOUNT.secret, "", "/files/#top")
    world.servers.wait(world.servers.cloud.notifications.add(world.key(OWNER), transfer))
    damaged = DamagedItem(
        name=ACCOUNT.secret, cells=[(b"row", b"column")], owner=world.key(OWNER), url="/files/#top"
    )
    world.servers.wait(tell_removed(world.servers.cloud, damaged))
    cause = MailCause((world.key(OWNER),))
    world.servers.wait(
        world.servers.cloud.mail.notices.send("nobody@penncloud", "Hi", "", cause=cause)
    )


def _announce_a_check(world):
    """This cloud reaches no old system, so no request causes the notification."""
    move_id = world.make(ACCOUNT, _MOVE["given"]).find(_MOVE["take"])
    world.make(ACCOUNT, f"POST /account/moves/{move_id} action=cancel")
    cloud, wait = world.servers.cloud, world.servers.wait
    migration, person = wait(find_person(cloud, move_id, world.key(OWNER)))
    wait(announce(cloud, migration, person, CheckResult()))


def _first_id(form):
    return {"given": "GET /account", "take": rf'(?s)/account/{form}".*?name="id" value="([^"]+)'}


PAGES = [
    does("GET /(|session)", WITH_GUEST),
    does("GET /share", USERS),
    does("POST /meetings/room", USERS),
    does("GET /account/(phone|old-mail)", USERS),
    changes('POST /file/word/dictionary {"word": "qPCR", "is_listed": true}', HOLD),
    does("GET /file/word/dictionary", WITH_GUEST),
    changes("POST /account/checklists/hide checklist=user", HOLD),
    changes(
        "POST /account/old-mail multipart file=Subject:+Old%0AFrom:+a@b.test%0A%0A$fresh", HOLD
    ),
    sees("GET /account(|/tokens|/export)", HOLD),
    does("GET /account/(profile|mail-apps|file-apps|calendar-apps|apple.mobileconfig)", USERS),
    changes("POST /logout", HOLD),
    # Anybody changes their own, which also ends or pauses what they have made in groups and channels.
    does("POST /account/password old=$password&new=$password-2&again=$password-2", USERS),
    changes("POST /account/password old=wrong&new=$password-2&again=$password-2", NOBODY),
    changes("POST /account/recovery address=a@example.org&password=$password", HOLD),
    changes("POST /account/tokens label=a&days=30&scope=files&password=$password", HOLD),
    does("POST /account/tokens label=a&days=30&scope=admin&password=$password", ADMINS),
    does("POST /account/(recovery address=a@b.test|tokens label=a&days=30&scope=files)", NOBODY),
    changes("POST /account/tokens/revoke id=$token", HOLD),
    does("GET /account/paused", USERS),
    does("POST /account/paused resume=a", USERS),
    changes("POST /account/sessions/end id=$taken", HOLD, **_first_id("sessions/end")),
    changes("POST /account/app-passwords label=New", HOLD),
    changes(
        "POST /account/app-passwords/delete id=$taken", HOLD, **_first_id("app-passwords/delete")
    ),
    changes("POST /account/profile full_name=New", HOLD),
    does(f"GET {FACTORS}(|/app)", USERS),
    does(f"POST {FACTORS}/(password password=$password|passkeys/options)", USERS),
    changes(ADD_APP, HOLD),
    changes(f"POST {FACTORS}/(app/delete|recovery-codes|off)", HOLD, given=ADD_APP),
    does(f"POST {FACTORS}/passkeys/delete id=a", USERS),
    does("GET /account/oidc", USERS),
    # The world has no passkeys, and its provider does not answer.
    does(f"POST {FACTORS}/passkeys credential=a", USERS, status=400),
    does("(POST /account/oidc password=$password|GET /account/oidc/confirm)", USERS, status=502),
]
PROGRAMS = [
    does("GET /api/v1/account(|/profile)", USERS),
    does("GET /api/v1/account/oidc-link", USERS, status=404),
    changes('PATCH /api/v1/account/profile {"full_name": "New"}', HOLD),
    does("(GET|POST) /index.php/login/flow", USERS),
    does(
        "(GET /connect?|POST /connect )app=$taken",
        USERS,
        given="POST /index.php/login/v2",
        take=r'app=([^"]+)',
    ),
    does(f"GET {OCS}/(cloud/user|core/navigation/apps)", USERS),
    does(f"GET {OCS}/cloud/users/owner", HOLD),
    does(f"GET {OCS}/core/getapppassword", NOBODY),  # An app password obtains no other.
    changes(f"DELETE {OCS}/core/apppassword", HOLD),
]
TOKENS = [
    sees("GET /api/v1/tokens", HOLD),
    changes('POST /api/v1/tokens {"label": "a", "scopes": ["tokens"], "expires_in_days": 1}', HOLD),
    does('POST /api/v1/tokens {"label": "a", "scopes": ["files"], "expires_in_days": 1}', NOBODY),
    changes("DELETE /api/v1/tokens/$token", HOLD),
]
NOTIFICATIONS = [
    is_notified("identity", HOLD),
    is_notified("undelivered", HOLD, shows="nobody@"),
    is_notified("transfer", HOLD),
    is_notified("damage", HOLD),
    does("GET /notifications(|/list|/state|/settings)", WITH_GUEST),
    does("GET /api/v1/notifications(|/settings)", USERS),
    changes(
        "POST /notifications/settings quiet_from=22:00&quiet_until=07:00&missed_mail=off", HOLD
    ),
    changes('PATCH /api/v1/notifications/settings {"levels": {"mail": "off"}}', HOLD),
    changes("POST /api/v1/notifications/read {}", HOLD),
    changes(
        "POST /notifications/read keys=$taken",
        HOLD,
        given="GET /api/v1/notifications",
        take='"key":"([^"]+)',
    ),
    hears("notifications", HOLD, "SMTP owner@penncloud owner@penncloud Subject: $fresh\r\n\r\n"),
]
PUSH = [
    does("GET /account/push/state", USERS),
    sees("GET (/account/push|/api/v1/push/devices)", HOLD, shows="$device"),
    does(f"POST /account/push {_device('tablet')}", USERS),
    changes("(POST /account/push/remove id=|DELETE /api/v1/push/devices/)$device", HOLD),
    does("POST (/account/push/test id=$device|/api/v1/push/devices/$device/test)", HOLD),
]
DIRECTORY = [
    sees("GET (/people/users|/people/owners|/api/v1/people)?q=$word", USERS),
    sees("POST /people/(users|owners)/chips text=colleague", USERS),
    sees("GET /api/v1/people/colleague", USERS),
    sees("GET /people/colleague/card", USERS),
    does("GET (|/api/v1)/people/colleague/photo", USERS),
    does("GET /index.php/avatar/colleague/64(|/dark)", USERS),
    does("GET /remote.php/dav/avatars/colleague/64.png", USERS),
    does("GET /people/online", USERS),
    does("LIVE presence", USERS),
    does("LIVE active:now", WITH_GUEST),
    finds("person"),
    does("PROPFIND /(|remote.php/dav|principals|principals/$me)", USERS),
    sees(f"REPORT /(|principals|principals/$me) {PEOPLE}", USERS),
    does("REPORT /principals <principal-search-property-set/>", USERS),
    changes(f"PROPPATCH /(|principals|principals/owner) {patch('displayname')}", NOBODY),
]
GROUPS = [
    sees("GET /account/groups", READ, shows="/account/groups/lab"),
    sees("GET (/account/groups/lab|/api/v1/account/groups)", READ, shows="colleague"),
    sees("GET /account/groups/lab/remove?member=colleague", MANAGE, shows="leaves the group"),
    changes("POST /account/groups/lab/(add members=stranger|remove member=colleague)", MANAGE),
    changes("PUT /api/v1/account/groups/lab/members/stranger", MANAGE),
    changes("DELETE /api/v1/account/groups/lab/members/colleague", MANAGE),
    changes("DELETE /api/v1/account/groups/lab/members/disabled", NOBODY),  # another manager
]
_OLD_LOGIN = "place=$secret.test&login=a&old_password=b"
_MOVE = {"given": f"POST /account/moves/new {_OLD_LOGIN}", "take": r"/account/moves/(\w+)"}
MOVES = [
    does("GET /account/moves/new", USERS),
    changes("POST /account/moves/new place=old.test&login=a&old_password=b", USERS),
    sees("GET /account/moves(|/$taken|/$taken/change|/$taken/result)", HOLD, **_MOVE),
    does("GET /account/moves/$taken/(left-out|left-out.csv)", HOLD, **_MOVE),
    changes(f"POST /account/moves/$taken(/change {_OLD_LOGIN}| action=cancel)", HOLD, **_MOVE),
    changes("POST /account/moves/$taken action=check", HOLD, **_MOVE),
    does("GET /admin/moves/$taken(|/result?user=owner)", NOBODY, **_MOVE),
    is_notified("move_result", HOLD),
]

SECTIONS = [
    Section("moves", [ACCOUNT], "account", MOVES),
    Section("pages", [ACCOUNT], "account", PAGES),
    Section("programs", [ACCOUNT], "account", PROGRAMS),
    Section("tokens", [ACCOUNT], "tokens", TOKENS),
    Section("notifications", [ACCOUNT], "notifications", NOTIFICATIONS),
    Section("push", [ACCOUNT], "push", PUSH),
    Section("all_ways", [PROFILE], "account", DIRECTORY),
    Section("members", [GROUP], "groups", GROUPS),
]
