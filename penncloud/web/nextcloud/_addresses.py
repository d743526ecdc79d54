"""The address of this site in responses to clients."""

from __future__ import annotations

from penncloud.web.core.request import WebRequest


def base_url(request: WebRequest) -> str:
    """Return the address that the client uses for this site, for example `https://cloud.example.org`."""
    scheme = "https" if request.is_encrypted else "http"
    return f"{scheme}://{request.getHeader('host') or ''}"
