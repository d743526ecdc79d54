"""The home page card with the user's unread mail."""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.services.mail.mailbox.listings import shown_overview
from penncloud.web.core.context import WebContext
from penncloud.web.core.home_cards import HomeCard, Visit
from penncloud.web.mail._correspondents import Correspondents

_SHOWN: Final = 5


def home_card(context: WebContext) -> HomeCard:
    return HomeCard(partial(_render, context), "recent", scripts=("js/mail/home-card.js",))


async def _render(context: WebContext, visit: Visit) -> str:
    cloud, user = context.cloud, visit.user
    mailbox = cloud.mail.shared.own(user).mailbox
    overview = await shown_overview(mailbox, only_inbox=True)
    unread = overview.inbox_unread
    shared = await cloud.mail.shared.of(user, overview, only_inbox=True)
    mails = (
        await mailbox.unread(min(unread, _SHOWN), inbox_view=overview.inbox_view) if unread else []
    )
    return context.macro("mail/home_card.html", "mail")(
        user,
        context.cluster.domain,
        mails,
        await Correspondents.of(cloud, mails),
        unread,
        {each.access.owner: count for each in shared if (count := each.overview.inbox_unread)},
    )
