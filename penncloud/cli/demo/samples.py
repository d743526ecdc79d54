"""Sample content for trying out a cloud: `penncloud up --demo`."""

from __future__ import annotations

import math
import random
import struct
import zlib
from io import BytesIO
from typing import Final
from zipfile import ZipFile

from attrs import evolve

from penncloud.cli.demo.budget import add_budget
from penncloud.cli.demo.calendars import add_invitations, add_shared_calendars
from penncloud.cli.demo.chat import add_chat
from penncloud.cli.demo.forms import add_form
from penncloud.cli.demo.team import add_teams, set_back
from penncloud.deploy.local_cluster import LocalCluster
from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.cluster import activity
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.cluster.history import Slot
from penncloud.services.collections.collections import DEFAULT
from penncloud.services.contacts.fields import Fields, Labelled, PostalAddress
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.formats.media_types import media_type
from penncloud.services.identity.logins.published_passwords import DEMO_PASSWORD, DEMO_USERS
from penncloud.services.identity.profiles import ProfileChange
from penncloud.services.mail.junk.reasons import FORGED_SENDER
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.folders import JUNK
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.message.summary import HEAD_BYTES, summarize
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.services.previews.portraits import make_photo
from penncloud.services.previews.renderer import Renderer

_DAY_S: Final = 86_400
# In a busy hour. The numbers are times in milliseconds, see `activity`.
_ACTIVITY: Final = {
    "5": 300,
    "10": 500,
    "20": 250,
    "50": 90,
    "100": 30,
    "500": 5,
    activity.RECEIVED: 9,
    activity.SENT: 4,
    activity.UNDELIVERED: 0.1,
    activity.ERRORS: 0.05,
}

# First name, last name, organization, job title, group, birthday
_CONTACTS: Final = (
    ("Amara", "Okafor", "Riverside University", "Professor", "Partners", "1974-03-22"),
    ("Bjørn", "Lindqvist", "Northern Optics", "Sales", "Suppliers", ""),
    ("Camille", "Durand", "Science Fund", "Programme officer", "Partners", "--12-29"),
    ("Hiro", "Tanaka", "Precision Instruments", "Service engineer", "Suppliers", ""),
    ("María", "Fernández", "Riverside University", "Librarian", "Partners", "1988-02-29"),
    ("Samir", "Haddad", "", "", "Friends", "1990-07-14"),
)

PEOPLE: Final = DEMO_USERS
# Full name, time zone, and the number of the picture that is the photo. Ada sees the times of the browser.
_PROFILES: Final = (
    ("Ada Lovelace", "", None),
    ("Grace Hopper", "America/New_York", 1),
    ("Linus Åkerström", "Europe/Helsinki", None),
    ("Margaret Hamilton", "America/New_York", 4),
)
PASSWORD: Final = DEMO_PASSWORD


def _picture(number: int) -> bytes:
    """Return a PNG picture of hills under a coloured sky."""
    width, height = 960, 640
    hills = [height // 2 + abs((x * number) % 400 - 200) // 2 for x in range(width)]
    rows = bytearray()
    for y in range(height):
        sky = bytes((90 + y // 4, 130 + y // 8 + number * 10, 220 - y // 5))
        ground = bytes((40, 110 - number * 12, 60))
        rows += b"\0" + b"".join(sky if y < hill else ground for hill in hills)

    def chunk(kind: bytes, data: bytes) -> bytes:
        return (
            struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))
        )

    header = struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)
    parts = chunk(b"IHDR", header), chunk(b"IDAT", zlib.compress(bytes(rows))), chunk(b"IEND", b"")
    return b"\x89PNG\r\n\x1a\n" + b"".join(parts)


def _word_document(*paragraphs: str) -> bytes:
    """Return a minimal .docx file with these paragraphs, as demo content for full-text search."""
    schemas = "http://schemas.openxmlformats.org"
    body = "".join(f"<p><r><t>{each}</t></r></p>" for each in paragraphs)
    parts = {
        "[Content_Types].xml": f'<Types xmlns="{schemas}/package/2006/content-types">'
        '<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>'
        f'<Default Extension="xml" ContentType="{media_type(".docx")}.main+xml"/></Types>',
        "_rels/.rels": f'<Relationships xmlns="{schemas}/package/2006/relationships">'
        f'<Relationship Id="a" Type="{schemas}/officeDocument/2006/relationships/officeDocument"'
        ' Target="word/document.xml"/></Relationships>',
        "word/document.xml": f'<document xmlns="{schemas}/wordprocessingml/2006/main">'
        f"<body>{body}</body></document>",
    }
    output = BytesIO()
    with ZipFile(output, "w") as archive:
        for name, xml in parts.items():
            archive.writestr(name, '<?xml version="1.0" encoding="UTF-8"?>' + xml)
    return output.getvalue()


