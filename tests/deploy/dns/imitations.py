"""Imitations of the providers that cannot run here. They refuse what the real ones are described to refuse.

Sources: Hetzner's OpenAPI description, Cloudflare's manual and Python client, Google's discovery document,
and for Gandi the clients in dns-lexicon and octoDNS. Each is a `Zones`, with our real
code in between. dns-lexicon has fixed addresses, so its transport is replaced.
"""

import base64
import io
import json
import re
from copy import deepcopy
from functools import cache
from unittest.mock import patch
from urllib.parse import parse_qsl, urlsplit

import requests
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from penncloud.deploy.dns.lexicon_child import Request, answer
from penncloud.deploy.dns.zones import ProviderFailed
from tests.deploy.dns.cloud import DOMAIN

ZONE_TTL_S = 7200


class Refusal(Exception):
    """The arguments are the status and a code."""


def require(condition, code, status=400):
    if not condition:
        raise Refusal(status, code)


def relative(name):
    return "@" if name == DOMAIN else name.removesuffix(f".{DOMAIN}")


def absolute(name):
    return DOMAIN if name == "@" else f"{name}.{DOMAIN}"


def page_of(items, query, size):
    """Return the items of a page, its number, and that of the last one."""
    page, size = int(query.get("page", 1)), min(size, int(query.get("per_page", size)))
    return items[(page - 1) * size : page * size], page, -(-len(items) // size)


class _Imitation:
    """`sets` has lists of records by name and type. `refusal` is raised for each change."""

    token, min_ttl_s, refusal = "t0ken", 60, None

    def __init__(self):
        self.sets, self.writes, self._ids = {}, 0, 0

    def add(self, name, kind, *values, ttl=3600, **more):
        for value in values:
            self._ids += 1
            record = {"id": str(self._ids), "value": value, "ttl": ttl, **more}
            self.sets.setdefault((name, kind), []).append(record)

    def values(self, name, kind):
        """Return the TTLs by value."""
        return {each["value"]: each["ttl"] for each in self.sets.get((name, kind), ())}

    def options(self):
        return {"auth_token": self.token, "api_protocol": "rest"}

    async def find_zone(self, name):
        return self._call(find=name).zone

    async def read(self, zone, names):
        return dict(self._call(zone=zone, names=names).records)

    async def apply(self, zone, changes):
        return self._call(zone=zone, changes=changes).refused

    def _call(self, **fields):
        with patch("requests.Session.send", self._send):
            found = answer(Request(self.name, self.options(), **fields))
        if found.error:
            raise ProviderFailed(found.error)
        return found

    def _send(self, request, **_):
        url, response = urlsplit(request.url), requests.Response()
        path = url.path.removeprefix(self.prefix).split("/")
        response.status_code, response.url = 200, request.url
        try:
            if request.method == "GET" or path[-1] == "token":
                body = self._get(path, dict(parse_qsl(url.query)))
            else:
                body = self._change(request.method, path, json.loads(request.body or "{}"))
        except Refusal as error:
            response.status_code, body = error.args[0], {"error": {"code": error.args[1]}}
        response.raw = io.BytesIO(json.dumps(body).encode())
        return response

    def _change(self, method, path, body):
        self.writes += 1
        before = deepcopy(self.sets)
        try:
            if self.refusal:
                raise self.refusal
            result = self._write(method, path, body)
            self.sets = {key: each for key, each in self.sets.items() if each}
            for key, records in self.sets.items():
                self._check(*key, records)
        except Refusal:
            self.sets = before
            raise
        return result or {"success": True}

    def _check(self, name, kind, records):
        require(len(self.values(name, kind)) == len(records), "duplicate")
        require((name, "CNAME") not in self.sets or (kind, len(records)) == ("CNAME", 1), "alias")
        for each in records:
            require(self._permits_ttl(each), "ttl")
            require(
                kind != "TXT" or re.fullmatch(r'("([^"\\]|\\.){0,255}" ?)+', each["value"]), "text"
            )

    def _permits_ttl(self, record):
        return record["ttl"] is None or record["ttl"] >= self.min_ttl_s

    def _records(self):
        return [(*key, each) for key, records in self.sets.items() for each in records]

    def _change_record(self, method, identifier, body):
        [(name, kind, record)] = [x for x in self._records() if x[2]["id"] == identifier]
        if method == "DELETE":
            self.sets[name, kind].remove(record)
        else:
            record["ttl"] = body["ttl"]


class Hetzner(_Imitation):
    name, prefix, action_error = "hetzner", "/v1/zones/", None

    def _get(self, path, query):
        if path[0] == "actions":
            status = "error" if self.action_error else "success"
            return {"action": {"id": 1, "status": status, "error": self.action_error}}
        require(path[0] in (DOMAIN, "1"), "not_found", 404)
        if len(path) == 1:
            return {"zone": {"id": 1, "ttl": ZONE_TTL_S}}
        require(int(query.get("per_page", 25)) <= 100, "invalid_input")
        sets = [
            {"name": relative(name), "type": kind, "ttl": records[0]["ttl"], "records": records}
            for (name, kind), records in self.sets.items()
        ]
        sets, page, last = page_of(sets, query, 100)
        pages = {"page": page, "last_page": last, "next_page": page + 1 if page < last else None}
        return {"rrsets": sets, "meta": {"pagination": pages}}

    def _write(self, method, path, body):
        if not self.action_error:
            self._act((absolute(path[2]), path[3]), path[5], body)
        return {"action": {"id": 1, "status": "running"}}

    def _act(self, key, verb, body):
        old, values = self.sets.get(key), [each["value"] for each in body.get("records", ())]
        require(old or verb == "add_records", "not_found", 404)
        require(values or verb == "change_ttl", "invalid_input")
        if verb == "change_ttl":
            self.sets[key] = [each | {"ttl": body["ttl"]} for each in old]
        elif verb == "remove_records":
            self.sets[key] = [each for each in old if each["value"] not in values]
        else:
            ttl = old[0]["ttl"] if old else body.get("ttl")
            require(body.get("ttl") in (None, ttl), "invalid_input", 422)
            if verb == "set_records":
                old.clear()
            self.add(*key, *values, ttl=ttl)


class Cloudflare(_Imitation):
    name, prefix = "cloudflare", "/client/v4/"

    def _permits_ttl(self, record):
        return record["ttl"] == 1 or (60 <= record["ttl"] <= 86400 and not record.get("proxied"))

    def _get(self, path, query):
        found = []
        for name, kind, each in self._records():
            content = each["value"].partition(" ")[2] if kind in ("MX", "SRV") else each["value"]
            found.append({"name": name, "type": kind, "content": content.removesuffix("."), **each})
        found = [{"id": "z", "name": DOMAIN}] if path == ["zones"] else found
        found, page, last = page_of(found, query, 100)
        return {"result": found, "result_info": {"page": page, "total_pages": last}}

    def _write(self, method, path, body):
        if method != "POST":
            self._change_record(method, path[3], body)
            return
        if body["type"] == "SRV":
            numbers = [body["data"][each] for each in ("priority", "weight", "port")]
            require(all(isinstance(each, int) for each in numbers), "numbers")
        form = {
            "SRV": "{data[priority]} {data[weight]} {data[port]} {data[target]}.",
            "MX": "{priority} {content}.",
            "CNAME": "{content}.",
        }.get(body["type"], "{content}")
        more = {"ttl": body["ttl"], "proxied": body.get("proxied", False)}
        self.add(body["name"], body["type"], form.format(**body), **more)


class Gandi(_Imitation):
    name, prefix, min_ttl_s = "gandi", "/v5/livedns/domains/", 300

    def _get(self, path, query):
        require(path[0] == DOMAIN, "unknown domain", 404)
        sets = [
            {
                "rrset_name": relative(name),
                "rrset_type": kind,
                "rrset_ttl": records[0]["ttl"],
                "rrset_values": list(self.values(name, kind)),
            }
            for (name, kind), records in self.sets.items()
        ]
        return page_of(sets, query, 500)[0]

    def _write(self, method, path, body):
        key = absolute(path[2]), path[3]
        require(bool(self.sets.pop(key, None)) == (method != "POST"), "existence", 409)
        if method != "DELETE":
            self.add(*key, *body["rrset_values"], ttl=body["rrset_ttl"])


@cache
def google_options():
    key = rsa.generate_private_key(65537, 1024)
    text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    account = json.dumps({"client_email": "a", "project_id": "p", "private_key": text})
    return {"auth_service_account_info": f"base64::{base64.b64encode(account.encode()).decode()}"}


class Google(_Imitation):
    name, prefix, min_ttl_s = "google", "/dns/v1/projects/p/", 0

    def options(self):
        return google_options()

    def _set(self, name, kind):
        first = self.sets[name, kind][0]
        data = first.get("instead") or {"rrdatas": list(self.values(name, kind))}
        return {"name": f"{name}.", "type": kind, "ttl": first["ttl"], **data}

    def _get(self, path, query):
        if path[-1] != "rrsets":
            return {"access_token": "t", "managedZones": [{"id": 1, "dnsName": f"{DOMAIN}."}]}
        sets = [self._set(*key) for key in self.sets]
        sets = [x for x in sets if all(query.get(k, x[k]) == x[k] for k in ("name", "type"))]
        sets, page, last = page_of(sets, {"page": query.get("pageToken", 1)}, 100)
        return {"rrsets": sets} | ({"nextPageToken": str(page + 1)} if page < last else {})

    def _write(self, method, path, body):
        for each in body.get("deletions", ()):
            key = each["name"][:-1], each["type"]
            require(key in self.sets and each == self._set(*key), "conditionNotMet", 412)
            del self.sets[key]
        for each in body["additions"]:
            key = each["name"][:-1], each["type"]
            names = [each["name"], *(each["rrdatas"] if key[1] in ("CNAME", "MX", "SRV") else ())]
            require(all(name.endswith(".") for name in names), "invalid")
            require(key not in self.sets, "alreadyExists", 409)
            self.add(*key, *each["rrdatas"], ttl=each["ttl"])
