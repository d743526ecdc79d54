"""Files and folders, after docs/using/files.md, sharing.md and team-folders.md."""

import re

from bs4 import BeautifulSoup

from tests.visibility.model import GUEST, VISITOR, Activity, Grant, Node
from tests.visibility.observers import View, preview, search
from tests.visibility.world import TEAM, require

# Each node costs several requests for each actor and step.
_MAX_NODES = 8
_FOLDER_LINK = r'<a href="(/files/[^".?]+\?id=[^"]+)"'


def path_of(node) -> str:
    """Return the path of a node for its owners."""
    names = [each.name + each.suffix for each in node.lineage]
    return "/" + "/".join([TEAM, *names] if node.owner == TEAM else names)


def pick_node(world, is_suitable=lambda _: True):
    """Return a node that is not in the trash, and the client of one of its owners."""
    nodes = [each for each in world.model.all(Node) if not each.is_in_trash and is_suitable(each)]
    node = world.pick(nodes)
    return node, world.user(world.model.people.members(node.owner))


def add_node(world, suffix, content=""):
    """Create a folder, or upload a file. It is usually in a folder, where it inherits access."""
    require(_has_room(world))
    client = world.user()
    folders = _folders_of(world, client.actor)
    if folders and world.sometimes(0.8):
        place = {"parent": world.pick(folders)}
    else:
        place = {"root": world.pick(_roots_of(world, client.actor))}
    node = world.model.add(Node, world.mark(), suffix, **place)
    if suffix:
        node.content = {content}
        client.do(f"PUT /dav{path_of(node)} {content}")
    else:
        client.do(f"MKCOL /dav{path_of(node)}")
    _learn_id(client, node)


def _has_room(world):
    return len(world.model.all(Node)) < _MAX_NODES


def _roots_of(world, user):
    return [user, TEAM] if user in world.model.people.groups[TEAM] else [user]


def _folders_of(world, user):
    folders = [each for each in world.model.all(Node) if not each.suffix and not each.is_in_trash]
    return [each for each in folders if each.owner in _roots_of(world, user)]


def _folder_id(client, node):
    page = client.ask(f"GET /files{path_of(node).rpartition('/')[0]}/")
    return page.find(r'data-folder="([^"]+)"')


def _dialog(client, node):
    name = node.name + node.suffix
    return client.ask(f"GET /file/share?folder={_folder_id(client, node)}&name={name}")


def _learn_id(client, node):
    node.id = _dialog(client, node).find(r'/f/([^"]+)"')


def _below(world, node):
    return [each for each in world.model.all(Node) if node in each.lineage]


def create_folder(world):
    add_node(world, "")


def upload(world):
    add_node(world, ".txt", world.mark())


def replace_content(world):
    node, client = pick_node(world, lambda each: each.suffix == ".txt")
    marker = world.mark()
    client.do("PUT /api/v1/text", _new_text(client, node, marker))
    node.past |= dict.fromkeys(node.content, node.principals)
    node.content = {marker}


def _new_text(client, node, text):
    etag = client.ask(f"GET /api/v1/text?path={path_of(node)}").json["etag"]
    return {"path": path_of(node), "text": text, "etag": etag}


def rename(world):
    node, client = pick_node(world)
    source = path_of(node)
    node.past[node.name] = node.principals
    node.former_names.add(node.name)
    node.name = world.mark()
    client.do(f"MOVE /dav{source}", None, {"destination": f"/dav{path_of(node)}"})


def share(world):
    node, client = pick_node(world)
    recipient = world.recipient(client.actor, node.owner, *(x.principal for x in node.grants))
    body = {"path": path_of(node), "recipient": recipient, "can_edit": world.sometimes()}
    share_id = client.do("POST /api/v1/shares", body).json["id"]
    node.grants.append(Grant(recipient, client.actor, node.name, share_id))


