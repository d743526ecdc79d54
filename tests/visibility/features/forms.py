"""Forms, after docs/using/forms.md."""

from tests.visibility.model import VISITOR, Form
from tests.visibility.observers import View
from tests.visibility.world import TEAM

_QUESTIONS = [{"id": "a", "kind": "text", "title": "Note"}]


def create_form(world):
    client = world.user()
    is_member = client.actor in world.model.people.groups[TEAM]
    owner = TEAM if is_member and world.sometimes() else client.actor
    form = world.model.add(Form, owner, world.mark(), world.sometimes(0.7), client.actor)
    design = {"title": form.title, "is_public": form.is_public, "questions": _QUESTIONS}
    created = client.do("POST /api/v1/forms", {"owner": owner, "design": design}).json
    form.id, form.url = created["id"], created["path"]


def respond(world):
    form = world.pick(world.model.all(Form))
    client = world.user(form.respondents - set(form.responses.values()))
    marker = world.mark()
    client.do(f"PUT /api/v1/forms/{form.id}/answer", {"values": {"a": [marker]}})
    form.responses[marker] = client.actor


def respond_as_visitor(world):
    form = world.pick(each for each in world.model.all(Form) if VISITOR in each.respondents)
    marker = world.mark()
    fields = {"q-a": marker, "name": "Eve", "nonce": len(world.log)}
    world.new_browser(VISITOR).do(f"POST {form.url}", **fields)
    form.responses[marker] = VISITOR


def observe(world, client):
    for form in world.model.all(Form):
        shown = form.shows(client.actor)
        title = {form.title} if client.actor in form.respondents else set()
        yield View(f"page of the form {form.title}", client.get(form.url), title)
        responses = shown - {form.title}
        yield View(f"responses to {form.title}", client.get(f"/forms/{form.id}/answers"), responses)
        if client.has_account:
            answers = client.items(f"/forms/{form.id}/answers", "answers")
            yield View(f"API of the responses to {form.title}", answers, responses)


ACTIONS = (create_form, respond, respond_as_visitor)
