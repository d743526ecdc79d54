"""Serves endpoints of the JSON API: authentication, validation and errors.

    api = Endpoints("chat")  # the scope that a token needs

    @api.route("GET", "/chat/channels/{name}", Refusal(404, "no_such_channel", NoSuchChannel))
    async def get_channel(call: Call, name: str) -> Channel:
        '''Return a channel.'''

The `mount` of a web package calls `api.mount(app, context)`. Name and docstring of the function appear in the
OpenAPI description. `endpoints` lists the possible parameters and results.
"""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, Final, TypeVar

import msgspec
from attrs import frozen

from penncloud.platform.config import Cluster
from penncloud.platform.errors import PennCloudError
from penncloud.platform.stored import convert_input
from penncloud.platform.text.msgspec_texts import in_words
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.cloud import Cloud
from penncloud.services.identity.idempotency_keys import IdempotencyKeys, KeyReused
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE, BearerToken, Rights
from penncloud.services.identity.logins.sessions import Session
from penncloud.web.core.application import FORM_BYTES, Application, json_response, send_download
from penncloud.web.core.context import WebContext
from penncloud.web.core.endpoints import Download, Endpoint, FileBody, FileResponse, Refusal
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.gates import SwitchedOff
from penncloud.web.core.request import WebRequest

ROOT: Final = "/api/v1"
# For an endpoint that looks at the scopes of the caller itself.
ANY_SCOPE: Final = "any"
# Codes of the errors that are not a `Refusal`.
CODES: Final = {
    400: "invalid_request",
    401: "unauthorized",
    403: "forbidden",
    404: "not_found",
    405: "method_not_allowed",
    408: "too_slow",
    413: "too_large",
    415: "unsupported_media_type",
    421: "wrong_host",
    429: "too_many_attempts",
    500: "internal_error",
    503: "unavailable",
    507: "storage_full",
}
UPGRADE_PENDING: Final = Refusal(409, "upgrade_pending", UpgradePending)
KEY_REUSED: Final = Refusal(409, "idempotency_key_reused", KeyReused)
_CHALLENGE: Final = {
    "www-authenticate": 'Basic realm="PennCloud", charset="UTF-8", Bearer realm="PennCloud"'
}
_Function = TypeVar("_Function", bound=Callable[..., Awaitable[Any]])


def _number(text: str) -> float:
    """Parse a JSON number with a fraction or an exponent. Unlike `float`, it refuses 1e999."""
    number = msgspec.json.decode(text, type=float)
    return int(number) if number.is_integer() else number


_UNTYPED: Final = msgspec.json.Decoder(float_hook=_number)


class Problem(msgspec.Struct):
    """An API error. `code` is a stable identifier for programs, and `message` is for people."""

    code: str
    message: str


class Error(msgspec.Struct):
    error: Problem


class _Refused(WebError):
    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(status, message)
        self.code = code


@frozen(kw_only=True)
class _Login(Session):
    rights: Rights


@frozen
class Call:
    """An API request from an authenticated client."""

    context: WebContext
    rights: Rights

    @property
    def cloud(self) -> Cloud:
        return self.context.cloud

    @property
    def user(self) -> str:
        return self.rights.account.name

    def uid(self, idempotency_key: str) -> str:
        """Derive the UID for a new object from the user's idempotency key. Return "" without a key."""
        name = f"{self.user}@{self.cloud.cluster.domain} {idempotency_key}"
        return str(uuid.uuid5(uuid.NAMESPACE_OID, name)) if idempotency_key else ""

    def name(self, typed: str) -> str:
        """Resolve a typed name or mail address to a user or group name, as the web interface does."""
        return self.context.cloud.renamed.parse(typed)


class Endpoints:
    """A set of API endpoints that require the same token scope. See `services.identity.logins.api_tokens`."""

    def __init__(self, scope: str) -> None:
        self._scope = scope
        self._endpoints: list[Endpoint] = []

    def route(
        self,
        method: str,
        path: str,
        *refusals: Refusal,
        status: int = 200,
        items: str = "",
        max_body_bytes: Callable[[Cluster], int] | None = None,
        key_days: int | None = None,
    ) -> Callable[[_Function], _Function]:
        """Declare the decorated function as the endpoint for a path below `ROOT`.

        refusals: the errors that it raises. The first that matches is the response.
        status: of a response with a body.
        items: the key of a page's list, if that is not the last word of the path.
        max_body_bytes: returns the limit, if that is not 1 MiB.
        key_days: how long the function recognizes an `idempotency_key`, if not forever.
        """
        items = items or path.rpartition("/")[2]

        def declare(function: _Function) -> _Function:
            self._endpoints.append(
                Endpoint(
                    method=method,
                    path=path,
                    function=function,
                    scope=self._scope,
                    refusals=refusals,
                    status=status,
                    items=items,
                    max_body_bytes=max_body_bytes,
                    key_days=key_days,
                )
            )
            return function

        return declare

    def mount(self, app: Application, context: WebContext) -> None:
        for endpoint in self._endpoints:
            context.endpoints.append(endpoint)
            limit = endpoint.max_body_bytes
            app.route(
                ROOT + endpoint.path.replace("{", "<").replace("}", ">"),
                methods=[endpoint.method],
                access="program",
                off_status=403,  # Scripts repeat a request after 503.
                streamed="file" in endpoint.types,
                max_body_bytes=limit(context.cluster) if limit else FORM_BYTES,
                log_in=partial(_log_in, app, context.cloud, endpoint.scope),
            )(_responder(context, endpoint))


