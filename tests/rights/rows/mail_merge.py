"""Mail merges, after docs/using/mail-merge.md. The secret word is in the draft and in a row."""

from tests.rights.rows import mail
from tests.rights.table import APP, HOLD, OWNER, READ, USERS, Section, Thing, changes, does, sees
from tests.services.word.documents import document, paragraph

MERGE = Thing("mail_merge", OWNER, {READ: {OWNER}})

PAGE = "/mail/merges/$key"
API = f"/api/v1{PAGE}"
_TABLE = '"table": {"csv": "Name,Email\\n$secret,$secret@outside.test"}'
_DRAFT = '"folder": "drafts", "uid": 1'


def build(world):
    merge = world.make(MERGE, f"POST /api/v1/mail/merges {{{_TABLE}, {_DRAFT}}}").json
    world.define(MERGE, key=merge["id"], draft_secret=mail.OWN.secret)
    letter = document(paragraph("{{Name}}")).decode("latin-1")
    world.define(MERGE, letter=letter)
    world.make(MERGE, "PUT /dav/merge-letter.docx $letter")
    world.make(MERGE, "PUT /dav/merge-table.csv Name,Email\nAnn,ann@outside.test")
    home = world.servers.cloud.files.home(world.key(OWNER))
    for name, file in (("letter_link", "merge-letter.docx"), ("table_link", "merge-table.csv")):
        world.define(MERGE, **{name: f"/f/{OWNER}/{world.servers.wait(home.lookup([file])).id}"})


ROWS = [
    sees("GET (|/api/v1)/mail/merges", HOLD, shows="$draft_secret"),
    sees(f"GET ({PAGE}|{PAGE}/results.csv|{API}/rows|{API}/rows/0)", HOLD),
    sees(f"GET ({PAGE}/text|{API})", HOLD, shows="$draft_secret"),
    changes(f"POST {PAGE} action=(test&nonce=1|send|delete)", HOLD),
    changes(f"(POST {API}/rows/0/test|POST {API}/send {{}}|DELETE {API})", HOLD),
    does(f"POST {API}/stop", HOLD),
    does("GET /mail/merges/letters", USERS, status=200),
    changes(f"POST /mail/merges message={OWNER}/drafts/1&link=$table_link", HOLD),
    does("POST /mail/merges/letters document=$letter_link&link=$table_link", HOLD, status=200),
    # The tokens lack the second scope, `files`.
    does(f'POST /api/v1/mail/letters {{{_TABLE}, "document": "$letter_link"}}', {APP}),
]
SOURCES = [sees(f'POST /api/v1/mail/merges {{{_TABLE}, {_DRAFT}, "mailbox": "$box"}}', READ)]

SECTIONS = [
    Section("merges", [MERGE], "mail", ROWS),
    Section("merge_sources", [mail.OWN, mail.SHARED], "mail", SOURCES),
]