def _sample_files() -> tuple[tuple[int, str, dict[str, bytes]], ...]:
    """Return (age in hours, folder, files), oldest first, as the home page lists uploads in their order."""
    return (
        (
            50,
            "",
            {
                "notes.md": b"# Notes\n\n- Ask Grace about the compiler\n- Book the train to Turin\n",
                "budget-2026.csv": b"month,rent,food\n"
                + b"".join(b"%d,800,310\n" % month for month in range(1, 13)),
                "analytical-engine.txt": b"The engine weaves algebraical patterns.\n" * 3000,
            },
        ),
        (40, "Letters", {"to-charles.txt": b"Dear Charles,\n\nplease see my Note G.\n\nAda\n"}),
        (
            30,
            "Drafts",
            {"note-g.docx": _word_document("Note G", "How to compute Bernoulli numbers.")},
        ),
        (20, "Photos", {f"turin-{number}.png": _picture(number) for number in range(1, 5)}),
        (4, "Thesis", {"chapter-1.md": b"# On numbers\n", "chapter-2.md": b"# On machines\n"}),
    )


# Files and mails belong to `ada`. The first number is the age in hours.
_MAILS: Final = (
    (51, "City Library <desk@library.example>", "Your loan is due on Friday", "Two books are due."),
    (30, "Alan <alan@example.org>", "Can machines think?", "I wrote down what I believe.\n\nAlan"),
    (26, "margaret", "Slides for Thursday", "I will send mine tonight. Please do the same."),
    (7, "SOSP <pc@sosp.example>", "Your submission 172", "We are happy to accept your paper."),
    (3, "linus", "Lunch?", "At noon, in the new canteen behind the library?"),
    (2, "margaret", "Re: Lunch?", "Count me in. I will be five minutes late."),
    (
        1,
        "grace",
        "The compiler is done",
        "Dear Ada,\n\nit found the first bug by itself: a moth, this time a real one. I will bring"
        " the log book.\n\nShall we go through it on Thursday at four?\n\nGrace",
    ),
)


async def add_samples(environment: Environment, cluster: LocalCluster) -> str:
    """Add people with mail, files and chat to a cluster, unless one of them exists.

    Return how to log in, or "" if one exists. Raises ConfigurationError, Unavailable.
    """
    if not cluster.is_private:
        raise ConfigurationError(
            "--demo: everyone knows the passwords of the sample people, so other machines must not be"
            " able to connect. Start this cloud without --demo"
        )
    topology = cluster.agent.topology
    async with cluster.open_table() as table:
        cloud = Cloud(table, environment, Cluster(domain=topology.domain))
        accounts = cloud.accounts
        for name in PEOPLE:
            if await accounts.exists(name):
                return ""
        for name in PEOPLE:
            await accounts.create(name, PASSWORD)
        await _add_profiles(cloud)
        await _add_files(cloud)
        await add_budget(cloud, PEOPLE[0])
        await _add_mails(cloud)
        await _add_junk(cloud)
        await _add_labels(cloud)
        await _add_mail_rules(cloud)
        await add_teams(cloud, PEOPLE)
        await add_form(cloud, PEOPLE)
        await add_shared_calendars(cloud, PEOPLE)
        await add_chat(cloud, PEOPLE, _picture(2))
        await add_invitations(cloud, PEOPLE)
        await add_contacts(cloud, PEOPLE[0])
        await add_history(cloud)
    return f"Log in as {PEOPLE[0]} with the password {PASSWORD}"


async def _add_profiles(cloud: Cloud) -> None:
    renderer = Renderer(cloud.environment.reactor)
    for name, (full_name, zone, number) in zip(PEOPLE, _PROFILES, strict=True):
        photo = await make_photo(renderer, name, _picture(number)) if number else None
        await cloud.people.change(name, ProfileChange(full_name, zone, photo))


async def _add_files(cloud: Cloud) -> None:
    # With a clock that is set back, the frontends would delete the uploads as abandoned.
    home = cloud.files.home(PEOPLE[0])
    for hours, folder, files in _sample_files():
        modified = cloud.environment.now() - hours * 3600
        folder_id = (await home.create_folder(ROOT, folder)).id if folder else ROOT
        for name, content in files.items():
            upload = await home.upload(folder_id, name, modified=modified)
            await upload.write(content)
            await upload.finish()


