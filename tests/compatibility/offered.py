"""Lists what the manual offers to scripts and programs, one line for each name.

`offered.txt` has the names in the manual of the last release, and `offered-api.txt` the parameters, fields
and error codes in its OpenAPI description. After a release, this records them:

    UPDATE_OFFERED=1 scripts/test tests.compatibility.test_offered
"""

import argparse
import inspect
import json
import re
import urllib.request
from importlib import import_module
from pathlib import Path

from prometheus_client import CollectorRegistry
from twisted.internet import reactor

from penncloud.cli._main import parser
from penncloud.platform.config import SECTIONS, Cluster, Http
from penncloud.store import table
from penncloud.web.workers import WorkerPool

LIST = Path(__file__).with_name("offered.txt")
API_LIST = Path(__file__).with_name("offered-api.txt")
ROLES = ("coordinator", "storage", "http", "smtp", "imap", "lb", "single")
# The routes of the API, of the protocols of apps, and of links that people are given. The pages' own
# routes can change.
_PUBLIC_ROUTE = re.compile(
    r"route (?!HEAD)(\S+ /(api/v1|\.well-known|dav|calendars|addressbooks|principals|ocs|\w+\.php|oauth"
    r"|hooks|[aA]utodiscover|mail/config-v1\.1\.xml|healthz)(/.*)?"
    r"|GET /((book|f|lists|public/calendars|s)/<>.*|call/<>)|POST /s/<>/(unlock|upload))"
)


def commands(parser, prefix="cli"):
    """Yield what the reference of commands shows, which is generated from the same parser."""
    position = 0
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, subparser in action.choices.items():
                yield f"{prefix} {name}"
                yield from commands(subparser, f"{prefix} {name}")
        elif action.help != argparse.SUPPRESS and action.dest != "help":
            position += not action.option_strings
            for name in action.option_strings or [f"arg{position}"]:
                yield f"{prefix} {name}"
                yield from (f"{prefix} {name}={choice}" for choice in action.choices or ())


def server_options(role):
    options = import_module(f"penncloud.taps.{role}").Options()
    yield f"twistd penncloud-{role}"
    for name, short, *_ in options.optParameters:
        yield f"twistd penncloud-{role} --{name}"
        if short:
            yield f"twistd penncloud-{role} -{short}"


def table_classes():
    """Yield the classes that users of `Table` see, with their members and the arguments of their methods."""
    for name, kind in inspect.getmembers(table, inspect.isclass):
        if kind.__module__ == table.__name__ and not name.startswith("_"):
            line = f"python {table.__name__}.{name}"
            yield line
            for member, value in vars(kind).items():
                if not member.startswith("_"):
                    yield f"{line}.{member}"
                    yield from _arguments(f"{line}.{member}", value)


def _arguments(line, member):
    if inspect.isfunction(member):
        for number, each in enumerate(inspect.signature(member).parameters.values()):
            if each.name != "self":
                place = "" if each.kind is each.KEYWORD_ONLY else f"{number}:"
                yield f"{line} {place}{each.name}"


def json_keys(line, value):
    if isinstance(value, dict):
        for key, item in value.items():
            yield f"{line}.{key}"
            # The keys in `lag` are names of servers.
            yield from json_keys(f"{line}.{key}", None if key == "lag" else item)
    elif isinstance(value, list):
        for item in value:
            yield from json_keys(line, item)


def of_code():
    """Yield the lines for which no server has to run."""
    yield from commands(parser())
    for name, kind in SECTIONS.items():
        yield from (f"config {name}.{key}" for key in kind.__struct_fields__ if key != "store")
    for role in ROLES:
        yield from server_options(role)
    yield from table_classes()
    registry = CollectorRegistry()
    WorkerPool(reactor, Cluster(), Http(), registry, count=1, command=[])
    yield from (f"metric {metric.name}" for metric in registry.collect())


def routes(application):
    for rule in application.url_map.iter_rules():
        path = re.sub(r"<(?!path:)[^>]*>", "<>", rule.rule)
        path = re.sub(r"<path:\w+>", "<path>", path)
        yield from (f"route {method} {path}" for method in rule.methods)


def public_routes(application):
    return filter(_PUBLIC_ROUTE.fullmatch, routes(application))


def api(description):
    """Yield the parameters, JSON keys and error codes of each route in an OpenAPI description."""
    schemas = description["components"]["schemas"]
    for path, operations in description["paths"].items():
        for method, operation in operations.items():
            line = f"api {method.upper()} {re.sub('{[^}]*}', '<>', path.removeprefix('/api/v1'))}"
            yield from (f"{line} {x['name']}" for x in operation["parameters"] if x["in"] != "path")
            yield from _schema_keys(f"{line} body", operation.get("requestBody"), schemas)
            for status, response in operation["responses"].items():
                if int(status) < 400:
                    yield from _schema_keys(f"{line} {status}", response, schemas)
                # Most routes have the same codes.
                for code in re.findall(r"`(\w+)`", response["description"]):
                    yield f"api error {status} {code}"


def _schema_keys(line, value, schemas):
    if isinstance(value, list):
        for item in value:
            yield from _schema_keys(line, item, schemas)
    elif isinstance(value, dict) and "$ref" in value:
        yield from _schema_keys(line, schemas[value["$ref"].rpartition("/")[2]], schemas)
    elif isinstance(value, dict) and "properties" in value:
        for key, item in value["properties"].items():
            yield f"{line}.{key}"
            yield from _schema_keys(f"{line}.{key}", item, schemas)
    elif isinstance(value, dict):
        yield from _schema_keys(line, list(value.values()), schemas)


def of_cloud(cloud):
    """Yield the metrics and JSON keys of a running cloud without TLS."""
    yield from json_keys(
        "json cluster.json ", json.loads((cloud.data / "cluster.json").read_text())
    )
    lines = ("status --json", "lb list --json", "doctor --json")
    for line, output in zip(lines, cloud.run_all(*lines), strict=True):
        yield from json_keys(f"json {line} ", json.loads(output))
    yield from api(json.loads(cloud.user("admin").get("/api/v1/openapi.json")))
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for server in cloud.cluster.document.servers:
        with direct.open(f"http://127.0.0.1:{server.metrics_port}/metrics") as response:
            names = re.findall(r"(?m)^# TYPE (penncloud_\w+)", response.read().decode())
        yield from (f"metric {name}" for name in names if not name.endswith("_created"))


def recorded():
    return {line for path in (LIST, API_LIST) for line in path.read_text().splitlines()}


def record(lines):
    of_api = {line for line in lines if line.startswith("api ")}
    for path, part in ((LIST, lines - of_api), (API_LIST, of_api)):
        path.write_text("".join(f"{line}\n" for line in sorted(part)))
