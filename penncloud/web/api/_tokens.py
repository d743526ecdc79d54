"""Endpoints for the caller's own API tokens."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from penncloud.services.identity.logins.api_tokens import (
    DEFAULT_DAYS,
    MAX_DAYS,
    MAX_LABEL_CHARACTERS,
    TOKENS_SCOPE,
    ApiToken,
    NoSuchToken,
    TokenRefused,
    TokenTooStrong,
)
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal

api = Endpoints(TOKENS_SCOPE)


class NewToken(Body, frozen=True):
    """A request for an API token.

    It expires after `expires_in_days`, and no later than the token that creates it. With null, it
    expires only after 400 days without a use.
    """

    label: Annotated[str, Meta(min_length=1, max_length=MAX_LABEL_CHARACTERS)]
    scopes: Annotated[list[Name], Meta(min_length=1, max_length=100, examples=[["account"]])]
    expires_in_days: Annotated[int, Meta(ge=1, le=MAX_DAYS)] | None = DEFAULT_DAYS


class CreatedToken(ApiToken, frozen=True):
    """A new token. `token` is not shown again."""

    token: str


@api.route("GET", "/tokens")
async def list_tokens(call: Call, paging: Paging) -> Page[ApiToken]:
    """List your tokens, the oldest first."""
    tokens = await call.cloud.api_tokens.all(call.user)
    return paging.cut(tokens, ApiToken.position)


@api.route(
    "POST",
    "/tokens",
    Refusal(403, "token_too_strong", TokenTooStrong),
    Refusal(409, "token_refused", TokenRefused),
    status=201,
)
async def create_token(call: Call, body: NewToken) -> CreatedToken:
    """Create an API token with a subset of your own scopes."""
    token, created = await call.cloud.api_tokens.create(
        call.user,
        body.label,
        body.scopes,
        body.expires_in_days,
        actor=call.user,
        requester=call.rights,
    )
    return CreatedToken(**msgspec.structs.asdict(created), token=token)


@api.route("DELETE", "/tokens/{id}", Refusal(404, "no_such_token", NoSuchToken))
async def revoke_token(call: Call, id: Name) -> None:
    """Revoke one of your API tokens, and all tokens that were created with it."""
    await call.cloud.api_tokens.revoke(call.user, id, actor=call.user)
