from io import BytesIO
from unittest.mock import patch
from zipfile import ZipFile

from penncloud.services.base.blobs import GRACE_S
from penncloud.services.base.references import BackupCell
from penncloud.services.base.rights import NotAllowed
from penncloud.services.chat.model import BadMessage
from penncloud.services.chat.posting import attachments
from penncloud.services.chat.posting.attachments import (
    MAX_ATTACHMENTS,
    UNSENT_DAYS,
    AttachmentReferences,
    AttachmentTooLarge,
    NoSuchAttachment,
)
from penncloud.services.identity.quotas import QuotaExceeded
from tests.harness.chat import attach
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import WRITES
from tests.services.chat.case import ChatCase

DAY_S = 24 * 3600


class NameTests(ChatCase):
    def test_only_existing_users_and_groups_are_mentioned(self):
        self.do(self.cloud.groups.create("staff"))
        message = self.say("@Berta, @nobody @staff @here `@carl`")
        self.assertEqual(message.mentions, ("berta", "staff", "here"))
        self.assertEqual(
            self.do(self.messages.edit(self.open(), message.id, "@carl")).mentions, ("carl",)
        )

    def test_only_channels_that_the_author_sees_are_linked(self):
        lab = self.create("lab").channel
        self.create("secret", "berta", is_private=True)
        self.assertEqual(self.say("#Lab, #secret, #12").channels, {"lab": lab.id})

    def test_reaction_is_one_emoji_in_its_standard_form(self):
        message = self.say("hello")
        for text in ("", "yes", "👍👍", "<b>"):
            self.refuses(BadMessage, self.messages.react(self.open(), message.id, text, is_on=True))
        for user, text in {"anna": "❤", "berta": "❤️", "carl": ":heart:"}.items():
            message = self.do(self.messages.react(self.open(user), message.id, text, is_on=True))
        self.assertEqual(message.reactions, {"❤️": ("anna", "berta", "carl")})


