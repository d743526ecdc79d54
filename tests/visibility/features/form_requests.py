"""Forms that handle requests, after docs/using/form-requests.md."""

from attrs import Factory, define

from tests.visibility.model import Thing
from tests.visibility.observers import View
from tests.visibility.world import TEAM, require

_QUESTIONS = [{"id": "a", "kind": "text", "title": "Purpose"}]


@define(eq=False)
class Claim:
    author: str
    text: str
    id: str
    version: int
    comment: str = ""  # A claim with a comment is locked.

    @property
    def markers(self) -> set[str]:
        return {self.text, self.comment} - {""}


@define(eq=False)
class Sheet(Thing):
    """A spreadsheet in its user's own files. It keeps what it got while its user was an editor."""

    user: str
    path: str
    markers: set[str] = Factory(set)
    past: set[str] = Factory(set)

    def shows(self, actor):
        return self.markers if actor == self.user else set()

    def may_show(self, actor):
        return self.past if actor == self.user else set()


@define(eq=False)
class ClaimForm(Thing):
    """The team's form."""

    url: str
    claims: list[Claim] = Factory(list)
    sheet: Sheet | None = None

    def own(self, actor: str) -> set[str]:
        return {marker for each in self.claims if each.author == actor for marker in each.markers}

    def listed(self, actor: str) -> set[str]:
        is_member = actor in self.people.members(TEAM)
        return {marker for each in self.claims for marker in each.markers} if is_member else set()

    def shows(self, actor):
        return self.own(actor) | self.listed(actor)

    def update_sheet(self) -> None:
        if self.sheet and self.sheet.user not in self.people.members(TEAM) - self.people.disabled:
            self.sheet = None
        if self.sheet:
            self.sheet.past |= self.sheet.markers
            self.sheet.markers = set(self.listed(self.sheet.user))


def start(world):
    design = {
        "title": "Claims",
        "allows_several": True,
        "needs_approval": True,
        "questions": _QUESTIONS,
    }
    created = _editor(world).do("POST /api/v1/forms", {"owner": TEAM, "design": design}).json
    world.model.add(ClaimForm, created["path"])


def _editor(world):
    return world.user(world.model.people.groups[TEAM])


def send_claim(world):
    [form], client, text = world.model.all(ClaimForm), world.user(), world.mark()
    sent = client.do(f"POST /api/v1{form.url}/own-answers", {"values": {"a": [text]}}).json
    form.claims.append(Claim(client.actor, text, sent["id"], sent["version"]))
    form.update_sheet()


def withdraw_claim(world):
    [form] = world.model.all(ClaimForm)
    claim = world.pick(each for each in form.claims if not each.comment)
    world.user({claim.author}).do(f"DELETE /api/v1{form.url}/own-answers/{claim.id}")
    form.claims.remove(claim)
    form.update_sheet()


def decide(world):
    [form], client = world.model.all(ClaimForm), _editor(world)
    claim = world.pick(each for each in form.claims if not each.comment)
    claim.comment = world.mark()
    verdict = world.pick(("approved", "rejected"))
    body = {"verdict": verdict, "version": claim.version, "comment": claim.comment}
    client.do(f"PUT /api/v1{form.url}/answers/{claim.id}/decision", body)
    form.update_sheet()


def connect_sheet(world):
    [form], client = world.model.all(ClaimForm), _editor(world)
    require(form.sheet is None)
    require(all(each.user != client.actor for each in world.model.all(Sheet)))
    client.do(f"PUT /api/v1{form.url}/sheet", {})
    form.sheet = world.model.add(Sheet, client.actor, "/Claims.xlsx")
    form.update_sheet()


def observe(world, client):
    [form], actor = world.model.all(ClaimForm), client.actor
    listed = form.listed(actor)
    yield View("table of claims", client.get(f"{form.url}/answers.csv"), listed)
    for claim in form.claims:
        page = client.get(f"{form.url}/answers/{claim.id}")
        yield View(f"review of {claim.text}", page, claim.markers & listed)
        page = client.get(f"{form.url}?receipt={claim.id}")
        yield View(f"own page of {claim.text}", page, claim.markers & form.own(actor))
    if client.has_account:
        yield View(
            "own claims", client.items(f"{form.url}/own-answers", "answers"), form.own(actor)
        )
        for sheet in (each for each in world.model.all(Sheet) if each.user == actor):
            yield View(
                "sheet of claims",
                client.items(f"/cells?path={sheet.path}", "values"),
                sheet.markers,
            )


ACTIONS = (send_claim, withdraw_claim, decide, connect_sheet)
