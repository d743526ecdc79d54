"""Lets outside programs try servers of CalDAV and CardDAV, and prints their results as JSON.

suite_dav.py runs it in a network that has only loopback: `isolated_dav DIRECTORY JUDGE SERVER...`
"""

import ast
import html
import json
import os
import re
import subprocess
import sys
import tarfile
from functools import partial
from pathlib import Path
from urllib.parse import urlencode, urljoin
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener
from xml.etree import ElementTree

from tests.interop.dav_servers import JUDGES, PASSWORD, SERVERS, USERS, send
from tests.marionette import launched
from tests.web.dav.homes import event

# How vdirsyncer's tests reach a server. Its name is none for which they make exceptions.
_VDIRSYNCER_SERVER = """
import os, pytest

class ServerMixin:
    @pytest.fixture
    def get_storage_args(self, slow_create_collection, aio_connector):
        async def arguments(collection="test"):
            found = {name: os.environ[name.upper()] for name in ("url", "username", "password")}
            found["connector"] = aio_connector
            if collection is None:
                return found
            return await slow_create_collection(self.storage_class, found, collection)

        return arguments
"""


def _run(home, program, *arguments, cwd=None, **variables):
    environment = {"HOME": str(home), "PATH": os.defpath, **variables}
    command = [JUDGES / "bin" / program, *arguments]
    with (home / "errors").open("w") as errors:
        done = subprocess.run(
            command,
            env=environment,
            cwd=cwd or home,
            stdout=subprocess.PIPE,
            stderr=errors,
            check=False,
        )
    (home / "output").write_bytes(done.stdout)
    return done.stdout.decode()


def _configure(home, name, content):
    path = home / ".config/caldav" / name
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps(content))


def _unpacked(home, package):
    [source] = (JUDGES / "sources").glob(f"{package}-*.tar.gz")
    with tarfile.open(source) as archive:
        archive.extractall(home)
    return home / source.name.removesuffix(".tar.gz")


def _pytest(home, source, *arguments, **variables):
    """Return for each test whether it has passed, failed or was skipped."""
    report = home / "report.xml"
    options = ["--override-ini=addopts=", "--tb=short", f"--junitxml={report}"]
    _run(home, "pytest", *options, *arguments, cwd=source, **variables)
    outcomes = {"failure": "failed", "error": "failed", "skipped": "skipped"}
    return {
        f"{case.get('classname').rpartition('.')[2]}.{case.get('name')}": next(
            (outcomes[each.tag] for each in case if each.tag in outcomes), "passed"
        )
        for case in ElementTree.parse(report).iter("testcase")
    }


def tester(home, url):
    """Return the support of each feature that caldav-server-tester checks."""
    login = {"caldav_url": url, "caldav_password": PASSWORD}
    _configure(home, "calendar.conf", {x: {**login, "caldav_username": x} for x in USERS})
    sections = [f"--config-section={user}" for user in USERS]
    output = _run(home, "caldav-server-tester", "--format=hints", *sections)
    return {name: x["support"] for name, x in ast.literal_eval(output).items() if "support" in x}


def caldav(home, url):
    users = [{"url": url, "username": user, "password": PASSWORD} for user in USERS]
    server = {"type": "external", "enabled": True, **users[0], "scheduling_users": users}
    # Without any `features`, the tests of schedule tags are skipped. One of them wants the tag to stay after
    # an attendee's own answer. RFC 6638 (3.2.10) requires that each PUT changes it.
    server["features"] = {"scheduling.schedule-tag.stable-partstat": {"support": "unsupported"}}
    _configure(home, "test_servers.json", {"test-servers": {"Tried": server}})
    # Without these, the tests look for servers on other ports.
    only_ours = {
        "CALDAV_DOCKER_TEST_SERVERS_DIR": "/nonexistent",
        "PYTHON_CALDAV_TEST_EMBEDDED": "false",
        "PYTHON_CALDAV_TEST_DOCKER": "false",
    }
    # The one that is left out runs caldav-server-tester.
    selection = ["tests/test_caldav.py", "-k", "ForServer and not testCheckCompatibility"]
    # A test of principals calls a deprecated method of its own library.
    selection += ["-W", "ignore::DeprecationWarning"]
    return _pytest(home, _unpacked(home, "caldav"), *selection, **only_ours)


def vdirsyncer(home, url):
    source = _unpacked(home, "vdirsyncer")
    (source / "tests/storage/servers/tried.py").write_text(_VDIRSYNCER_SERVER)
    login = {"URL": url, "USERNAME": USERS[0], "PASSWORD": PASSWORD}
    return _pytest(home, source, "tests/storage/dav", DAV_SERVER="tried", **login)


