"""Defines which manual pages each role may see, and where each page's "Help" link leads.

A target is the path of a page in docs/ without `.md`, and can have an anchor: `using/forms#create-a-form`.
"""

from __future__ import annotations

from typing import Final, Literal

from attrs import frozen

from penncloud.platform.cache import memoized
from penncloud.services.identity.logins.sessions import Session

Role = Literal["visitor", "guest", "member", "admin"]

# Each role also gets the pages of those before it. Members get all of using/ and reference/.
FOR_VISITORS: Final = (
    "faq",
    "using/visitors",
    "using/account",
    "using/applications",
    "using/guests",
    "using/viewer",
    "using/pdf",
    "using/calls",
    "using/documents",
    "using/document-formatting",
    "using/spreadsheets",
    "using/spreadsheet-parts",
    "using/word",
    "using/word-formatting",
    "using/pasting",
    "using/booking",
    "using/forms",
    "using/polls",
    "using/mailing-lists",
    "running/tour",
)
FOR_GUESTS: Final = (
    *FOR_VISITORS,
    "using/files",
    "using/calendar",
    "using/chat",
    "using/chat-writing",
    "using/search",
    "using/notifications",
    "using/languages",
)
FOR_MEMBERS: Final = (*FOR_GUESTS, "running/security")
SECTIONS_FOR_ADMINS: Final = ("faq#running-the-cloud",)

# These are hidden while their feature is off. The pages in running/ are not, because the data stays.
BY_PART: Final = {
    "calendars": (
        "using/calendar",
        "using/calendar-sharing",
        "using/booking",
        "using/invitations",
        "using/tasks",
        "using/search#search-events-and-tasks",
        "using/visitors#view-or-subscribe-to-a-calendar",
        "reference/calendars",
    ),
    "other_accounts": ("using/other-accounts",),
    "calls": ("using/calls",),
    "chat": (
        "using/chat",
        "using/chat-writing",
        "using/bots",
        "using/polls#create-a-poll-in-chat",
        "using/search#search-chat-messages",
        "reference/chat",
    ),
    "contacts": ("using/contacts",),
    "forms": (
        "using/forms",
        "using/polls",
        "using/chat#create-a-poll",
        "using/visitors#fill-out-a-form",
        "reference/forms",
    ),
    "lists": ("using/mailing-lists", "reference/mailing-lists"),
    "spreadsheets": (
        "using/spreadsheets",
        "using/spreadsheet-parts",
        "reference/cells",
        "reference/spreadsheet-files",
    ),
    "word": ("using/word", "using/word-formatting"),
}

