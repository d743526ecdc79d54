"""The OpenAPI 3.1 description of the endpoints."""

from __future__ import annotations

import inspect
import re
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from types import NoneType
from typing import Any, Final

import msgspec

from penncloud.platform.resources import version
from penncloud.platform.stored import Stored, structs_of
from penncloud.platform.text.msgspec_texts import portable
from penncloud.web.core.api import ANY_SCOPE, CODES, KEY_REUSED, ROOT, UPGRADE_PENDING, Error
from penncloud.web.core.endpoints import Download, Endpoint, FileResponse

_INTRODUCTION: Final = """\
Send a token as `Authorization: Bearer TOKEN`. Create one at `/account/tokens`, or with
`penncloud token create`. Basic authentication with an app password reaches only the user's own data.

Lists are paged: repeat the request with `cursor` set to `next_cursor` until that is null. Status 400 means
that a request does not match this description; 403, 404 and 409 that it cannot be executed. After 503 it may
have been executed. Later releases add fields to responses, and codes to errors."""
# Responses that any request can get, and those for requests with a body.
_COMMON: Final = (400, 401, 403, 404, 413, 429, 503, 507)
_WITH_BODY: Final = (408, 415)
# The server refuses NUL in a path, and a slash ends a variable even if it is percent-encoded.
_VARIABLE: Final = {"pattern": r"^[^/\x00]+$"}
# Generated clients name their classes after the schemas, so a schema keeps its name when its type is renamed.
_PUBLISHED_NAMES: Final = {
    "GuestItem": "Reached",
    "ItemCounts": "MoveTally",
    "MigrationChange": "MoveChange",
    "MigrationCheck": "MoveCheck",
    "MigrationStatus": "MoveStatus",
    "MigrationSummary": "MoveSummary",
    "NewMigration": "NewMove",
    "PersonEntry": "MovePerson",
    "PersonProgress": "MoveProgress",
    "penncloud.web.notifications.SettingsChange": "penncloud.services.notifications.choices.SettingsChange",
}


def describe(endpoints: Sequence[Endpoint], password_scopes: Sequence[str]) -> dict[str, Any]:
    """Return the OpenAPI document. `password_scopes` are the scopes that Basic authentication gives."""
    types = [Error, *(kind for each in endpoints for kind in _json_types(each))]
    references, components = msgspec.json.schema_components(
        types, ref_template="#/components/schemas/{name}"
    )
    for name in _lenient_structs(types):
        del components[name]["additionalProperties"]
    schemas = dict(zip(types, references, strict=True))
    paths: dict[str, dict[str, Any]] = {}
    for endpoint in endpoints:
        operation = _operation(endpoint, schemas)
        if endpoint.scope in (ANY_SCOPE, *password_scopes):
            operation["security"].append({"password": []})
        paths.setdefault(ROOT + endpoint.path, {})[endpoint.method.lower()] = operation
    return {
        "openapi": "3.1.0",
        "info": {"title": "PennCloud", "version": version(), "description": _INTRODUCTION},
        "paths": _with_portable_patterns(_with_published_names(paths)),
        "components": {
            "schemas": _with_portable_patterns(_with_published_names(components)),
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "password": {"type": "http", "scheme": "basic"},
            },
        },
    }


def _with_published_names(part: dict[str, Any]) -> Any:
    encoded = msgspec.json.encode(part).decode()
    for name, published in _PUBLISHED_NAMES.items():
        encoded = re.sub(rf'(?<=["/]){name}(?=")', published, encoded)
    return msgspec.json.decode(encoded)


def _lenient_structs(types: Sequence[Any]) -> list[str]:
    """Return the names of the structs whose unknown fields the API ignores, although msgspec forbids them."""
    return [
        each.__name__
        for each in structs_of(types)
        if issubclass(each, Stored) and not each.is_strict_input
    ]


