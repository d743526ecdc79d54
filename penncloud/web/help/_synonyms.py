"""Words and phrases that mean the same in a help search.

Words that matter to only one section belong in its keywords instead: see docs/developing/help-search.md.
"""

from __future__ import annotations

from typing import Final

# A search for one member of a group also finds the others. A word can be in several groups.
SYNONYMS: Final = (
    # Actions
    ("create", "add", "make", "new"),
    ("delete", "remove", "erase"),
    ("change", "edit", "modify"),
    ("restore", "recover", "undelete"),
    ("enable", "activate", "turn on", "switch on"),
    ("disable", "deactivate", "turn off", "switch off", "suspend"),
    ("install", "set up", "setup"),
    ("configure", "set up", "setting"),
    ("upgrade", "update"),
    ("migrate", "move", "import"),
    ("export", "download"),
    ("sync", "synchronize", "synchronise"),
    ("search", "find"),
    ("show", "view", "see", "display"),
    ("leave", "left"),
    ("back up", "backup"),
    ("roll back", "rollback", "downgrade"),
    ("block", "blacklist", "blocklist", "denylist", "ban"),
    ("allowlist", "whitelist"),
    # Accounts
    ("log in", "login", "sign in", "log on", "logon"),
    ("log out", "logout", "sign out", "log off"),
    ("sign up", "signup", "register", "registration"),
    ("forgot", "forgotten", "forget", "lost"),
    ("two factor", "2fa", "mfa", "two step", "totp", "otp"),
    ("single sign on", "sso"),
    ("user", "account"),
    ("admin", "administrator"),
    ("intruder", "hacked", "hacker", "compromised"),
    ("permission", "rights", "access"),
    # Apps
    ("mail", "email", "e mail"),
    ("message", "email"),
    ("spam", "junk"),
    ("filter", "rule"),
    ("label", "tag"),
    ("vacation", "out of office", "auto reply", "autoreply", "autoresponder", "auto responder"),
    ("conversation", "thread"),
    ("event", "meeting", "appointment"),
    ("repeat", "recurring"),
    ("task", "todo", "to do list"),
    ("contact", "address book", "addressbook"),
    ("form", "survey", "questionnaire"),
    ("poll", "doodle"),
    ("folder", "directory"),
    ("trash", "recycle bin", "wastebasket", "trashbin"),
    ("spreadsheet", "excel"),
    ("photo", "picture", "image", "avatar"),
    ("shortcut", "keyboard", "hotkey"),
    ("app", "client"),
    ("phone", "mobile", "smartphone"),
    # Servers
    ("machine", "server", "host", "node"),
    ("machine", "computer"),
    ("storage", "space", "quota"),
    ("relay", "smart host", "smarthost", "relayhost"),
    ("ssl", "tls", "https", "certificate", "cert"),
    ("catch all", "catchall"),
    ("docker", "container"),
    # Qualities
    ("old", "earlier", "previous"),
    ("big", "large"),
    ("several", "multiple"),
    ("color", "colour"),
    ("organization", "organisation"),
)
