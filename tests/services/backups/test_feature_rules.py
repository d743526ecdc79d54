"""What a restore does with each difference in applications, channels, lists and deletions."""

from functools import partial
from types import SimpleNamespace

from msgspec.structs import replace

from penncloud.services.applications.rows import (
    CLIENT_ROWS,
    CLIENTS,
    KNOWN_USERS,
    LOGIN_ROWS,
    PROVIDER_ROW,
    Client,
    KnownUser,
    Login,
    TokenHashes,
)
from penncloud.services.applications.settings import ClientSettings
from penncloud.services.base.audit.entries import LOGINS_ROW, AuditEntry
from penncloud.services.chat.channels.lists import LIST_ROWS as CHANNEL_LISTS
from penncloud.services.chat.channels.membership import StoredWebhook
from penncloud.services.chat.model import (
    CHANNEL_ROWS,
    INFO,
    MEMBERS,
    TRASHED,
    Channel,
    TrashedChannel,
)
from penncloud.services.identity.rows import DELETION_ROW, GROUP_ROW, GROUPS, Deletion, Group
from penncloud.services.mail.addresses.disabled_users import FORWARD_ROW
from penncloud.services.mail.lists.rows import LIST_ROWS, ListSettings, Subscriber
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.mailbox.delegates import Delegate
from penncloud.services.mail.settings.mail_settings import MailSettings
from penncloud.services.push.devices import DEVICES
from tests.services.backups.carry_case import NOW, USER, CarryCase


def client(*, groups=(), secret="hash", **settings):
    settings = {"name": "Wiki", "redirect_uris": ("https://a.test/",), **settings}
    return Client("wiki", secret, ClientSettings(**settings), groups)


class ApplicationTests(CarryCase):
    def setUp(self):
        super().setUp()
        self.client = partial(self.carry, PROVIDER_ROW, "client/ID", key="wiki")

    def check(self, saved, present, expected, **options):
        self.assertKeepsClosed(self.client, saved, present, expected, "application", **options)

    def save_client(self, **settings):
        self.do(PROVIDER_ROW.open(self.saved).put(CLIENTS["wiki"], client(**settings)))

    def test_removed_application_stays_removed(self):
        removed = replace(client(), is_removed=True)
        for present in (None, removed):
            self.check(client(), present, removed)
            self.assertIn("stays removed", self.text)

    def test_application_that_loses_all_redirect_uris_is_removed(self):
        moved = client(redirect_uris=("https://b.test/",))
        self.check(client(), moved, replace(client(redirect_uris=()), is_removed=True))
        self.assertEqual(
            self.client(client(redirect_uris=()), client()), (client(redirect_uris=()), "")
        )

    def test_only_the_people_of_both_are_admitted(self):
        everybody, lab = client(allows_all_users=True), client(groups=("lab",))
        self.check(everybody, lab, lab)
        self.assertEqual(self.client(lab, everybody), (lab, ""))
        self.check(client(groups=("club", "lab")), client(groups=("lab", "new")), lab)
        self.check(client(allows_guests=True), client(), client())

    def test_changed_secret_works_only_on_request(self):
        self.check(client(), client(secret="new"), client(secret="!"))
        self.check(client(), client(secret="new"), client(secret="new"), trusts_new_secrets=True)

    def test_other_changes_are_named(self):
        for change in (
            {"backchannel_logout_uri": "https://a.test/"},
            {"uses_directory_address": True},
        ):
            self.assertEqual(self.client(client(), client(**change)), (client(), "application"))

    def test_later_application_is_removed_but_keeps_its_usernames(self):
        self.assertEqual(self.client(None, replace(client(), is_removed=True)), (None, ""))
        self.assertEqual(self.cell.new_cells, [])
        self.do(CLIENT_ROWS.open(self.present, "wiki").put(KNOWN_USERS["ada"], KnownUser("s")))
        self.assertEqual(self.client(None, client()), (None, "application"))
        self.assertEqual([each.col for each in self.cell.new_cells], [b"former/wiki"])

    def test_former_application_and_last_use_depend_on_the_backup(self):
        def kept():
            cells = (
                (PROVIDER_ROW, "former/ID", ""),
                *((LOGIN_ROWS, "last/CLIENT", x) for x in ("ada", "eve", "nia")),
            )
            return [
                self.carry(rows, pattern, 1, 2, key="wiki", owner=owner)[0]
                for rows, pattern, owner in cells
            ]

        self.assertEqual(kept(), [2, 1, 1, 1])
        self.save_client()
        self.assertEqual(kept(), [1, 2, 1, 1])

    def test_username_never_returns_to_somebody_else(self):
        known = partial(self.carry, CLIENT_ROWS, "user/NAME", owner="wiki")
        ada, other = KnownUser("s1", "ada"), KnownUser("s2", "nia")
        self.assertEqual([known(x, other) for x in (None, ada)], [(KnownUser("s2"), ""), (ada, "")])
        self.save_client()
        for present in (None, KnownUser("s1")):
            self.assertEqual(known(ada, present), (ada, ""))
        for saved, name in (ada, "ada"), (KnownUser("s1"), "nia"):
            self.assertKeepsClosed(known, saved, other, KnownUser(""), "application")
            self.assertIn(f"as {name} since", self.text)
        for present in (ada, KnownUser("s2")):
            self.assertEqual(known(None, present), (present, ""))
        self.assertEqual(known(None, other), (KnownUser("s2"), "application"))

    def test_later_login_stays_without_tokens_only_for_a_logout(self):
        def login(saved, present):
            return self.carry(LOGIN_ROWS, "login/CLIENT/ID", saved, present, key="wiki/1")[0]

        ended = Login("s", "", "", "", (), 0, 0, None)
        later = replace(ended, tokens=TokenHashes(refresh=("hash",)))
        self.assertIsNone(login(None, later))
        self.save_client()
        self.assertIsNone(login(None, later))
        self.save_client(backchannel_logout_uri="https://a.test/")
        self.assertEqual([login(None, later), login(later, ended)], [ended, later])