def _with_portable_patterns(value: Any, key: str = "") -> Any:
    if isinstance(value, dict):
        return {name: _with_portable_patterns(each, name) for name, each in value.items()}
    if isinstance(value, list):
        return [_with_portable_patterns(each) for each in value]
    return portable(value) if key == "pattern" else value


def _json_types(endpoint: Endpoint) -> list[Any]:
    kinds = (endpoint.types.get("body", NoneType), endpoint.response_type)
    return [each for each in kinds if each not in (NoneType, Download, FileResponse)]


def _operation(endpoint: Endpoint, schemas: Mapping[Any, Any]) -> dict[str, Any]:
    summary, _, details = (inspect.getdoc(endpoint.function) or "").partition("\n\n")
    operation = {
        "operationId": endpoint.function.__name__,
        "summary": summary,
        "description": f"{details}\n\nScope: `{endpoint.scope}`.".lstrip(),
        "tags": [endpoint.subject],
        "security": [{"token": [] if endpoint.scope == ANY_SCOPE else [endpoint.scope]}],
        "parameters": _parameters(endpoint),
        "responses": _success(endpoint, schemas) | _errors(endpoint, schemas[Error]),
    }
    if "body" in endpoint.types:
        content = _json_content(schemas[endpoint.types["body"]])
        operation["requestBody"] = {"required": True, "content": content}
    if "file" in endpoint.types:
        binary = {"schema": {"type": "string", "format": "binary"}}
        operation["requestBody"] = {"content": {"application/octet-stream": binary}}
    return operation


def _parameters(endpoint: Endpoint) -> list[dict[str, Any]]:
    types, schema = endpoint.types, msgspec.json.schema
    query = schema(endpoint.query_type)["$defs"]["Query"]
    found = []
    for name in endpoint.variables:
        own = schema(types[name])
        is_text = own.get("type") == "string"
        found.append((name, "path", True, _VARIABLE | own if is_text else own))
    for name, own in query["properties"].items():
        found.append((name, "query", name in query["required"], own))
    if "idempotency_key" in types:
        found.append(("Idempotency-Key", "header", False, schema(types["idempotency_key"])))
    return [dict(zip(("name", "in", "required", "schema"), each, strict=True)) for each in found]


def _success(endpoint: Endpoint, schemas: Mapping[Any, Any]) -> dict[str, Any]:
    kind = endpoint.response_type
    if kind is NoneType:
        return {"204": {"description": "Done"}}
    if kind is FileResponse:
        return {
            "200": {"description": "The file", "content": {"*/*": {}}},
            "206": {"description": "The requested range", "content": {"*/*": {}}},
            "304": {"description": "Not modified"},
        }
    content = {"application/zip": {}} if kind is Download else _json_content(schemas[kind])
    phrase = HTTPStatus(endpoint.status).phrase
    return {str(endpoint.status): {"description": phrase, "content": content}}


def _errors(endpoint: Endpoint, schema: Any) -> dict[str, Any]:
    has_body = "body" in endpoint.types or "file" in endpoint.types
    statuses = (*_COMMON, *(_WITH_BODY if has_body else ()))
    codes = {status: [CODES[status]] for status in statuses}
    codes[403] += "insufficient_scope", "switched_off"
    common = () if endpoint.method == "GET" else (UPGRADE_PENDING,)
    of_key = (KEY_REUSED,) if "idempotency_key" in endpoint.types else ()
    for refusal in (*endpoint.refusals, *common, *of_key):
        codes.setdefault(refusal.status, []).append(refusal.code)
    described = {
        str(status): {
            "description": "Codes: " + ", ".join(f"`{code}`" for code in codes[status]),
            "content": _json_content(schema),
        }
        for status in sorted(codes)
    }
    # The server refuses the request line before it knows the route, so the response has no body.
    return described | {"414": {"description": "The address is longer than 16 KiB."}}


def _json_content(schema: Any) -> dict[str, Any]:
    return {"application/json": {"schema": schema}}
