"""Translation and locale-aware formatting. See docs/developing/languages.md.

    raise NameTaken(tr("“{name}” already exists here", name=name))

`tr` returns a `Message`. That is the English text for logs, commands and protocols, and it remembers its
values. Pages translate it when they show it; other code calls `translate`.
"""

from penncloud.platform.i18n.locales import NEUTRAL, Locale, reader_locale, speaking
from penncloud.platform.i18n.messages import (
    Listed,
    Message,
    Moment,
    Number,
    Size,
    Wording,
    account_name,
    as_sentence,
    current_username,
    message_of,
    prefixed,
    shortened_cause,
    split_advice,
    tr,
    translate,
    trc,
    trn,
    with_advice,
    wording_of,
)

__all__ = [
    "NEUTRAL",
    "Listed",
    "Locale",
    "Message",
    "Moment",
    "Number",
    "Size",
    "Wording",
    "account_name",
    "as_sentence",
    "current_username",
    "message_of",
    "prefixed",
    "reader_locale",
    "shortened_cause",
    "speaking",
    "split_advice",
    "tr",
    "translate",
    "trc",
    "trn",
    "with_advice",
    "wording_of",
]
