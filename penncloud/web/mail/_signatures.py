"""Reads the forms of `signatures.html`."""

from __future__ import annotations

from penncloud.services.base.rights import Edit
from penncloud.services.formats.addresses import comparable
from penncloud.services.mail.settings.signatures import (
    BadSignature,
    Signature,
    set_main_signature,
    set_signature,
)
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._places import place_of


async def save_signature(context: WebContext, request: WebRequest) -> str:
    """Store `html` or `text` for `address`, or else as the main signature. Return the problem, or "".

    With `delete`, the address has the main signature again.
    """
    form, mailbox = request.form(), place_of(request).access.require(Edit)
    address, source = form.text("address", ""), form.text("html", "")
    own = await context.cloud.mail.addresses.sender_addresses(mailbox.name) if address else []
    try:
        if form.text("delete", ""):
            signature = None
        elif source:
            signature = await context.environment.run_in_thread(Signature.from_html, source)
        else:
            signature = Signature.from_text(form.text("text", "").replace("\r\n", "\n").strip())
        if address and comparable(address) != comparable(own[0]):
            await set_signature(mailbox, address, signature, own)
        else:
            await set_main_signature(mailbox, signature or Signature())
    except BadSignature as error:
        if source and not request.wants_page:
            raise WebError(409, sentence(error)) from error  # The editor keeps what was entered.
        return sentence(error)
    return ""