def error_body(request: WebRequest, error: WebError) -> bytes:
    code = error.code if isinstance(error, _Refused) else CODES.get(error.status, "failed")
    if isinstance(error, SwitchedOff):
        code = "switched_off"
    return json_response(request, Error(Problem(code, error.message)))


async def _log_in(app: Application, cloud: Cloud, scope: str, request: WebRequest) -> Session:
    """Check the token (RFC 6750) or password of a request before its body is received. Raises WebError."""
    scheme, _, token = (request.getHeader("authorization") or "").partition(" ")
    if scheme.lower() == "bearer":
        rights = await cloud.authenticator.check(BearerToken(token.strip()), request.login_address)
        if rights is None:
            raise WebError(401, "This token is wrong, has expired or was revoked.", _CHALLENGE)
    elif request.basic_credentials is None:
        raise WebError(401, "Send a Bearer token, or a username with an app password.", _CHALLENGE)
    else:
        rights = Rights(
            await app.verify_basic_credentials(request), cloud.api_tokens.password_scopes
        )
    account = rights.account
    if scope == ADMIN_SCOPE and not account.is_admin:
        raise _Refused(403, "insufficient_scope", "Only administrators can do this.")
    if scope not in (ANY_SCOPE, *rights.scopes):
        text = f"This needs a Bearer token with the scope “{scope}”. Create one at /account/tokens."
        raise _Refused(403, "insufficient_scope", text)
    return _Login(account.name, rights=rights)


def _responder(context: WebContext, endpoint: Endpoint) -> Callable[..., Awaitable[bytes | None]]:
    async def respond(request: WebRequest, **variables: str) -> bytes | None:
        assert isinstance(request.session, _Login)
        arguments = _arguments(endpoint, request, variables)
        try:
            result = await _call(endpoint, Call(context, request.session.rights), arguments)
            if isinstance(result, Download):
                await send_download(request, result.name, "application/zip", result.pieces)
                return None
            if isinstance(result, FileResponse):
                await result.send(request)
                return None
        except PennCloudError as error:
            for refusal in (*endpoint.refusals, UPGRADE_PENDING, KEY_REUSED):
                if isinstance(error, refusal.errors):
                    raise _Refused(refusal.status, refusal.code, sentence(error)) from error
            raise
        if result is None:
            request.setResponseCode(204)
            return b""
        request.setResponseCode(endpoint.status)
        return json_response(
            request, context.cloud.renamed.with_usernames(endpoint.response(result))
        )

    return respond


async def _call(endpoint: Endpoint, call: Call, arguments: Mapping[str, Any]) -> Any:
    """Run an endpoint's function, unless a different request has used its idempotency key."""
    if not (key := arguments.get("idempotency_key")):
        return await endpoint.function(call, **arguments)
    keys = IdempotencyKeys(call.cloud.table, call.context.environment, call.user)
    targets = [arguments[name] for name in endpoint.targets]
    reserved = await keys.reserve(
        (endpoint.scope, targets, key), (endpoint.path, arguments), endpoint.key_days
    )
    try:
        return await endpoint.function(call, **arguments)
    except PennCloudError as error:
        if reserved is not None and _is_refusal(endpoint, error):
            await keys.release(reserved)
        raise


def _is_refusal(endpoint: Endpoint, error: PennCloudError) -> bool:
    """Return whether an error shows that a request has had no effect."""
    if isinstance(error, WebError):
        return error.status < 500
    return any(isinstance(error, each.errors) for each in endpoint.refusals)


def _arguments(
    endpoint: Endpoint, request: WebRequest, variables: Mapping[str, str]
) -> dict[str, Any]:
    """Build the endpoint function's arguments from the request. Raises WebError."""
    types, query = endpoint.types, request.query.fields
    for name, values in query.items():
        if len(values) > 1:
            raise WebError(400, f"The parameter “{name[:100]}” is given more than once.")
    try:
        arguments = endpoint.query_arguments({name: values[0] for name, values in query.items()})
    except msgspec.ValidationError as error:
        raise WebError(400, f"Invalid query: {in_words(error)}") from error
    for name, value in variables.items():
        arguments[name] = _convert(f"“{name}” in the path", value, types[name])
    key = request.getHeader("idempotency-key")
    if key is not None and "idempotency_key" in types:
        arguments["idempotency_key"] = _convert("Idempotency-Key", key, types["idempotency_key"])
    if "file" in types:
        arguments["file"] = FileBody(request.body, request.body.length or 0)
    if "body" in types:
        kind = (request.getHeader("content-type") or "").partition(";")[0].strip().lower()
        if kind != "application/json":
            raise WebError(415, "Send JSON with the Content-Type header set to application/json.")
        arguments["body"] = _body(request, types["body"])
    return arguments


def _body(request: WebRequest, kind: Any) -> Any:
    try:
        return request.json(kind)
    except WebError:
        # In JSON Schema, 5e9 is an integer. Large bodies would take too much memory without types.
        if len(request.data) <= FORM_BYTES:
            with contextlib.suppress(msgspec.DecodeError, RecursionError, UnicodeError):
                return convert_input(_UNTYPED.decode(request.data), kind)
        raise


def _convert(subject: str, text: str, kind: Any) -> Any:
    try:
        return msgspec.convert(text, kind, strict=False)
    except msgspec.ValidationError as error:
        raise WebError(400, f"Invalid {subject}: {in_words(error)}") from error
