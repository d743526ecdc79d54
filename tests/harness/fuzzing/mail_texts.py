"""The targets for the texts of mail templates, and for the replies of other mail servers."""

from penncloud.services.mail.imports.imap_connection import Refused
from penncloud.services.mail.imports.imap_logins import means_wrong_credentials
from penncloud.services.mail.message import html, reusable_text
from penncloud.services.mail.remote_text import without_secrets
from tests.harness.fuzzing.time_limits import LIMIT

DRAFTS = [
    b'<p>Hi</p><div class="moz-signature"><div>A</div></div><p>Ann<br></p>'
    b'<div class="gmail_quote"><p>Bob wrote:</p><blockquote>Why?</blockquote><p>So.</p></div>',
    b"Hi\n-- \nAnn\nBob wrote:\n> Why?\n---------- Forwarded message ----------\nFrom: a",
]
_PASSWORD = "correct horse"
LOGIN_REPLIES = [
    b"[AUTHENTICATIONFAILED] Invalid credentials AGFubgBjb3JyZWN0IGhvcnNl",
    b"LOGIN failed for correct%20horse, try again later",
]


def template_text(given):
    LIMIT.leave_reactor()
    text = given.decode(errors="replace")
    body, _ = html.clean([reusable_text.without_marked_signature(text)])
    own = reusable_text.html_without_quotation(body, is_reply=len(given) % 2 == 0)
    assert len(reusable_text.html_without_signature(own, ["<p>Ann</p>"])) <= len(body)
    own = reusable_text.text_without_quotation(text)
    assert len(reusable_text.text_without_signature(own, ["Ann"])) <= len(text)


def login_reply(given):
    """No reply shows the password, wherever it repeats it."""
    text = given.decode(errors="replace")
    means_wrong_credentials(Refused("", text), is_oauth=len(given) % 2 == 0)
    middle = len(text) // 2
    reply = text[:middle] + _PASSWORD + text[middle:]
    assert _PASSWORD not in without_secrets(reply, [_PASSWORD])