class ChannelTests(CarryCase):
    """ada, bob and eve are members in the backup, and only ada still is."""

    channel = Channel("c", "news", managers=("ada", "bob", "eve"))

    def setUp(self):
        super().setUp()
        self.old, self.new = (CHANNEL_ROWS.open(x, "c") for x in (self.saved, self.present))
        for row, members in (self.old, self.channel.managers), (self.new, ["ada"]):
            self.do(row.mutate([INFO.put(self.channel), *(MEMBERS[x].mark() for x in members)]))

    def member(self, user, pattern="member/USER", **choices):
        kept, _ = self.carry(CHANNEL_ROWS, pattern, True, None, owner="c", key=user, **choices)
        return kept, dict(self.cell.counts)

    def test_channel_stays_restricted_also_in_the_trash(self):
        info = partial(self.carry, CHANNEL_ROWS, "info", owner="c")
        present = replace(self.channel, is_private=True, managers=("ada",))
        expected = replace(present, managers=("ada", "eve"))
        for change in (INFO.put(present), TRASHED.put(TrashedChannel(present, 0, ""))):
            self.do(self.new.mutate([INFO.delete(), change]))
            self.assertKeepsClosed(info, self.channel, None, expected, "channel")
        self.do(self.new.delete_all())
        self.assertEqual(info(self.channel, None), (self.channel, "channel"))
        direct = Channel("c", people=("ada",))
        self.assertEqual(info(direct, None), (direct, ""))

    def test_member_who_has_left_stays_out_and_is_not_counted(self):
        for pattern, counts in (
            ("member/USER", {"members": -1, "removals": 1}),
            ("follower/USER", {"followers": -1}),
        ):
            self.assertEqual(self.member("bob", pattern), (None, counts))
            self.assertEqual(self.member("bob", pattern, reopened={"channel"}), (True, {}))
            self.assertEqual([self.member(x, pattern) for x in ("ada", "eve")], [(True, {})] * 2)

    def test_members_of_other_channels_return(self):
        for change in ({"people": ("ada",)}, {"group": "lab"}):
            self.do(self.old.put(INFO, replace(self.channel, **change)))
            self.assertEqual(self.member("bob"), (True, {}))
        self.do(self.old.delete(INFO))
        self.assertEqual(self.member("bob"), (True, {}))
        self.do(self.old.put(INFO, self.channel))
        self.do(self.new.delete(INFO))
        self.assertEqual(self.member("bob"), (True, {}))

    def test_list_of_a_user_follows_the_membership(self):
        def entry(user, **choices):
            return self.carry(
                CHANNEL_LISTS, "in/CHANNEL", "old", "new", owner=user, key="c", **choices
            )[0]

        self.assertEqual([entry(x) for x in ("ada", "bob", "nia")], ["old", "new", "old"])
        self.assertEqual(entry("bob", reopened={"channel"}), "old")

    def test_webhook(self):
        webhook, saved = (
            partial(self.carry, CHANNEL_ROWS, "webhook/ID"),
            StoredWebhook("", "", "", 0, "1"),
        )
        self.assertEqual(webhook(saved, replace(saved, name="new")), (saved, ""))
        for present in (None, replace(saved, secret_hash="2")):
            self.assertKeepsClosed(webhook, saved, present, None, "webhook")