def _exchange_tasks(url, use_app):
    """Add a subtask in the pages. Return what the app sees of it, and what the pages show afterwards."""
    opener = build_opener(ProxyHandler({}), HTTPCookieProcessor())
    opener.addheaders = [("accept", "text/html")]

    def visit(path, **fields):
        if fields:
            page = visit(path if path == "/login" else "/tasks")
            fields["csrf"] = re.search('name="csrf" value="(.*?)"', page)[1]
        with opener.open(urljoin(url, path), urlencode(fields).encode() or None) as answer:
            return answer.read().decode()

    visit("/login", name=USERS[0], password=PASSWORD)
    parent = re.search('data-task=".*/tasks/(.*?)"', visit("/tasks"))[1]
    visit("/calendar/tasks", title="Child", parent=parent, priority=1, reminder_date="2037-03-04")
    in_app, in_pages = use_app(), []
    for path, depth in re.findall('data-task="(.*?)" data-depth="(.)"', visit("/tasks")):
        form = json.loads(html.unescape(re.search('name="opened" value="(.*?)"', visit(path))[1]))
        in_pages.append([depth, form["title"], form["priority"], form["reminder_time"]])
    return {"task in app": in_app, "tasks in pages": in_pages}


def _exchange_cards(url, edit_in_app):
    """Move two cards, and edit them in the app. Return the last two columns after each edit."""
    board, shown = "api/v1/calendars/default/board", []
    for name in ("Upper", "Lower"):
        task = event(name, f"SUMMARY:{name}").replace(b"VEVENT", b"VTODO").replace(b"DTEND", b"DUE")
        send(url, "PUT", f"calendars/{USERS[0]}/default/{name}.ics", task)
        headers = {"Content-Type": "application/json"}
        send(url, "POST", f"{board}/cards/{name}.ics/move", b'{"column": "doing"}', **headers)
    for fields in ({"title": "Edited"}, {"isCompleted": True}, {"isCompleted": False}):
        edit_in_app("Upper", fields)
        columns = json.loads(send(url, "GET", board))["columns"][1:]
        shown.append([[card["title"] for card in each["cards"]] for each in columns])
    return shown


def thunderbird(home, url):
    """Return what Thunderbird has found, and the titles and names on the server after its changes."""
    events, cards = f"calendars/{USERS[0]}/default/", f"addressbooks/{USERS[0]}/default/"
    for name in ("Old", "Gone"):
        send(url, "PUT", f"{events}{name}.ics", event(name, f"SUMMARY:{name}"))
        card = f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{name}\r\nFN:{name}\r\nEND:VCARD\r\n"
        send(url, "PUT", f"{cards}{name}.vcf", card.encode())
    color = '<calendar-color xmlns="http://apple.com/ns/ical/">#3366cc</calendar-color>'
    change = f'<propertyupdate xmlns="DAV:"><set><prop>{color}</prop></set></propertyupdate>'
    send(url, "PROPPATCH", events, change.encode())
    actions = Path(__file__).with_name("thunderbird_dav.js").read_text()
    # The machine has no network, and nobody is there to set up a mail account.
    preferences = dict.fromkeys(("network.manage-offline-status", "offline.autoDetect"), False)
    preferences |= {
        "mail.shell.checkDefaultClient": False,
        "mail.provider.suppress_dialog_on_startup": True,
    }
    preferences["signon.rememberSignons"] = True
    found = {}
    with launched("thunderbird", home, preferences) as program:
        program.command("Marionette:SetContext", value="chrome")
        for function in ("useCalendars", "useAddressBooks"):
            script = f"{actions}\nreturn {function}(...arguments);"
            found |= program.run(script, url, f"{USERS[0]}@lab.test", PASSWORD)
        found |= _exchange_tasks(url, lambda: program.run(f"{actions}\nreturn useTasks();"))
        edit_card = partial(program.run, f"{actions}\nreturn editCard(...arguments);")
        found["board"] = _exchange_cards(url, edit_card)
    for path, protocol, report, data, line in (
        (events, "caldav", "calendar-query", "calendar-data", "SUMMARY"),
        (cards, "carddav", "addressbook-query", "address-data", "FN"),
    ):
        prop = f'<d:prop xmlns:d="DAV:"><{data}/></d:prop>'
        query = f'<{report} xmlns="urn:ietf:params:xml:ns:{protocol}">{prop}</{report}>'
        stored = send(url, "REPORT", path, query.encode()).decode()
        found[line] = sorted(re.findall(f"^{line}:([^&\n]*)", stored, re.MULTILINE))
    return found


def main(directory, judge, *servers):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    results = {}
    for name in servers:
        home = Path(directory, name, "home")
        home.mkdir(parents=True)
        with SERVERS[name](Path(directory, name, "server")) as url:
            results[name] = {each.__name__: each for each in _ALL}[judge](home, url)
    print(json.dumps(results))


_ALL = (tester, caldav, vdirsyncer, thunderbird)

if __name__ == "__main__":
    main(*sys.argv[1:])