def create_link(world):
    node, client = pick_node(world)
    token = client.do("POST /api/v1/links", {"path": path_of(node)}).json["id"]
    node.grants.append(Grant(VISITOR, client.actor, node.name, token))
    world.links.append(token)


def copy(world):
    """A copy has no shares, comments or versions."""
    node, client = pick_node(world, lambda each: each.suffix)
    require(_has_room(world))
    parent = world.pick(_folders_of(world, client.actor))
    new = world.model.add(Node, world.mark(), node.suffix, parent, content=set(node.content))
    client.do(f"COPY /dav{path_of(node)}", None, {"destination": f"/dav{path_of(new)}"})
    _learn_id(client, new)


def revoke(world):
    node, client = pick_node(world, lambda each: each.grants)
    grant = world.pick(node.grants)
    client.do(f"DELETE /api/v1/{'links' if grant.principal == VISITOR else 'shares'}/{grant.id}")
    node.grants.remove(grant)


def move(world):
    """A move to another owner ends the shares and links. The team's trash keeps what leaves its folder."""
    node, client = pick_node(world)
    folders = [each for each in _folders_of(world, client.actor) if node not in each.lineage]
    places = [(each, "") for each in folders] + [(None, x) for x in _roots_of(world, client.actor)]
    parent, root = world.pick(each for each in places if each != (node.parent, node.root))
    source, former_owner = path_of(node), node.owner
    _keep_in_activity(world, node)
    node.parent, node.root = parent, root
    client.do(f"MOVE /dav{source}", None, {"destination": f"/dav{path_of(node)}"})
    if node.owner == former_owner:
        return
    for each in _below(world, node):
        if former_owner == TEAM or each.is_in_trash:
            _leave_in_trash(world, each, former_owner)
        each.grants.clear()
        each.past = {marker: {client.actor} for marker in each.past}
        if each.is_in_trash:
            world.model.things.remove(each)
        else:
            _learn_id(client, each)


def _keep_in_activity(world, node):
    """The activity of a folder names what has left it, for those who had access at that time."""
    names = {name for each in _below(world, node) for name in (each.name, *each.former_names)}
    principals = node.parent.principals if node.parent else {node.owner}
    world.model.add(Activity, names, principals - {VISITOR})


def _leave_in_trash(world, node, owner):
    texts = {*node.content, *node.comments, *node.past}
    world.model.add(Node, node.name, node.suffix, root=owner, content=texts, is_deleted=True)


def delete(world):
    node, client = pick_node(world)
    client.do(f"DELETE /dav{path_of(node)}")
    _keep_in_activity(world, node)
    node.is_deleted = True


def restore(world):
    deleted = [each for each in world.model.all(Node) if each.is_deleted and each.id]
    node = world.pick(x for x in deleted if not (x.parent and x.parent.is_in_trash))
    client = world.user(world.model.people.members(node.owner))
    trash = BeautifulSoup(_trash(client, node.owner), "html.parser")
    entry = trash.find(string=re.compile(rf"^\s*{node.name}")).find_parent(["li", "tr"])
    client.do("POST /file/trash/restore", id=entry.find(attrs={"name": "id"})["value"])
    node.is_deleted = False


def _trash(client, owner):
    return client.get(f"/file/trash?team={TEAM if owner == TEAM else ''}")


