"""Short ways to write and read chat in tests."""

import re

from twisted.internet.defer import CancelledError, Deferred

from penncloud.services.base.rights import SYSTEM
from penncloud.services.chat.channels.lists import MAX_CHANNELS_PER_USER
from penncloud.services.chat.model import BY_NAME, GENERAL_ID, Channel
from penncloud.services.chat.posting.flood import BURST, MAX_WAIT_S, PER_SECOND, TooManyMessages

GENERAL_TOPIC = f"channel:{GENERAL_ID}"


async def say(cloud, author, text, client_id="", *, channel="general", thread="", is_watched=False):
    """Post a message, and return it."""
    access = await cloud.chat.channels.open(author, channel)
    client_id = client_id or cloud.environment.entropy(8).hex()
    return await cloud.chat.messages.post(
        access, text, client_id, thread=thread, is_watched=is_watched
    )


def shown_texts(messages):
    """Return the plain texts of the messages in a response or an event for a page."""
    bodies = (re.search(r'(?s)"message-text">(.*?)</div>', each["html"])[1] for each in messages)
    return [re.sub("<.*?>", "", body).strip() for body in bodies]


def flood(case, post):
    """Call `post` until it is refused, without awaiting it. Those that wait end with the test."""
    refusals = []
    for _ in range(10 * (BURST + MAX_WAIT_S * PER_SECOND)):
        posted = Deferred.fromCoroutine(post())
        posted.addErrback(lambda x: refusals.append(x.trap(TooManyMessages, CancelledError)))
        case.addCleanup(posted.cancel)
        if refusals:
            return
    case.fail("nothing was refused")


async def fill_lists(cloud, users, room):
    """Put users into archived channels, until each of their lists has room for so many more."""
    for number in range(MAX_CHANNELS_PER_USER - 1 - room):
        channel = Channel(f"CF{number:011X}", f"old-{number}", is_archived=True)
        await cloud.chat.channels.store_new(channel, [BY_NAME[channel.name]], users)


async def latest(cloud, channel_id=GENERAL_ID):
    return (await (await cloud.chat.channels.open(SYSTEM, channel_id)).history.latest()).messages


async def attach(cloud, author, name, content, *, channel="general"):
    """Upload a file, and return its id."""

    async def pieces():
        yield content

    access = await cloud.chat.channels.open(author, channel)
    return (await cloud.chat.attachments.upload(access, name, pieces())).attachment.id