# The keys are prefixes of template names. The longest match wins, unless the reader may not see its target.
BY_TEMPLATE: Final = {
    "account/": "using/account",
    "calls/": "using/calls",
    "files/pdf": "using/pdf",
    "account/calendar_apps": "using/apps#sync-calendars-and-contacts",
    "account/file_apps": "using/webdav",
    "account/forgot": "using/account#reset-a-forgotten-password",
    "account/login": "faq",
    "account/phone": "using/phone",
    "account/two_factor": "using/account#turn-on-two-factor-authentication",
    "admin/": "running/configure#use-the-admin-console",
    "admin/add_machine": "running/machines#add-a-machine",
    "admin/addresses": "running/mail#add-aliases-and-a-catch-all-address",
    "admin/appearance": "running/customize#change-the-name-logo-and-color",
    "admin/application": "running/applications",
    "admin/audit": "running/monitor#read-the-audit-log",
    "admin/backups": "running/backup",
    "admin/delete_owner": "running/deleting-accounts#delete-an-account",
    "admin/deletions": "running/deleting-accounts#restore-a-deleted-account",
    "admin/dns": "running/dns",
    "admin/group": "running/groups#create-a-group",
    "admin/guest": "running/guests",
    "admin/import": "running/accounts#invite-users",
    "admin/upgrade": "running/upgrade",
    "admin/jobs": "running/monitor#retry-failed-background-jobs",
    "admin/links": "using/team-folders#manage-team-folders-and-links-as-an-administrator",
    "admin/mail_queue": "running/mail#manage-the-mail-queue",
    "admin/mail_log": "running/mail-log",
    "admin/mail_providers": "running/mail-providers",
    "admin/mail_reports": "running/mail-reports",
    "admin/overview": "running/monitor",
    "admin/recovery_key": "running/backup#keep-the-recovery-key-safe",
    "admin/rooms": "using/invitations#book-a-room",
    "admin/servers": "running/monitor#watch-the-cluster",
    "admin/tablets": "running/repair#a-tablet-is-degraded-damaged-or-unavailable",
    "admin/user": "running/accounts",
    "app/": "using/phone#share-from-other-apps",
    "applications/": "using/applications",
    "calendars/": "using/calendar",
    "calendars/booking": "using/booking",
    "calendars/public": "using/visitors#view-or-subscribe-to-a-calendar",
    "calendars/rooms": "using/invitations#book-a-room",
    "calendars/sharing": "using/calendar-sharing",
    "calendars/subscriptions": "using/calendar-sharing#subscribe-to-an-external-calendar",
    "calendars/task": "using/tasks",
    "chat/": "using/chat",
    "chat/webhooks": "using/bots",
    "contacts/": "using/contacts",
    "files/": "using/files",
    "files/document": "using/documents",
    "files/preview": "using/viewer",
    "files/share": "using/sharing",
    "files/sheet": "using/spreadsheets",
    "files/word": "using/word",
    "forms/": "using/forms",
    "forms/answer": "using/forms#edit-or-withdraw-your-response",
    "forms/date": "using/polls#find-a-time-with-a-scheduling-poll",
    "guests/": "using/guests#log-in-as-a-guest",
    "guests/group": "using/guests#add-guests-to-a-group",
    "mail/": "using/mail",
    "mail/apps": "using/apps#connect-a-mail-app",
    "mail/filter": "using/organizing-mail#filter-mail-with-rules",
    "mail/list_": "using/mailing-lists",
    "mail/other_account": "using/other-accounts",
    "mail/search": "using/search#search-your-mail",
    "mail/skipped_mail": "using/other-accounts#handle-mail-that-could-not-be-fetched",
    "moving/": "using/move-in",
    "offline/": "using/offline",
    "notifications/": "using/notifications",
    "people/": "using/account#change-your-name-photo-or-time-zone",
    "push/": "using/phone#turn-on-push-notifications",
    "search/": "using/search",
    "trash/": "using/trash",
}


@frozen
class Reader:
    role: Role
    parts_off: frozenset[str] = frozenset()

    def is_switched_off(self, target: str) -> bool:
        """Return whether a manual page or section is about a disabled feature."""
        page = target.partition("#")[0]
        hidden = [each for part in self.parts_off for each in BY_PART.get(part, ())]
        return page in hidden or target in hidden

    def gets(self, target: str) -> bool:
        """Return whether this user may see a page or section of the manual."""
        page = target.partition("#")[0]
        if self.is_switched_off(target):
            return False
        if self.role == "admin":
            return True
        if target in SECTIONS_FOR_ADMINS:
            return False
        if self.role == "member":
            return page.startswith(("using/", "reference/")) or page in FOR_MEMBERS
        return page in (FOR_GUESTS if self.role == "guest" else FOR_VISITORS)


def role_of(session: Session | None) -> Role:
    if session is None:
        return "visitor"
    if session.is_guest:
        return "guest"
    return "admin" if session.is_admin else "member"


@memoized(1024)
def help_url(template: str, role: Role, parts_off: frozenset[str]) -> str:
    """Return the URL of the manual page that explains a template's pages."""
    for start in sorted(filter(template.startswith, BY_TEMPLATE), key=len, reverse=True):
        if Reader(role, parts_off).gets(BY_TEMPLATE[start]):
            return f"/help/{BY_TEMPLATE[start]}"
    return "/help/using/visitors" if role == "visitor" else "/help"
