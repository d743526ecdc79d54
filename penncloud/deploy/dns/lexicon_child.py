"""The child process that executes one `Request` at a DNS provider, using `lexicon_apis`."""

from __future__ import annotations

import signal
import sys
from typing import Final

import msgspec

from penncloud.deploy.dns.lexicon_apis import ChangeRefused, Zone, open_zone
from penncloud.deploy.dns.zones import Change
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.platform.i18n import message_of, prefixed, tr
from penncloud.platform.i18n.encoding import encode_worded
from penncloud.platform.stored import decode_json

# The backoff after "too many requests", unless the provider names one.
RATE_LIMIT_PAUSE_S: Final = 30.0
# The process also ends if its parent was killed.
_MAX_RUN_S: Final = 600
_MAX_ERROR_CHARS: Final = 250
# These are about one zone or one record, and not about the account or the provider.
_REFUSALS: Final = (400, 403, 404, 409, 422)
# At these providers, a zone is found in the list of all zones, which needs a permission of its own.
_LISTING_PERMISSIONS: Final = {
    "google": "dns.managedZones.list",
    "route53": "route53:ListHostedZonesByName",
}


class Request(msgspec.Struct, frozen=True):
    """One of: find the zone of `find`, read the records of `names` in `zone`, or apply `changes` to it."""

    provider: str
    options: dict[str, str]
    find: str = ""
    zone: str = ""
    names: list[str] = []
    changes: list[Change] = []


class Answer(msgspec.Struct, frozen=True):
    zone: str = ""
    records: list[tuple[DnsRecord, int]] = []
    refused: dict[str, str] = {}
    error: str = ""
    retry_after_s: float = 0.0


def answer(request: Request) -> Answer:
    try:
        if request.find:
            return _find_zone(request)
        zone = open_zone(request.provider, request.options, request.zone)
        zone.read()
        records = list(zone.listing(request.names).items())
        return Answer(records=records, refused=_apply(request, zone))
    except Exception as error:  # noqa: BLE001 - the library raises plain Exception
        status, pause_s = _status(error)
        if status == 429:
            return Answer(
                error=tr("too many requests"), retry_after_s=pause_s or RATE_LIMIT_PAUSE_S
            )
        return Answer(error=_text(request, error), retry_after_s=pause_s)


def _find_zone(request: Request) -> Answer:
    name = request.find
    while "." in name:
        try:
            return Answer(zone=open_zone(request.provider, request.options, name).name)
        except Exception as error:
            status, _ = _status(error)
            if status == 403 and (permission := _LISTING_PERMISSIONS.get(request.provider)):
                reason = _text(request, error)
                return Answer(
                    error=prefixed(f"listing zones, which needs {permission}, failed", reason)
                )
            # The library also raises this if the zone is not in the account's list.
            is_unlisted = not status and type(error).__name__ == "AuthenticationError"
            if not (is_unlisted or status in _REFUSALS):
                raise
        name = name.partition(".")[2]
    return Answer()


def _apply(request: Request, zone: Zone) -> dict[str, str]:
    refused = {}
    for change in request.changes:
        try:
            zone.apply(change)
        except Exception as error:
            if not _is_refusal(error):
                raise
            refused[change.id] = _text(request, error)
    return refused


def _is_refusal(error: Exception) -> bool:
    """Return whether the same change would fail again. Hetzner's codes tell that better than its status."""
    body = _body(error)
    if isinstance(error, ChangeRefused) or '"protected"' in body:
        return True
    return _status(error)[0] in _REFUSALS and '"conflict"' not in body


def _body(error: Exception) -> str:
    return str(getattr(getattr(error, "response", None), "text", ""))


def _status(error: Exception) -> tuple[int, float]:
    """Return the HTTP status behind an error, or 0, and the retry delay that the provider asks for."""
    response = getattr(error, "response", getattr(error.__cause__, "response", None))
    if response is None:
        return 0, 0.0
    if isinstance(response, dict):  # from boto3
        is_limit = response["Error"].get("Code") in ("Throttling", "PriorRequestNotComplete")
        return 429 if is_limit else response["ResponseMetadata"]["HTTPStatusCode"], 0.0
    pause = response.headers.get("Retry-After", "")
    return response.status_code, float(pause[:9]) if pause.isdecimal() else 0.0


def _text(request: Request, error: Exception) -> str:
    if _status(error)[0] == 401:
        return tr("the key is not accepted")
    if type(error).__name__.endswith("ConnectionError"):
        return tr("cannot connect")
    if isinstance(error, ChangeRefused):
        return message_of(error)
    # The text of such an error is mostly its URL, which would leave no room for the provider's reason.
    text = f"{_status(error)[0]} {body}" if (body := _body(error)) else str(error)
    for name, secret in request.options.items():
        if name.startswith("auth_"):
            text = text.replace(secret, "(key)")
    return " ".join(text.split())[:_MAX_ERROR_CHARS] or type(error).__name__


if __name__ == "__main__":
    signal.alarm(_MAX_RUN_S)
    asked = decode_json(sys.stdin.buffer.read(), Request)
    sys.stdout.buffer.write(encode_worded(answer(asked)))
