"""Web application: finds the route of a request, checks the client's access, and turns errors into responses.

    @app.route("/chat/new", methods=["POST"])
    async def post(request: WebRequest) -> bytes: ...

A route's function returns the body of the response, or None if it has written the response itself. It
raises `WebError` for a response with another status. Login, CSRF token and origin are checked here for
all routes.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, Literal, TypeVar
from urllib.parse import quote, unquote

import msgspec
from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure
from werkzeug.exceptions import HTTPException, MethodNotAllowed, NotFound
from werkzeug.routing import Map

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import (
    NEUTRAL,
    current_username,
    message_of,
    reader_locale,
    speaking,
    tr,
)
from penncloud.platform.stored import without_unknown
from penncloud.services.base.blobs import is_lost
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.base.virus_scanner import ScannerUnavailable, ScanRefused, VirusFound
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.logins.ways import KeeperUnavailable
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.leaving.exports import TooManyExports
from penncloud.store.table import InvalidRequest, StorageFull
from penncloud.web.core.body import MAX_WHOLE_BODIES, MAX_WHOLE_BODIES_PER_ACCOUNT, BodySlots
from penncloud.web.core.compression import compress_response
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import ConflictQuestion
from penncloud.web.core.errors import (
    AccessEnded,
    BodyTooLarge,
    ClientGone,
    ItemDamaged,
    TooManyBodies,
    TooSlow,
    WebError,
    sentence,
    wait_text,
)
from penncloud.web.core.gates import STATUS_FOR_APPS, Gate, SwitchedOff
from penncloud.web.core.languages import locale_of, translate_message
from penncloud.web.core.offline import is_from_outbox, respond_once
from penncloud.web.core.request import SESSION_COOKIE, SMALL_BODY_BYTES, VISITOR_COOKIE, WebRequest
from penncloud.web.core.routing import Router
from penncloud.web.core.security import SAFE_METHODS, SECURITY_HEADERS
from penncloud.web.core.single_use import FIELD, respond_single_use
from penncloud.web.core.time_zones import reader_zone, time_zone

# Maximum body of an ordinary route for users: forms, and JSON from scripts.
FORM_BYTES: Final = 1024 * 1024
_CONTENT_HEADERS: Final = (
    "content-type",
    "content-disposition",
    "content-range",
    "etag",
    "last-modified",
)
# Values of Retry-After.
_STORE_RETRY_S: Final = 2
_SCANNER_RETRY_S: Final = 60
_UPLOAD_RETRY_S: Final = 5
_VISITOR_COOKIE_S: Final = 24 * 3600

# "public" routes have CSRF tokens, but need no login. "open" routes have neither and read no session. For
# "program" routes, clients send their password with each request; cookies and CSRF tokens are not used.
Access = Literal["open", "public", "user", "admin", "program"]
ErrorBody = Callable[[WebRequest, WebError], bytes]
LogIn = Callable[[WebRequest], Awaitable[Session]]
ErrorStatuses = Mapping[type[PennCloudError], int]
_Handler = TypeVar("_Handler", bound=Callable[..., Any])


class Route(msgspec.Struct, frozen=True):
    """Options of a route, see `Application.route`."""

    access: Access
    streamed: bool
    max_body_bytes: int
    csrf_in_body: bool
    programs: bool
    error_body: ErrorBody | None
    errors: ErrorStatuses
    log_in: LogIn
    checks_login: bool
    guests: bool
    gate: Gate
    off_status: int


class Application:
    log = Logger()

    def __init__(self, context: WebContext) -> None:
        self._context = context
        self._routes: dict[str, Route] = {}
        self._functions: dict[str, Callable[..., Any]] = {}
        self._error_bodies: dict[bytes, ErrorBody] = {}
        self._slots = BodySlots()
        self._whole_slots = BodySlots(MAX_WHOLE_BODIES, MAX_WHOLE_BODIES_PER_ACCOUNT)
        self.router = Router(self._handle_request, self._handle_error)

    @property
    def url_map(self) -> Map:
        """The rules of all routes. Compiling them is slow, so servers do not use this."""
        return self.router.complete_map()

    def route(
        self,
        url: str,
        *,
        methods: Sequence[str] = ("GET",),
        access: Access = "user",
        streamed: bool = False,
        max_body_bytes: int | None = None,
        csrf_in_body: bool = False,
        programs: bool = False,
        error_body: ErrorBody | None = None,
        log_in: LogIn | None = None,
        errors: ErrorStatuses | None = None,
        checks_login: bool = False,
        guests: bool = False,
        off_status: int | None = None,
        **rule: Any,
    ) -> Callable[[_Handler], _Handler]:
        """Register the decorated function, which is called with the request and the variables in `url`.

        streamed: call the function before the body has arrived; it reads `request.body`.
        max_body_bytes: by default 1 MiB for "user" and "admin" routes, otherwise 16 KiB.
        csrf_in_body: the streamed body contains the CSRF token, and the function calls `request.check_csrf`.
            Otherwise it is in the field `csrf` of a form, or in the header X-CSRF-Token.
        programs: programs can also log in with HTTP Basic authentication.
        error_body: returns the body of error responses. Otherwise it is a page, or JSON for scripts.
        errors: the status for errors of services, whose text is the message. The first matching class counts.
        log_in: logs in a program, or raises WebError. By default, it uses HTTP Basic authentication.
        checks_login: the function notices the end of the login itself. Otherwise `request.rights` does.
        guests: the session can be a guest's. Otherwise guests are refused, or are visitors if it is "public".
        off_status: the response while its feature is off. By default 503 for programs, and otherwise 404.
        """
        log_in = log_in or self._log_in_program
        if max_body_bytes is None:
            max_body_bytes = FORM_BYTES if access in ("user", "admin") else SMALL_BODY_BYTES
        route = Route(
            access=access,
            streamed=streamed,
            max_body_bytes=max_body_bytes,
            csrf_in_body=csrf_in_body,
            programs=programs,
            error_body=error_body,
            errors=errors or {},
            log_in=log_in,
            checks_login=checks_login,
            guests=guests,
            gate=self._context.gates.current,
            off_status=off_status or (STATUS_FOR_APPS if access == "program" else 404),
        )

        def register(function: _Handler) -> _Handler:
            # Unique, although routes can share a function, and features can use the same names.
            endpoint = f"{function.__module__}.{function.__qualname__} {url} {','.join(methods)}"
            self._routes[endpoint] = route
            self._functions[endpoint] = function
            self.router.add(url, endpoint, methods=methods, **rule)
            return function

        return register

    def set_error_body(self, path: str, error_body: ErrorBody) -> None:
        """Set the function that builds error bodies at and below a path, even for URLs without a route."""
        self._error_bodies[f"{path}/".encode()] = error_body

    def find_route(self, method: bytes, path: bytes) -> Route | None:
        """Return the route of a request, or None if the response will be an error."""
        text = unquote(path.decode("ascii", "replace"), errors="replace")
        try:
            endpoint = self.router.find_endpoint(method.decode("ascii", "replace"), text)
        except HTTPException:
            return None
        return self._routes[endpoint]

    def _handle_request(
        self, endpoint: str, request: WebRequest, variables: Mapping[str, Any]
    ) -> Deferred[Any]:
        call = partial(self._functions[endpoint], request, **variables)
        response = self._respond(self._routes[endpoint], request, call)
        return self._shield(Deferred.fromCoroutine(response))

    async def _respond(
        self, route: Route, request: WebRequest, call: Callable[[], Any]
    ) -> bytes | None:
        """Check a request, and let `call` respond to it."""
        request.error_body = route.error_body
        try:
            if route.access != "open" and self._context.cloud.settings.is_first_read_due:
                await self._context.cloud.settings.refresh()  # for the names of renamed users
            current_username.set(self._context.cloud.renamed.username)
            await self._check_access(route, request)
            reader_zone.set(time_zone(request))
            if route.access in ("open", "program") or request.password_login:
                reader_locale.set(NEUTRAL)
            else:
                await self._context.address_reader(request)
            if route.gate.names:
                await self._pass_gate(route)
            if is_from_outbox(request):
                call = partial(respond_once, self._context.table, request, call)
            elif form_id := _single_use_id(route, request):
                call = partial(respond_single_use, self._context, request, form_id, call)
            result: Any = call()
            if isinstance(result, Awaitable):
                result = await result
            return self._complete(request, result)
        except tuple(route.errors) as error:
            status = next(each for kind, each in route.errors.items() if isinstance(error, kind))
            raise WebError(status, sentence(error)) from error
        finally:
            self._slots_for(route, request).release(_slot_name(request), request.body)
            request.free_body()
            request.rights.release()

    async def _check_access(self, route: Route, request: WebRequest) -> None:
        """Check whether the client can use the route, and receive the body of an ordinary route.

        Raises WebError, TooManyBodies and the errors of `Body.read`.
        """
        if route.access == "open":
            if not route.streamed:
                await request.load()
            return
        is_change = request.method not in SAFE_METHODS
        is_program = route.access == "program"
        has_password = is_program or (route.programs and request.basic_credentials is not None)
        if has_password:
            request.session = await route.log_in(request)
        else:
            await self._find_session(request)
            if request.session is not None and request.session.is_guest and not route.guests:
                self._exclude_guest(route, request)
        if is_change:
            request.check_origin()
        if route.access != "public" and request.session is None:
            raise self._login_required(request)
        if route.access == "admin" and not request.login.is_admin:
            raise WebError(403, tr("Only administrators can see this page."))
        self._hold_login(route, request, has_password=has_password)
        body = request.body
        may_grow = body.length is None and not body.is_complete
        may_be_large = request.session is not None or route.streamed
        if may_be_large and (request.has_large_body or may_grow):
            self._slots_for(route, request).acquire(_slot_name(request), body)
        if not route.streamed:
            await request.load()
        if is_change and not route.csrf_in_body and not has_password:
            token = request.getHeader("x-csrf-token")
            if token is None and not route.streamed:
                token = request.form().text("csrf", "")
            request.check_csrf(token or "")

    async def _pass_gate(self, route: Route) -> None:
        settings = self._context.cloud.settings
        if settings.is_first_read_due:
            await settings.refresh()
        if not route.gate.is_open:
            raise SwitchedOff(route.off_status)

    def _exclude_guest(self, route: Route, request: WebRequest) -> None:
        if route.access != "public":
            raise WebError(403, tr("Guests can open only what was shared with them."))
        request.session = None
        self._set_visitor_token(request)

    def _hold_login(self, route: Route, request: WebRequest, *, has_password: bool) -> None:
        if route.access == "public" or route.checks_login:
            return
        if has_password:
            request.rights.hold(partial(route.log_in, request))
        else:
            request.rights.hold(partial(self._confirm_session, request.login))

    async def _confirm_session(self, session: Session) -> None:
        if not await self._context.cloud.sessions.exists(session):
            raise WebError(401, tr("Please log in."))

    def _slots_for(self, route: Route, request: WebRequest) -> BodySlots:
        size = request.body.length or route.max_body_bytes
        return self._whole_slots if size > FORM_BYTES and not route.streamed else self._slots

    async def _log_in_program(self, request: WebRequest) -> Session:
        account = await self.verify_basic_credentials(request)
        return Session(name=account.name, is_admin=account.is_admin, account=account)

    async def verify_basic_credentials(self, request: WebRequest) -> Account:
        """Return the account of HTTP Basic authentication (RFC 7617). Raises WebError."""
        challenge = {"www-authenticate": 'Basic realm="PennCloud", charset="UTF-8"'}
        if (credentials := request.basic_credentials) is None:
            raise WebError(
                401, tr("Please log in with your username and an app password."), challenge
            )
        authenticator = self._context.cloud.authenticator
        # A transfer does not log in again, because the failed attempts of strangers could end it.
        if earlier := request.password_login:
            account = await authenticator.account_if_valid(earlier, request.login_address)
            if account is None:
                raise WebError(401, tr("Please log in again."), challenge)
            return account
        login, password = credentials
        name = self._context.cloud.renamed.parse_accepted(login)
        try:
            found = await authenticator.log_in_program(name, password, request.login_address)
        except TooManyAttempts as error:
            retry = {"retry-after": str(math.ceil(error.wait_s))}
            raise WebError(429, tr("Too many failed attempts."), retry) from error
        if found is None:
            raise WebError(401, tr("Incorrect username or password."), challenge)
        request.password_login = found
        return found.account

    async def _find_session(self, request: WebRequest) -> None:
        cookie = request.cookie(SESSION_COOKIE)
        sessions = self._context.cloud.sessions
        session = await sessions.find(cookie) if cookie else None
        if request.is_gone:
            raise ClientGone("the client closed the connection")
        # Anybody could have begun a session with a published password.
        if session is None or (session.default_password and not request.is_private):
            self._set_visitor_token(request)
            return
        request.session = session
        if session.was_renewed:
            request.set_cookie(SESSION_COOKIE, session.cookie, sessions.lifetime_s)

    def _set_visitor_token(self, request: WebRequest) -> None:
        """Set a random token for a client that has not logged in. Its CSRF token is derived from it."""
        request.visitor_token = request.cookie(VISITOR_COOKIE)
        if len(request.visitor_token) != 32 or not request.visitor_token.isalnum():
            request.visitor_token = self._context.environment.entropy(16).hex()
            request.set_cookie(VISITOR_COOKIE, request.visitor_token, _VISITOR_COOKIE_S)

    def _login_required(self, request: WebRequest) -> WebError:
        if not request.wants_page:
            return WebError(401, tr("Please log in."))
        target = "/login"
        if request.method in SAFE_METHODS and request.uri != b"/":
            target += "?next=" + quote(request.uri.decode("ascii", "replace"), safe="")
        return WebError(303, tr("Please log in."), {"location": target})

    def _complete(self, request: WebRequest, result: Any) -> bytes | None:
        """Finish a route's result for sending: compress it, and set the content type and length.

        Return None if `result` is neither a string nor bytes.
        """
        if isinstance(result, str):
            result = result.encode()
        if not isinstance(result, bytes):
            return None
        if not request.responseHeaders.hasHeader(b"content-type"):
            request.setHeader(b"content-type", b"text/html; charset=utf-8")
        body = compress_response(request, result, self._context.environment)
        # With a known length, clients can use the response although they are still sending the request.
        if request.code not in (204, 304):
            request.setHeader(b"content-length", b"%d" % len(body))
        return body

    def _shield(self, response: Deferred[Any]) -> Deferred[Any]:
        """Return a Deferred that can be cancelled without cancelling `response`.

        Klein cancels routes when the client closes the connection. A partial change would be correct,
        because a crash can leave one too, but it would have to be repaired.
        """
        if response.called:
            return response
        outer: Deferred[Any] = Deferred()

        def done(result: Any) -> None:
            if not outer.called:
                outer.callback(result)
            elif isinstance(result, Failure) and not result.check(PennCloudError):
                self.log.failure("a request failed after its client had disconnected", result)

        response.addBoth(done)
        return outer

    async def _handle_error(self, request: WebRequest, failure: Failure) -> bytes | None:
        """Respond to a request whose route, or the search for it, failed. Called by Klein."""
        current_username.set(self._context.cloud.renamed.username)
        if request.startedWriting:
            if isinstance(failure.value, PennCloudError) and is_lost(failure.value):
                self.log.warn("a response was cut off: {error}", error=str(failure.value))
            elif not failure.check(ClientGone, AccessEnded):
                self.log.failure("a response failed after its start", failure)
            request.abort()
            return None
        if failure.check(NotFound) and request.wants_page and request.cookie(SESSION_COOKIE):
            # The page has the user's navigation, although no route has checked the session.
            with contextlib.suppress(PennCloudError):
                await self._find_session(request)
        if isinstance(failure.value, PennCloudError) and is_lost(failure.value):
            return self._damage_response(request, failure.value)
        return self.error_response(request, self._as_web_error(failure))

    def _damage_response(self, request: WebRequest, error: PennCloudError) -> bytes | None:
        self.log.warn("responded with status 500: {error}", error=str(error))
        # A download has set these, and browsers would take the error page for the file.
        for name in _CONTENT_HEADERS:
            request.responseHeaders.removeHeader(name)
        for header, value in SECURITY_HEADERS:
            request.setHeader(header, value)
        return self.error_response(request, ItemDamaged())

    def error_response(self, request: WebRequest, error: WebError) -> bytes | None:
        """Turn an error into a response: set the status and headers, and return the body.

        The body is in the route's own error format, or an error page, or JSON for scripts.
        """
        request.setResponseCode(error.status)
        for name, value in error.headers.items():
            request.setHeader(name, value)
        if error.status in (302, 303):
            return self._complete(request, b"")
        path = request.path + b"/"
        inherited = (body for below, body in self._error_bodies.items() if path.startswith(below))
        if error_body := request.error_body or next(inherited, None):
            with speaking(NEUTRAL):
                return self._complete(request, error_body(request, error))
        with speaking(NEUTRAL if request.password_login else locale_of(request)):
            if isinstance(error, ConflictQuestion):
                return self._complete(request, self._ask(request, error))
            if not request.wants_page:
                return self._complete(request, json_response(request, {"error": error.message}))
            delete_url = error.delete_url if isinstance(error, ItemDamaged) else ""
            page = self._context.page(
                request,
                "error.html",
                status=error.status,
                text=error.message,
                delete_url=delete_url,
            )
        return self._complete(request, page)

    def _ask(self, request: WebRequest, question: ConflictQuestion) -> bytes:
        # Scripts get the dialog even if they accept HTML. Only they send the token in a header.
        if request.wants_page and request.getHeader("x-csrf-token") is None:
            return self._context.page(request, "conflict.html", question=question)
        dialog = self._context.part("conflict_dialog.html", question=question)
        return json_response(request, {"error": question.message, "conflict": str(dialog)})

    def _as_web_error(self, failure: Failure) -> WebError:
        error = failure.value
        match error:
            case WebError():
                return error
            case InvalidRequest():
                # For example, an id in a form is too long for a column.
                self.log.warn("the store has rejected a request: {error}", error=str(error))
                return WebError(400, tr("Invalid request."))
            case UpgradePending():
                return WebError(409, sentence(error))
            case BodyTooLarge():
                return WebError(413, tr("The request is too large."))
            case TooSlow():
                return WebError(408, tr("The connection is too slow."))
            case TooManyAttempts():
                retry = {"retry-after": str(math.ceil(error.wait_s))}
                return WebError(429, error.advice or wait_text(error), retry)
            case TooManyBodies():
                return WebError(
                    503,
                    tr("Too many uploads at the same time. Please try again."),
                    {"retry-after": str(_UPLOAD_RETRY_S)},
                )
            case HTTPException():
                return _routing_error(error)
            case QuotaExceeded():
                return WebError(507, sentence(error))
            case ScanRefused() | ScannerUnavailable():
                return _scan_error(error)
            case StorageFull():
                self.log.warn("responded with status 507: {error}", error=str(error))
                return WebError(
                    507,
                    tr(
                        "Storage is full. Delete files or emails that you do not need and try "
                        "again in 15 minutes, or ask the administrator for more space."
                    ),
                )
            case PennCloudError() if error.retryable:
                self.log.warn("responded with status 503: {error}", error=str(error))
                return WebError(503, _outage_text(error), {"retry-after": str(_STORE_RETRY_S)})
        self.log.failure("a request failed", failure)
        return WebError(500, tr("Something went wrong. The error was logged."))


def _outage_text(error: PennCloudError) -> str:
    if isinstance(error, KeeperUnavailable):
        return error.for_users
    return tr(
        "The cloud is temporarily unavailable. Nothing was lost. Please try again in a moment."
    )


def _routing_error(error: HTTPException) -> WebError:
    if isinstance(error, NotFound):
        return WebError(404, tr("There is no page at this URL."))
    if isinstance(error, MethodNotAllowed):
        allowed = ", ".join(sorted(error.valid_methods or ()))
        return WebError(405, tr("This URL does not support that method."), {"allow": allowed})
    return WebError(error.code or 400, error.description or "Bad request.")


def _scan_error(error: ScanRefused | ScannerUnavailable) -> WebError:
    if error.retryable:
        return WebError(503, sentence(error), {"retry-after": str(_SCANNER_RETRY_S)})
    return WebError(415 if isinstance(error, VirusFound) else 413, sentence(error))


def json_response(request: WebRequest, value: Any) -> bytes:
    request.setHeader(b"content-type", b"application/json")
    return msgspec.json.encode(without_unknown(value), enc_hook=translate_message)


async def send_download(
    request: WebRequest, name: str, content_type: str, pieces: AsyncGenerator[bytes]
) -> None:
    """Send a file while it is written. If it fails after its first piece, the connection is aborted."""
    async with contextlib.aclosing(pieces):
        # Before the headers, so that an early failure gets an ordinary response.
        try:
            first = await anext(pieces)
        except TooManyExports as error:
            raise WebError(429, message_of(error)) from error
        request.setHeader("content-type", content_type)
        request.setHeader("content-disposition", f'attachment; filename="{name}"')
        await request.send(first)
        await request.send_all(pieces)


def see_other(request: WebRequest, path: str) -> bytes:
    """Redirect to a page of this site with 303, so that a reload does not post a form again."""
    request.setResponseCode(303)
    request.setHeader(b"location", path.encode())
    return b""


def _single_use_id(route: Route, request: WebRequest) -> str:
    if request.method != b"POST" or route.access not in ("user", "admin") or route.streamed:
        return ""
    # Other routes must not pay for parsing a body that they do not read as a form.
    return request.form().text(FIELD, "") if FIELD.encode() in request.data else ""


def _slot_name(request: WebRequest) -> str:
    """Return the username whose limit of concurrent uploads applies, or "" for all anonymous clients."""
    return "" if request.session is None else request.session.name