class MailTests(CarryCase):
    def test_subscriber_who_has_left_stays_out_and_is_not_counted(self):
        subscriber, saved = (
            partial(self.carry, LIST_ROWS, "subscriber/ADDRESS", owner="lab"),
            Subscriber("a@b.c"),
        )
        left = replace(saved, state="left")
        self.assertEqual(
            [subscriber(saved, x) for x in (None, replace(saved, name="A"))], [(saved, "")] * 2
        )
        self.assertKeepsClosed(subscriber, saved, left, left, "subscriber")
        self.do(GROUP_ROW.open(self.present).put(GROUPS["lab"], Group()))
        for state, choices, counts in (
            ("active", (), {"active": -1}),
            ("active", {"all"}, {}),
            ("suspended", (), {}),
        ):
            subscriber(replace(saved, state=state), None, reopened=choices)
            self.assertEqual(self.cell.counts, counts)

    def test_list_stays_restricted(self):
        settings = partial(self.carry, LIST_ROWS, "settings", owner="lab")
        is_open, closed = ListSettings("anybody", True), ListSettings("managers")
        self.assertEqual(settings(None, closed), (None, ""))
        self.do(GROUP_ROW.open(self.saved).put(GROUPS["lab"], Group()))
        for saved in (None, is_open):
            self.assertKeepsClosed(settings, saved, closed, closed, "setting")
        self.assertEqual(
            [settings(None, is_open), settings(is_open, None)], [(None, ""), (is_open, "")]
        )

    def test_mail_is_forwarded_only_to_the_targets_of_both(self):
        def to(*addresses):
            return replace(
                MailSettings(),
                forwarding=replace(MailSettings().forwarding, addresses=addresses, keep_copy=True),
            )

        settings = partial(self.carry, MAILBOX_ROWS, "settings")
        self.assertKeepsClosed(settings, to("a@b.c"), None, to(), "forwarding")
        self.assertKeepsClosed(
            settings, to("a@b.c", "b@b.c"), to("b@b.c"), to("b@b.c"), "forwarding"
        )
        unused = replace(to(), forwarding=replace(to().forwarding, keep_copy=False))
        self.assertEqual(settings(unused, to("a@b.c")), (unused, ""))

    def test_delegate_gets_the_earlier_end(self):
        delegates = partial(self.carry, MAILBOX_ROWS, "folders/delegates")
        bob = Delegate("bob", 1, NOW + 100)
        earlier, later, expired = (replace(bob, until=x) for x in (NOW + 1, NOW + 200, NOW))
        self.assertKeepsClosed(delegates, [bob], None, [], "delegate")
        self.assertKeepsClosed(delegates, [bob], [earlier], [earlier], "delegate")
        for present in (bob, later):
            self.assertEqual(delegates([bob], [present, Delegate("nia", 1, NOW + 1)]), ([bob], ""))
        self.assertEqual(delegates([expired, expired], []), ([expired, expired], ""))

    def test_forward_of_a_disabled_user(self):
        forward = partial(self.carry, FORWARD_ROW, "USER")
        self.assertEqual([forward("a@b.c", None, key=x) for x in ("ada", "nia")], [(None, "")] * 2)
        self.put_account(self.saved, "ada", replace(USER, mail="forward"))
        self.assertKeepsClosed(forward, "a@b.c", "x@b.c", None, "forwarding", key="ada")


class LogTests(CarryCase):
    def test_only_later_logins_are_counted(self):
        for saved, counts in (None, {"count": 1}), ("started", {}):
            kept, _ = self.carry(LOGINS_ROW, "e/POSITION", saved, "done")
            self.assertEqual((kept, self.cell.counts), ("done", counts))


class DeviceTests(CarryCase):
    def test_removed_or_changed_device_gets_no_notifications(self):
        phone, tablet, laptop = (SimpleNamespace(id=x, name=x, subscription=1) for x in "abc")
        present = [phone, SimpleNamespace(id="b", subscription=2)]
        devices = partial(self.carry, DEVICES, "devices")
        self.assertKeepsClosed(devices, [phone, tablet, laptop], present, [phone], "push-device")
        self.assertIn("notifications: b, c.", self.text)


class DeletionTests(CarryCase):
    started = Deletion(AuditEntry(1, "", "", ""), "ada")
    restarted = replace(started, entry=AuditEntry(2, "", "", ""))

    def deletion(self, saved, present, key="ada", **choices):
        return self.carry(DELETION_ROW, "owner/NAME", saved, present, key=key, **choices)

    def test_canceled_or_restarted_deletion_does_not_continue(self):
        self.assertKeepsClosed(self.deletion, self.started, None, None, "deletion")
        paused = replace(self.started, is_paused=True)
        for present in (paused, self.restarted):
            self.assertKeepsClosed(self.deletion, self.started, present, paused, "deletion")

    def test_other_deletions_continue_with_a_warning(self):
        self.do(GROUP_ROW.open(self.saved).put(GROUPS["lab"], Group()))
        too_late = replace(self.started, stage="deleting")
        for saved, present, name in (
            (self.started, too_late, "ada"),
            (self.started, None, "eve"),
            (self.started, None, "lab"),
            (too_late, None, "ada"),
            (too_late, self.restarted, "ada"),
            (replace(self.started, is_paused=True), self.restarted, "ada"),
        ):
            self.assertEqual(self.deletion(saved, present, name), (saved, "deletion"))
            self.assertTrue(self.text.endswith("continues."), self.text)
        self.deletion(replace(too_late, new_owner="bob"), None)
        self.assertTrue(self.text.endswith("The data goes to bob."), self.text)

    def test_finished_deletion_needs_no_warning(self):
        finished = replace(self.started, finished=5)
        self.assertEqual(self.deletion(finished, None), (finished, ""))
