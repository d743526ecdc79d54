"""Fills, hands over and reads the mailboxes of users who leave."""

from __future__ import annotations

from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.message.summary import summarize


def letter(subject, fields=b"", text=b"Hello\r\n"):
    name = subject.encode()
    return b"Subject: %b\r\nMessage-ID: <%b@x>\r\n%b\r\n%b" % (name, name, fields, text)


async def store(world, content, *owners, **fields):
    """Store a body for these owners, and return the entry to add."""
    writer = await world.bodies.open()
    await writer.write(content)
    await writer.finish([f"inbox/{each}" for each in owners])
    await writer.settle()
    id_ = writer.message_id
    return NewEntry(id_, id_, summarize(content, len(content)), **fields)


async def add(world, owner, folder_id, content, **fields):
    new_entry = await store(world, content, owner, **fields)
    await world.mail.mailbox(owner).additions.add(folder_id, new_entry)


async def lock(world, owner, new_owner=""):
    await world.table.put(b"deletions", b"owner/" + owner.encode(), b"")
    await world.accounts.lock(owner, new_owner)


async def leave(mail, owner, new_owner=""):
    if new_owner:
        await mail.hand_over(owner, new_owner)
    await mail.delete(owner)


async def subjects(world, owner):
    """Return the subjects by the name of the folder, except for empty default folders."""
    box = world.mail.mailbox(owner)
    return {
        each.folder.name: [message.entry.subject async for message in box.all(each.folder.id)]
        for each in await box.folders()
        if each.messages or not each.folder.role
    }