class AttachmentTests(ChatCase):
    def setUp(self):
        super().setUp()
        self.files = self.chat.attachments

    def attach(self, content=b"data", name="a.txt", user="anna", channel="general"):
        return self.do(attach(self.cloud, user, name, content, channel=channel))

    def send(self, *ids, user="anna", channel="general", client_id="12345678"):
        return self.do(self.messages.post(self.open(user, channel), "", client_id, attachments=ids))

    def is_stored(self, id):
        return self.do(self.table.get(f"blob/{id}/0".encode(), b"data")) is not None

    def wait(self, seconds):
        for step_s in (seconds, GRACE_S):
            self.clock.advance(step_s)
            self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))

    def limit(self, quota_bytes):
        self.do(self.cloud.accounts.set_quota("anna", quota_bytes))

    def test_others_read_a_file_only_after_it_is_sent(self):
        id = self.attach()
        self.refuses(NoSuchAttachment, self.files.find(self.open("berta"), id))
        self.assertRaises(BadMessage, self.send, id, user="berta")
        self.assertEqual([(x.name, x.size) for x in self.send(id).attachments], [("a.txt", 4)])
        self.assertEqual(self.do(self.files.find(self.open("berta"), id)).blob.size, 4)

    def test_file_belongs_to_one_message_of_its_channel(self):
        id = self.attach()
        self.create("lab")
        self.assertRaises(BadMessage, self.send, id, channel="lab")
        self.assertEqual(self.send(id), self.send(id))
        self.assertRaises(BadMessage, self.send, id, client_id="another-id")
        self.refuses(NoSuchAttachment, self.files.find(self.open("anna", "lab"), id))
        self.refuses(NoSuchAttachment, self.files.discard(self.open(), id))

    def test_text_can_be_removed_only_from_a_message_with_files(self):
        with_file, plain = self.send(self.attach()), self.say("hello")
        self.do(self.messages.edit(self.open(), with_file.id, "caption"))
        self.assertTrue(self.do(self.messages.edit(self.open(), with_file.id, "")).attachments)
        self.refuses(BadMessage, self.messages.edit(self.open(), plain.id, ""))

    def test_names_have_no_folders_and_keep_their_extension(self):
        names = ["C:\\a\\b.txt", "../..", "a\u202e\n.txt", "x" * 500 + ".png"]
        message = self.send(*(self.attach(name=name) for name in names))
        found = [each.name[-8:] for each in message.attachments]
        self.assertEqual(found, ["b.txt", "file", "a.txt", "xxxx.png"])

    def test_size_and_number_are_limited(self):
        with patch.object(attachments, "MAX_ATTACHMENT_BYTES", 10):
            self.assertRaises(AttachmentTooLarge, self.attach, b"x" * 11)
        self.assertRaises(
            BadMessage, self.send, *(self.attach() for _ in range(MAX_ATTACHMENTS + 1))
        )

    def test_archived_channel_takes_no_files(self):
        self.do(self.channels.update(self.create("lab"), is_archived=True))
        self.assertRaises(NotAllowed, self.attach, channel="lab")

    def test_files_need_space_in_the_quota_until_they_are_deleted(self):
        self.limit(5000)
        message = self.send(self.attach(b"x" * 3000))
        error = self.assertRaises(QuotaExceeded, self.attach, b"x" * 3000)
        self.assertIn("files in chat 3.0 kB", str(error))
        self.do(self.messages.delete(self.open(), message.id))
        self.do(self.files.discard(self.open(), self.attach(b"x" * 3000)))
        self.attach(b"x" * 5000)

    def test_uploads_at_the_same_time_share_the_quota(self):
        async def content():
            await attach(self.cloud, "anna", "other", b"x" * 3000)
            yield b"x" * 3000

        self.limit(5000)
        self.refuses(QuotaExceeded, self.files.upload(self.open(), "a", content()))

    def test_space_is_given_back_after_a_crash(self):
        self.limit(5000)
        message = self.send(self.attach(b"x" * 3000))
        outage = self.table.refuse(WRITES, lambda write: write.row.startswith(b"chat-uploads/"))
        self.do(self.messages.delete(self.open(), message.id))
        outage.stop()
        self.assertRaises(QuotaExceeded, self.attach, b"x" * 3000)
        self.wait(GRACE_S)
        self.attach(b"x" * 3000)

    def test_unsent_files_and_those_of_deleted_messages_are_collected(self):
        ids = unsent, deleted, kept = self.attach(), self.attach(), self.attach()
        self.send(kept, client_id="another-id")
        self.do(self.messages.delete(self.open(), self.send(deleted).id))
        self.refuses(NoSuchAttachment, self.files.find(self.open(), deleted))
        self.wait(DAY_S)
        self.assertEqual(list(map(self.is_stored, ids)), [True, False, True])
        self.wait(UNSENT_DAYS * DAY_S)
        self.assertEqual(list(map(self.is_stored, ids)), [False, False, True])
        self.assertRaises(BadMessage, self.send, unsent, client_id="a-third-id")

    def test_export_has_own_files(self):
        id = self.attach(b"mine")
        self.send(id)
        self.send(self.attach(user="berta"), user="berta")

        async def export():
            return b"".join([x async for x in self.cloud.exports.zip("anna", actor="admin")])

        archive = ZipFile(BytesIO(self.do(export())))
        path = f"attachments/{id}/a.txt"
        self.assertEqual([x for x in archive.namelist() if "a.txt" in x], [f"chat/{path}"])
        self.assertEqual(archive.read(f"chat/{path}"), b"mine")
        self.assertIn(path.encode(), archive.read("chat/messages.json"))

    def test_deleted_account_leaves_only_files_that_others_can_read(self):
        notes = self.do(self.channels.direct("anna", [])).channel.id
        ids = sent, _, own = self.attach(), self.attach(), self.attach(channel=notes)
        self.send(sent)
        self.send(own, channel=notes)
        self.do(self.cloud.deletions.start("anna", actor="admin", erase_now=True))
        self.do(self.cloud.deletions.complete("anna"))
        self.wait(DAY_S)
        self.assertEqual(list(map(self.is_stored, ids)), [True, False, False])

    def test_backups_check_the_contents(self):
        ids = [self.attach(), self.attach()]
        self.send(ids[0])
        cells = self.do(self.table.scan(b"chat/main")).cells
        found = [
            AttachmentReferences().find(BackupCell(b"chat/main", x.col, lambda x=x: x.value))
            for x in cells
        ]
        self.assertIs(self.chat.references, AttachmentReferences)
        self.assertEqual([each.content.id for each in found if each], ids)