async def _add_mails(cloud: Cloud) -> None:
    bodies, domain = cloud.mail.bodies, cloud.cluster.domain
    to = NamedAddress("", f"{PEOPLE[0]}@{domain}")
    by_subject: dict[str, str] = {}
    for hours, sender, subject, text in _MAILS:
        earlier = set_back(cloud, hours)
        name, _, address = sender.rstrip(">").rpartition(" <")
        address = address if "@" in address else f"{sender}@{domain}"
        writer = await bodies.open()
        message_id = writer.message_id
        message = OutgoingMessage(
            sender=NamedAddress(name, address),
            to=(to,),
            subject=subject,
            text=text,
            date=earlier.environment.now(),
            message_id=f"<{message_id}@{domain}>",
            in_reply_to=by_subject.get(subject.removeprefix("Re: "), ""),
        )
        by_subject[subject] = message.message_id
        references = [mailbox_reference("inbox", PEOPLE[0])]
        head = bytearray()
        async for piece in compose(message, "boundary"):
            head += piece
            await writer.write(piece)
        await writer.finish(references)
        entry = NewEntry(
            message_id, message_id, summarize(bytes(head[:HEAD_BYTES]), len(head)), address
        )
        await earlier.mail.delivery.deliver([PEOPLE[0]], entry)
        await writer.settle()


async def _add_junk(cloud: Cloud) -> None:
    domain, mailbox = cloud.cluster.domain, cloud.mail.mailbox(PEOPLE[0])
    message = OutgoingMessage(
        sender=NamedAddress("Your bank", "security@bank.example"),
        to=(NamedAddress("", f"{PEOPLE[0]}@{domain}"),),
        subject="Confirm your password today",
        text="Dear customer,\n\nreply with your password, or your account will be closed.",
        date=cloud.environment.now(),
        message_id="<1@bank.example>",
    )
    async with mailbox.storing(compose(message, "boundary")) as stored:
        entry = evolve(stored, return_path="bulk@mailer.example", junk_reason=str(FORGED_SENDER))
        await mailbox.additions.add(JUNK, entry)


async def _add_labels(cloud: Cloud) -> None:
    mailbox = cloud.mail.mailbox(PEOPLE[0])
    for name, colour, uids in (("Work", 5, (3, 7)), ("Research", 2, (2, 4, 7)), ("To Do", 1, (1,))):
        label = await mailbox.label_list.create(name, colour)
        await mailbox.editor.change_flags("inbox", uids, frozenset({label.keyword}).union)
    for name in ("Projects", "Projects/Compiler"):
        await mailbox.folder_list.create(name)


async def _add_mail_rules(cloud: Cloud) -> None:
    ada, _, linus, margaret = PEOPLE
    conditions = [
        FilterCondition("from", "@library.example", "ends_with"),
        FilterCondition("subject", "invoice"),
    ]
    bills = MailFilter(conditions, "any", move_to="Archive", star=True, forward_to=[margaret])
    await cloud.mail.rules.set_filters(ada, cloud.mail.mailbox(ada), [bills], SYSTEM)
    await cloud.mail.rules.set_forwarding(
        linus, cloud.mail.mailbox(linus), [margaret], keep_copy=True, requester=SYSTEM
    )


async def add_history(cloud: Cloud) -> None:
    """Invent a month of activity for the graphs.

    Sizes are left out, because invented ones would jump to the real ones at the first reading.
    """

    def slot_of(start: int, seconds: int) -> Slot:
        chance, middle = random.Random(start), start + seconds // 2
        is_weekend = middle // _DAY_S % 7 in (2, 3)  # 1970 began on a Thursday.
        daytime = 0.55 - 0.45 * math.cos(2 * math.pi * middle / _DAY_S)
        hours = seconds / 3600 * daytime * (0.3 if is_weekend else 1)
        counts = {
            key: int(count * hours * chance.uniform(0.6, 1.4) + chance.random())
            for key, count in _ACTIVITY.items()
        }
        return Slot(start, counts)

    await cloud.feature(ClusterFeature).history.fill(slot_of)


async def add_contacts(cloud: Cloud, user: str) -> None:
    for number, (first, last, organization, title, group, birthday) in enumerate(_CONTACTS):
        local = first.lower().translate(str.maketrans("øí", "oi"))
        office = PostalAddress("work", street=f"{10 + number} River Road", city="Philadelphia")
        fields = Fields(
            first_name=first,
            last_name=last,
            organization=organization,
            job_title=title,
            emails=(Labelled(f"{local}@example.org", "work" if organization else "home"),),
            phones=(Labelled(f"+1 215 555 01{number}0", "mobile"),),
            addresses=(office,) if organization else (),
            birthday=birthday,
            groups=(group,),
        )
        await cloud.contacts.add(user, DEFAULT, fields)
