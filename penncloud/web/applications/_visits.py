"""The OpenID Connect routes to which applications send a browser to log in or out."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr
from penncloud.services.applications.access import CurrentUser, find_standing
from penncloud.services.applications.claims import issuer_of
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.protocol import (
    AuthorizationRequest,
    OAuthError,
    parse_authorization,
    single_values,
    split_scopes,
    with_query,
)
from penncloud.services.applications.redirects import is_web_url
from penncloud.services.applications.rows import Client
from penncloud.services.applications.tokens import NameInherited, NotAdmitted
from penncloud.services.identity.logins.sessions import Session
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form
from penncloud.web.core.request import SESSION_COOKIE, WebRequest
from penncloud.web.core.security import CONTENT_SECURITY_POLICY, NEW_LOGIN, local_path

# Our own parameters of a request that returns from the login. The first is a signed token with the time at
# which the browser was sent there, and its session then. The second stands for the long `id_token_hint`.
_SENT: Final = "sent_to_login"
_SUBJECT: Final = "expected_subject"
_LOGIN_S: Final = 3600.0
_CLOCK_DIFFERENCE_S: Final = 5.0
# Browsers apply `form-action` to the application's redirects too, which can lead anywhere.
_FORM_POST_POLICY: Final = CONTENT_SECURITY_POLICY.replace(" form-action 'self';", "")


def repeat_with_get(request: WebRequest) -> bytes:
    """Redirect a POST request to a GET request with the same parameters.

    Browsers send our cookies with the links and redirects of other sites, but not with their forms.
    """
    query = urlencode(request.form().fields, doseq=True)
    return see_other(request, f"{request.path.decode()}?{query}")


class _Visits(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._provider = context.cloud.feature(ApplicationsFeature)

    def _leave_by_page(self, request: WebRequest, client: Client, url: str) -> bytes:
        """Send the browser back to an application through a page instead of an HTTP redirect.

        After one of our forms, the CSP directive `form-action` would block the redirect.
        """
        if "text/html" not in (request.getHeader("accept") or ""):
            return see_other(request, url)
        return self._context.page(
            request, "applications/leave.html", client=client, url=url, is_inline=True
        )


class _ConsentNeeded(Exception):
    """The user has to allow this login first."""

    def __init__(self, standing: CurrentUser) -> None:
        self.standing = standing


class Authorization(_Visits):
    async def authorize(self, request: WebRequest) -> bytes:
        return await self._answer(request, has_consent=False)

    async def confirm(self, request: WebRequest) -> bytes:
        """Handle the form of the consent page. Its URL repeats the authorization request."""
        if request.form().text("allow", ""):
            return await self._answer(request, has_consent=True)
        client, uri = await self._registered_client(request.query)
        refusal = OAuthError("access_denied", "the user has not allowed the login")
        return self._return(request, client, uri, refusal.fields)

    async def _answer(self, request: WebRequest, *, has_consent: bool) -> bytes:
        client, uri = await self._registered_client(request.query)
        needs_consent = client.needs_consent(uri) and not has_consent
        try:
            result = {"code": await self._create_code(request, client, needs_consent=needs_consent)}
        except OAuthError as error:
            result = error.fields
        except _ConsentNeeded as needed:
            return self._context.page(
                request,
                "applications/consent.html",
                client=client,
                address=needed.standing.address,
                query=urlencode(request.query.fields, doseq=True),
            )
        return self._return(request, client, uri, result)

    def _return(
        self, request: WebRequest, client: Client, uri: str, result: dict[str, str]
    ) -> bytes:
        """Send the browser back to the application with a code or an error."""
        query = request.query
        result |= {"state": query.text("state", ""), "iss": issuer_of(self._cloud)}
        if query.text("response_mode", "") == "form_post" and is_web_url(uri):
            return self._leave_by_form(request, client, uri, result)
        url = with_query(uri, result)
        follows_form = _SENT in query.fields or request.method == b"POST"
        # A browser may open an app only after a click, so the page has a link.
        if follows_form or not is_web_url(uri):
            return self._leave_by_page(request, client, url)
        return see_other(request, url)

    def _leave_by_form(
        self, request: WebRequest, client: Client, uri: str, result: Mapping[str, str]
    ) -> bytes:
        """Let the browser post the result to the application (OAuth 2.0 Form Post Response Mode)."""
        fields = {name: value for name, value in result.items() if value}
        page = self._context.page(
            request,
            "applications/leave.html",
            client=client,
            url=uri,
            fields=fields,
            is_inline=True,
        )
        request.setHeader("content-security-policy", _FORM_POST_POLICY)
        # With our usual policy, the application would get `Origin: null`.
        request.setHeader("referrer-policy", "strict-origin")
        return page

    async def _registered_client(self, query: Form) -> tuple[Client, str]:
        """Return the OAuth client and the redirect URI of a request. Raises WebError if either is unknown.

        These errors are shown here, because the redirect URI is not trusted (RFC 6749, 4.1.2.1).
        """
        client = await self._provider.clients.find(query.text("client_id", ""))
        if client is None:
            raise WebError(
                400, tr("The cloud does not know this application. Please tell an administrator.")
            )
        if self._provider.clients.shared_host(client.settings):
            text = tr(
                "{name} needs a host name of its own before you can log in to it. Please tell an"
                " administrator.",
                name=client.name,
            )
            raise WebError(400, text)
        uri = query.text("redirect_uri", "")
        registered = client.settings.redirect_uris
        # Only plain OAuth lets a client leave out its single URI (RFC 6749, 3.1.2.3).
        if (
            not uri
            and len(registered) == 1
            and "openid" not in split_scopes(query.text("scope", ""))
        ):
            return client, registered[0]
        if not client.has_redirect_uri(uri):
            text = tr(
                "“{uri}” is not a redirect URI of {name}. Please tell an administrator.",
                uri=uri[:200],
                name=client.name,
            )
            raise WebError(400, text)
        return client, uri

    async def _create_code(
        self, request: WebRequest, client: Client, *, needs_consent: bool
    ) -> str:
        """Check an authorization request, and return an authorization code for the logged-in user.

        Raises OAuthError for the application, and WebError or _ConsentNeeded for the user.
        """
        values = single_values(request.query.fields)
        wanted = parse_authorization(values, is_public=client.is_public)
        if hint := values.pop("id_token_hint", ""):
            claims = await self._provider.keys.read_id_token(hint)
            if claims is None:
                raise OAuthError("login_required", "id_token_hint has no valid signature")
            values[_SUBJECT] = claims["sub"]
        standing = await self._logged_in_user(request, wanted, values)
        if standing is None:
            location = await self._login_url(request, wanted, values)
            raise WebError(303, tr("Please log in."), {"location": location})
        if needs_consent and standing.may_use(client):
            if wanted.is_silent:
                raise OAuthError("consent_required", "the user has to allow the login")
            raise _ConsentNeeded(standing)
        try:
            return await self._provider.tokens.create_code(
                client, standing, request.login.id, wanted, request.client_address
            )
        except NotAdmitted as error:
            if wanted.is_silent:
                raise OAuthError("access_denied", str(error)) from error
            raise WebError(403, _refusal(client, error)) from error

    async def _logged_in_user(
        self, request: WebRequest, wanted: AuthorizationRequest, values: Mapping[str, str]
    ) -> CurrentUser | None:
        """Return the user, or None if a login has to come first."""
        session = request.session
        if session is None:
            return None
        standing = await find_standing(self._cloud, session.name, [session.id])
        if standing is None or session.id not in standing.sessions:
            return None
        started = standing.sessions[session.id]
        is_expected = values.get(_SUBJECT, standing.subject) == standing.subject
        if earlier := await self._session_before_login(values.get(_SENT, ""), session, started):
            if earlier.id:
                await self._provider.logins.replace_session(earlier, session)
            if not is_expected:
                raise OAuthError("login_required", "somebody else has logged in")
            return standing
        age_s = abs(self._context.environment.now() - started)
        is_recent = wanted.max_age_s is None or age_s < wanted.max_age_s
        return standing if is_expected and is_recent else None

    async def _session_before_login(
        self, token: str, session: Session, started: float
    ) -> Session | None:
        """Return the browser's previous session if the user has logged in for this request, else None.

        The session is empty if nobody was logged in before.
        """
        sent = await self._cloud.authenticator.tokens.read("authorize", token) if token else None
        if sent is None:
            return None
        sent_at, name, session_id = sent.split("~")
        is_new = session.id != session_id and started >= int(sent_at) - _CLOCK_DIFFERENCE_S
        return Session(name, session_id) if is_new else None

    async def _login_url(
        self, request: WebRequest, wanted: AuthorizationRequest, values: Mapping[str, str]
    ) -> str:
        if wanted.is_silent:
            raise OAuthError("login_required", "the user has to log in")
        session = request.session or Session("")
        sent = f"{int(self._context.environment.now())}~{session.name}~{session.id}"
        own = {_SENT: await self._cloud.authenticator.tokens.create("authorize", sent, _LOGIN_S)}
        if session.id or wanted.max_age_s is not None:
            own[NEW_LOGIN] = "1"
        target = with_query("/oauth/authorize", {**values, **own})
        if local_path(target) != target:
            raise OAuthError("invalid_request", "the request is too long")
        return with_query("/guest/login" if session.is_guest else "/login", {"next": target})


def _refusal(client: Client, error: NotAdmitted) -> str:
    if isinstance(error, NameInherited):
        return tr(
            "Somebody else has used {name} with your username before. Please ask an administrator to"
            " release the username for this application.",
            name=client.name,
        )
    return tr("You have no access to {name}. An administrator can change that.", name=client.name)


class Logout(_Visits):
    """Handles logouts that an application starts (OpenID Connect RP-Initiated Logout 1.0)."""

    async def begin(self, request: WebRequest) -> bytes:
        """Handle an application's request to log the user out.

        Any site can link here, so the user has to confirm unless `id_token_hint` is from this session.
        """
        query, session = request.query, request.session
        hint = query.text("id_token_hint", "")
        claims = await self._provider.keys.read_id_token(hint) if hint else None
        client_id = query.text("client_id", "")
        if claims is not None:
            if client_id not in ("", claims["aud"]):
                raise WebError(400, tr("Invalid request."))
            client_id = claims["aud"]
        client = await self._provider.clients.find(client_id)
        if session is None:
            return await self._log_out(request, client, query)
        if (
            claims
            and client
            and await self._provider.logins.has_sid(session, client, claims["sid"])
        ):
            return await self._log_out(request, client, query)
        return self._context.page(
            request, "applications/logout.html", client_id=client_id, query=query
        )

    async def confirm(self, request: WebRequest) -> bytes:
        form = request.form()
        client = await self._provider.clients.find(form.text("client_id", ""))
        return await self._log_out(request, client, form)

    async def _log_out(self, request: WebRequest, client: Client | None, fields: Form) -> bytes:
        session, request.session = request.session, None
        if session is not None:
            await self._cloud.sessions.end(session)
            request.set_cookie(SESSION_COOKIE, "", 0)
        uri = fields.text("post_logout_redirect_uri", "")
        if (
            client is None
            or not client.has_post_logout_redirect_uri(uri)
            or self._provider.clients.shared_host(client.settings)
        ):
            return see_other(request, "/guest/login" if session and session.is_guest else "/login")
        url = with_query(uri, {"state": fields.text("state", "")})
        return self._leave_by_page(request, client, url)
