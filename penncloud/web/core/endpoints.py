"""Describes a JSON API endpoint: a typed function whose signature defines its request and response.

Parameters
    call              the first one, see `api.Call`
    NAME              the variable `{NAME}` in the path
    body              a `Body`, decoded from JSON
    file              `FileBody`: the body as it is, while it arrives
    paging            `Paging`, from the query parameters `cursor` and `limit`
    idempotency_key   the `Idempotency-Key` header. A different request with a used key is refused
    any other         a query parameter

Results
    a struct          JSON
    Page[T]           {"ITEMS": [...], "next_cursor": ...}; ITEMS is the last word of the path
    Download          a zip file
    FileResponse      any other file
    None              status 204

Status 400 means that a request does not match the description. Whatever else prevents it is a `Refusal`
with status 403, 404 or 409, so that programs that check the description agree with the server.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import (
    AsyncGenerator,
    AsyncIterable,
    Awaitable,
    Callable,
    Iterable,
    Mapping,
    Sequence,
)
from functools import cached_property
from typing import Annotated, Any, Final, TypeVar, get_args, get_origin, get_type_hints

import msgspec
from attrs import frozen
from msgspec import Meta

from penncloud.platform.config import Cluster
from penncloud.platform.text.msgspec_texts import explained
from penncloud.web.core.request import WebRequest

MAX_PAGE_ITEMS: Final = 500
_DEFAULT_PAGE_ITEMS: Final = 100
T = TypeVar("T")


def matching(pattern: str, words: str, **constraints: Any) -> Meta:
    """Return the constraint that a whole string matches `pattern`. Errors describe it with `words`."""
    # In Python, but not in JSON Schema, `$` also matches before a final line break.
    return Meta(pattern=explained(rf"^{pattern}\Z", words), **constraints)


# A name, an address or an id. Services decide whether it exists.
Name = Annotated[str, Meta(min_length=1, max_length=254)]
IdempotencyKey = Annotated[
    str,
    matching(
        "[!-~]{1,255}",
        "1 to 255 ASCII characters without spaces",
        description="a unique text for this request",
    ),
]
# Programs that generate requests do not know the keyword `contentEncoding`.
_BASE64: Final = "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$"
Base64 = Annotated[bytes, Meta(extra_json_schema={"pattern": _BASE64})]
_Cursor = Annotated[
    str,
    matching(
        "([0-9a-f]{2})*",
        "the `next_cursor` of the previous page",
        max_length=1000,
        description="`next_cursor` of the previous page",
    ),
]
_Limit = Annotated[int, Meta(ge=1, le=MAX_PAGE_ITEMS, description="most items on the page")]


class Body(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Base class of request bodies. An unknown field, such as a misspelt one, is an error."""


@frozen
class Refusal:
    """Maps service exceptions to an HTTP status and an error `code`, which API clients rely on."""

    status: int
    code: str
    errors: type[Exception] | tuple[type[Exception], ...]


@frozen
class Page[T]:
    """One page of a list. If more items follow, `after` is the sort key of its last item (see `Paging`)."""

    items: Sequence[T]
    after: str = ""


@frozen
class Paging:
    """A request for one page of a list: at most `limit` items whose sort key is greater than `after`.

    `after` can be any string.
    """

    after: str
    limit: int

    def cut(self, items: Iterable[T], position: Callable[[T], str]) -> Page[T]:
        """Return the requested page from a complete list of items, sorted by their unique positions."""
        following = sorted((each for each in items if position(each) > self.after), key=position)
        return self.page(following, position)

    def page(self, following: Sequence[T], position: Callable[[T], str]) -> Page[T]:
        """Build a page from the items after `after`. An item beyond `limit` signals that more follow."""
        shown = following[: self.limit]
        return Page(shown, position(shown[-1]) if len(following) > len(shown) else "")


@frozen
class Download:
    """A zip file response, which is streamed while it is generated."""

    name: str
    pieces: AsyncGenerator[bytes]


@frozen
class FileBody:
    """A raw, streamed request body. `size` is the announced length in bytes, or 0."""

    pieces: AsyncIterable[bytes]
    size: int


@frozen
class FileResponse:
    """A file response. `send` writes it, and honours conditional and range headers."""

    send: Callable[[WebRequest], Awaitable[None]]


@frozen(slots=False)
class Endpoint:
    """The description of an API endpoint.

    `items` is the key of a page's list; see `api.Endpoints.route` for the other fields.
    """

    method: str
    path: str
    function: Callable[..., Awaitable[Any]]
    scope: str
    refusals: Sequence[Refusal]
    status: int
    items: str
    max_body_bytes: Callable[[Cluster], int] | None
    key_days: int | None

    @property
    def subject(self) -> str:
        """The first segment of the endpoint's path, such as "chat"."""
        return self.path.split("/")[1]

    @cached_property
    def types(self) -> Mapping[str, Any]:
        """The types of the parameters by name, and that of the result under "return"."""
        return get_type_hints(self.function, include_extras=True)

    @cached_property
    def variables(self) -> Sequence[str]:
        return re.findall(r"\{(\w+)\}", self.path)

    @cached_property
    def targets(self) -> Sequence[str]:
        """The required parameters of the path and the query, which name what a request acts on."""
        required = (x.name for x in msgspec.structs.fields(self.query_type) if x.required)
        return [*self.variables, *required]

    @cached_property
    def query_type(self) -> type[msgspec.Struct]:
        """A struct with the query parameters."""
        others = {"call", "body", "file", "paging", "idempotency_key", *self.variables}
        fields: list[Any] = [
            (name, self.types[name], *(() if each.default is each.empty else (each.default,)))
            for name, each in inspect.signature(self.function).parameters.items()
            if name not in others
        ]
        if "paging" in self.types:
            fields += [("cursor", _Cursor, ""), ("limit", _Limit, _DEFAULT_PAGE_ITEMS)]
        return msgspec.defstruct("Query", fields, kw_only=True, forbid_unknown_fields=True)

    @cached_property
    def response_type(self) -> Any:
        """The type of the response's body."""
        result = self.types["return"]
        if get_origin(result) is not Page:
            return result
        (item,) = get_args(result)
        cursor = Annotated[str | None, Meta(description="null on the last page")]
        fields: list[Any] = [(self.items, list[item]), ("next_cursor", cursor)]  # type: ignore[valid-type]
        return msgspec.defstruct(f"{self.function.__name__.title().replace('_', '')}Page", fields)

    def query_arguments(self, query: Mapping[str, str]) -> dict[str, Any]:
        """Convert query parameters to the function's arguments. Raises msgspec.ValidationError."""
        arguments = msgspec.structs.asdict(msgspec.convert(query, self.query_type, strict=False))
        if "paging" in self.types:
            after = bytes.fromhex(arguments.pop("cursor")).decode("utf-8", "ignore")
            arguments["paging"] = Paging(after, arguments.pop("limit"))
        return arguments

    def response(self, result: object) -> object:
        """Convert an endpoint's result to its response body. A `Page` becomes its items and a cursor."""
        if isinstance(result, Page):
            return self.response_type(result.items, result.after.encode().hex() or None)
        return result