def observe(world, client):
    nodes = world.model.all(Node)
    if not nodes:
        return
    expected = world.model.shows(Node, client.actor)
    if client.actor == VISITOR:
        yield from _visit_links(world, client, expected)
        return
    names = expected & {each.name for each in nodes}
    pages = client.crawl("/files/", _FOLDER_LINK)
    yield View("pages of files", pages, names)
    folders = sorted(set(re.findall(r'data-folder="([^"]+)"', "".join(pages.values()))))
    yield View("activity", [client.get(f"/file/activity?folder={each}") for each in folders])
    for node in nodes:
        if node.id:
            shown = {node.name} & names
            yield View(f"page /f/{node.id}", client.get(f"/f/{node.id}"), shown)
    yield preview(client, [f"/f/{each.id}" for each in nodes if each.id])
    lists = ("/file/shared-with-me", "/file/shared", "/file/recent")
    yield View("lists of files", [client.get(each) for each in lists])
    yield View("trash of files", [_trash(client, owner) for owner in (client.actor, TEAM)])
    yield from search(client, "file", names)
    yield View("filtered search", client.get("/file/search?q=after:2000"))
    if client.has_account:
        listings = client.crawl("/dav/", r"href>([^<]+/)<", "PROPFIND")
        paths = sorted(set(re.findall(r"href>/dav([^<]+[^/])<", "".join(listings.values()))))
        contents = [client.get(f"/dav{each}") for each in paths]
        yield View("WebDAV", [listings, contents], expected)
        texts = [client.get(f"/api/v1/text?path={each}") for each in paths]
        yield View("API of texts", texts, expected - names)
        replaced = tuple(f"{each.name}.txt" for each in nodes if each.past)
        yield View("versions", [_versions(client, x) for x in paths if x.endswith(replaced)])


def _versions(client, path):
    root, user = "/remote.php/dav", client.login.user
    question = "<propfind><prop><oc:fileid/></prop></propfind>"
    number = client.ask(f"PROPFIND {root}/files/{user}{path} {question}").find(r"fileid>(\d+)")
    listing = client.ask(f"PROPFIND {root}/versions/{user}/versions/{number}").body
    return [client.get(each) for each in re.findall(rf"href>([^<]+/{number}/\d+)<", listing)]


def _visit_links(world, client, expected):
    downloads = [client.get(f"/s/{token}?download=1") for token in world.links]
    pages = [client.get(f"/s/{token}") for token in world.links]
    yield View("public links of files", [pages, downloads], expected)
    listings = [client.ask(f"PROPFIND /public.php/dav/files/{each}").body for each in world.links]
    yield View("public WebDAV", listings)


def check_dialogs(world):
    """The dialog must name every principal with access, also through a folder, and no others."""
    people = world.model.people
    for node in world.model.all(Node):
        owners = people.members(node.owner) & world.active_users
        if node.is_in_trash or not owners:
            continue
        client = world.clients[min(owners)]
        yield from _check_readers(world, client, node)
        page = BeautifulSoup(_dialog(client, node).body, "html.parser")
        text = " ".join(each.get_text(" ") for each in page.select(".people .person"))
        candidates = {*people.users, *people.groups, GUEST}
        listed = {each for each in candidates if re.search(rf"\b{each}\b", text)}
        has_inherited_link = page.select('p > small > a[href^="/file/share?"]')
        if has_inherited_link or any(token in str(page) for token in world.links):
            listed.add(VISITOR)
        if listed != node.principals:
            yield f"share dialog of {node.name}: {sorted(listed)}, not {sorted(node.principals)}"


def _check_readers(world, client, node):
    """The API lists who can open a node now, except through a group that the client is not in.

    A release without that route is not asked.
    """
    answer = client.ask(f"GET /api/v1/access?path={path_of(node)}")
    if answer.status == 404 and "no_such_file" not in answer.body:
        return
    listed = {each.get("address", each["user"]) for each in answer.json["people"]}
    if answer.json["links"]:
        listed.add(VISITOR)
    people = world.model.people
    foreign = {name for name, members in people.groups.items() if client.actor not in members}
    known = [node.reached_by(each) for each in node.all_grants if each.principal not in foreign]
    readers = people.with_guest(node.owner).union(*known) - people.disabled
    if listed != readers:
        yield f"API of the access to {node.name}: {sorted(listed)}, not {sorted(readers)}"


ACTIONS = (
    create_folder,
    upload,
    replace_content,
    rename,
    share,
    create_link,
    revoke,
    move,
    copy,
    delete,
    restore,
)
