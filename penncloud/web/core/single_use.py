"""Keeps a reload from repeating a form whose response shows a new secret.

Such a response cannot be a redirect, because the secret is not stored. The macro `single_use` gives the form
a random id, and a receipt records that the form was sent with these values.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

from penncloud.services.identity.receipts import OutcomeUnknown, Receipts
from penncloud.store.table import Unavailable
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import local_path

FIELD: Final = "single_use"  # the id, a space, and the path of the form's page


async def respond_single_use(
    context: WebContext, request: WebRequest, value: str, respond: Callable[[], Any]
) -> Any:
    """Run a form with this `value` of `FIELD`, or show a notice if the same request has succeeded before."""
    receipts = Receipts(context.table, request.environment, request.login.name)
    # The random id in the body keeps the digest from revealing a password in the form.
    form_id = hashlib.sha256(request.path + request.data).hexdigest()[:32]
    try:
        is_due = await receipts.begin(form_id)
    except OutcomeUnknown:
        is_due = False
    if not is_due:
        return context.page(request, "repeated.html", back=local_path(value.partition(" ")[2]))
    result = respond()
    if isinstance(result, Awaitable):
        result = await result
    if request.code == 200:
        # The response has the only copy of the secret, so it must not fail.
        with suppress(Unavailable):
            await receipts.complete(form_id)
    return result
