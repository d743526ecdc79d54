"""Forms, after docs/using/forms.md. The secret word is in an answer: all users can read the questions."""

from tests.rights.table import (
    ANYBODY,
    APP,
    EDIT,
    EDITOR,
    EDITORS,
    HOLD,
    MANAGER,
    MEMBERS,
    NOBODY,
    OWNER,
    READ,
    USERS,
    VISITORS,
    Section,
    Thing,
    changes,
    does,
    hears,
    is_notified,
    sees,
)

OWN = Thing("form", OWNER, {READ: {OWNER}, EDIT: {OWNER}})
GROUP = Thing("group_form", MANAGER, {READ: MEMBERS, EDIT: EDITORS})

PAGE = "/forms/$key"
API = "/api/v1/forms/$key"
_QUESTIONS = '[{"id": "a", "kind": "text", "title": "Note"}, {"id": "file", "kind": "file", "title": "File"}]'


def build(world):
    for thing, owner in ((OWN, OWNER), (GROUP, "lab")):
        settings = '"title": "Survey", "is_public": true, "needs_approval": true'
        design = f'{{{settings}, "questions": {_QUESTIONS}}}'
        form = world.make(
            thing, f'POST /api/v1/forms {{"owner": "{owner}", "design": {design}}}'
        ).json
        world.define(thing, key=form["id"], form_owner=owner, public=form["path"])
        world.make(thing, f"POST {PAGE} multipart q-a=$secret&q-file=$secret")
        [answer] = world.make(thing, f"GET {API}/answers").json["answers"]
        world.define(thing, answer=answer["id"], answer_version=str(answer["version"]))
        old = f'{{"owner": "{owner}", "design": {{"title": "$secret"}}}}'
        world.define(thing, trashed=world.make(thing, f"POST /api/v1/forms {old}").json["id"])
        world.make(thing, "DELETE /api/v1/forms/$trashed")
    protected = '{"design": {"title": "Protected", "is_public": true}}'
    world.define(OWN, protected=world.make(OWN, f"POST /api/v1/forms {protected}").json["path"])
    world.make(OWN, 'PATCH /api/v1$protected/link {"password": "$password"}')
    design = '{"design": {"title": "Seminar", "has_waiting_list": true, "places": %d}}'
    seminar = "/api/v1" + world.make(OWN, f"POST /api/v1/forms {design % 0}").json["path"]
    world.make(OWN, f'PUT {seminar}/answer {{"values": {{}}}}')
    world.make(OWN, f"PATCH {seminar} {design % 1}")
    world.send(EDITOR, f'PUT {seminar}/answer {{"values": {{}}}}')
    _add_claims(world)


def _add_claims(world):
    design = f'"title": "Claims", "allows_several": true, "needs_approval": true, "questions": {_QUESTIONS}'
    path = world.make(OWN, f'POST /api/v1/forms {{"design": {{{design}}}}}').json["path"]
    request = f'POST /api/v1{path}/own-answers {{"values": {{"a": ["$secret"]}}}}'
    decided, waiting = world.make(OWN, request).json, world.make(OWN, request).json
    decision = f'{{"verdict": "approved", "version": {decided["version"]}}}'
    world.make(OWN, f"PUT /api/v1{path}/answers/{decided['id']}/decision {decision}")
    world.define(OWN, claims=path, claim=waiting["id"])


ROWS = [
    does("GET (|/api/v1)/forms?owner=$form_owner", READ),
    changes("POST /forms owner=$form_owner&title=New", EDIT),
    does("POST /forms copy=$key&title=New", EDIT),
    changes('POST /api/v1/forms {"owner": "$form_owner", "design": {"title": "New"}}', EDIT),
    sees("GET /trash?part=forms", EDIT),
    changes("POST /trash?part=forms id=forms:$trashed", EDIT),
    changes("POST /trash?part=forms id=forms:$trashed&action=delete", HOLD),
    does(f"GET {PAGE}/edit", EDIT),
    changes(f"POST {PAGE}/(edit title=New|closed closed=1)", EDIT),
    does(f"GET {PAGE}/link", EDIT),
    changes(f"POST {PAGE}/link expires=2040-01-01", EDIT),
    changes(f'PATCH {API}/link {{"last_day": "2040-01-01"}}', EDIT),
    changes(f"POST {PAGE}(|/answers/$answer)/delete confirmed=1", EDIT),
    changes(f'PATCH {API} {{"is_closed": true}}', EDIT),
    changes(f"DELETE {API}(|/answers/$answer)", EDIT),
    sees(f"GET ({PAGE}|$public)/(results|answers|answers.csv)", READ),
    does(f"GET {PAGE}/answers.xlsx", READ, status=200),
    sees(f"GET {API}/(answers|export)", READ),
    sees(f"GET ({PAGE}|{API})/answers/$answer/files/file", READ),
    sees(f"GET ({PAGE}/files.zip|{API}/files|{PAGE}/answers/$answer)", READ),
    changes(f"POST {PAGE}/answers/$answer/decision action=approve&version=$answer_version", EDIT),
    changes(
        f'PUT {API}/answers/$answer/decision {{"verdict": "rejected", "version": $answer_version}}',
        EDIT,
    ),
    does(f"(GET {PAGE}|GET {API}|DELETE {API})/sheet", EDIT),
    changes(f"POST {PAGE}/sheet nonce=1", EDIT),
    changes(f"PUT {API}/sheet {{}}", {APP}),  # The tokens lack the second scope, `files`.
    hears("form:$key", READ, f"POST {PAGE}/closed closed=1"),
    changes(f"(POST {PAGE}/withdraw|DELETE {API}/answer)", HOLD),
    sees(f"GET {PAGE}?receipt=$answer", HOLD),
]
ANSWERING = [
    is_notified("form_answer", HOLD, "New responses"),
    is_notified("place", HOLD, "Seminar"),
    is_notified("form_decision", HOLD, "was approved"),
    sees("GET ($claims|$claims?receipt=$claim|/api/v1$claims/own-answers)", HOLD),
    changes('POST /api/v1$claims/own-answers {"values": {}}', USERS),
    changes('PUT /api/v1$claims/own-answers/$claim {"values": {}}', HOLD),
    changes("DELETE /api/v1$claims/own-answers/$claim", HOLD),
    does(f"GET ({PAGE}|{API})", USERS, status=200),
    changes(f"POST {PAGE} q-a=new", USERS),
    changes(f'PUT {API}/answer {{"values": {{"a": ["new"]}}}}', USERS),
    does("GET $public", ANYBODY),
    changes("POST $public q-a=new&name=Eve&nonce=1", VISITORS),
    does("POST $protected/password password=$password", VISITORS, status=303),
    does("POST $protected/password password=wrong", NOBODY, status=303),
]

SECTIONS = [
    Section("results", [OWN, GROUP], "forms", ROWS),
    Section("answering", [OWN], "forms", ANSWERING),
]
