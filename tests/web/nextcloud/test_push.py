"""`notify_push`. `texts` waits two seconds of the servers' clock."""

from functools import partial
from random import Random

from attrs import evolve
from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase
from wsproto.events import BytesMessage, Ping, TextMessage

from penncloud.platform.config import Http
from penncloud.rpc.registration import PROXY_TOKEN_HEADER
from penncloud.services.base.rights import SYSTEM
from penncloud.services.files.pacer import NOTIFICATION_PAUSE_S
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.watches import HomeWatches
from penncloud.services.identity.accounts import ProviderLink, Revocation
from penncloud.services.identity.grants import Terms
from penncloud.services.identity.rows import GROUP_ROW, GROUPS
from penncloud.web.core.websocket import MAX_RECEIVED_BYTES, PING_S
from penncloud.web.nextcloud._push import LOGIN_S, MAX_PER_ACCOUNT
from tests.harness.memory_table import READS, WRITES
from tests.rights.servers import Connection, Servers, Snapshot
from tests.rights.sockets import PushClient
from tests.rights.ways import Login, begin
from tests.web.frontend import start_frontend
from tests.web.nextcloud.client import ClientCase

PASSWORD = "correct horse"
READY, CHANGED = ["authenticated"], ["notify_file"]
REFUSED, LATER = ["err: Invalid credentials"], ["err: Try again later"]


class PushCase(SynchronousTestCase):
    """`cloud` belongs to another frontend than the sockets."""

    def setUp(self):
        self.servers = servers = Servers(Snapshot({}))
        self.table, self.do = servers.table, servers.wait
        environment = servers.cloud.environment
        other = start_frontend(servers.clock, table=self.table, environment=environment)
        self.cloud, self.now = other.context.cloud, environment.now
        for name in ("ann", "bob"):
            self.do(self.cloud.accounts.create(name, PASSWORD))

    def connect(self, name="ann", secret=PASSWORD):
        client = PushClient(self.servers, name, secret)
        self.assertEqual(client.texts(), READY)
        return client

    def request(self, user, request, password=PASSWORD, **headers):
        answer = begin(self.servers, Login(user, password), request, headers).finish()
        self.assertTrue(answer.is_ok, answer.summary)
        return answer.body

    def check_closed(self, client, texts, seconds=2):
        self.assertEqual((client.texts(seconds), client.is_closed), (texts, True))
        if texts:  # After a close frame, the desktop client does not plan another attempt.
            self.assertEqual(client.has_close_frame, texts == REFUSED)


class ChangeTests(PushCase):
    def setUp(self):
        super().setUp()
        self.folder = self.do(self.cloud.files.home("bob").create_folder(ROOT, "Plans"))
        self.shares = self.cloud.files.shares("bob")

    def share(self, name="ann", can_edit=True, **options):
        self.do(self.shares.share(self.folder, name, can_edit=can_edit, **options))

    def check_told(self, client):
        self.assertEqual(set(client.texts()), set(CHANGED))
        self.assertEqual(client.texts(), [])

    def test_each_change_of_own_files_reaches_all_devices_of_the_user_only(self):
        clients = self.connect(), self.connect("Ann@penncloud"), self.connect("bob")
        clients[0].send(TextMessage("listen notify_file_id"))
        for request in (
            "MKCOL /dav/a",
            "PUT /dav/a/b 1",
            "PUT /dav/a/b 2",
            "MOVE /dav/a/b",
            "DELETE /dav/c",
        ):
            self.request("ann", request, destination="/dav/c")
            self.assertEqual([each.texts() for each in clients], [CHANGED, CHANGED, []], request)

    def test_burst_is_told_at_once_and_after_its_end(self):
        client = self.connect()
        for number in range(10):
            self.do(self.cloud.files.home("ann").create_folder(ROOT, str(number)))
        self.assertEqual([client.texts(0.25), client.texts()], [CHANGED, CHANGED])

    def test_share_is_followed_from_its_beginning_to_its_end(self):
        client = self.connect()
        for change in (
            self.share,
            lambda: self.request("bob", "PUT /dav/Plans/a 1"),
            lambda: self.share(terms=Terms(denied=("delete",))),
            lambda: self.share(can_edit=False),
            lambda: self.do(self.cloud.accounts.set_enabled("bob", False)),
            lambda: self.do(self.cloud.accounts.set_enabled("bob", True)),
            lambda: self.do(self.shares.unshare(self.folder.id, "ann")),
        ):
            change()
            self.check_told(client)
        self.request("bob", "PUT /dav/Plans/a 2")
        self.assertEqual(client.texts(), [])

    def test_shared_file_is_followed_into_a_deleted_folder(self):
        file = self.do(self.cloud.files.home("bob").create_file(self.folder.id, "a", b"1"))
        self.do(self.shares.share(file, "ann", can_edit=False))
        client = self.connect()
        for request in ("PUT /dav/Plans/a 2", "DELETE /dav/Plans"):
            self.request("bob", request)
            self.check_told(client)

    def test_expiry_of_a_share_is_told(self):
        self.share(terms=Terms(expires=self.now() + 10))
        client = self.connect()
        self.assertEqual([client.texts(7), client.texts()], [[], CHANGED])

    def test_team_folder_and_membership_are_followed(self):
        groups, client = self.cloud.groups, self.connect()
        self.do(groups.create("lab", members=["bob"]))
        self.do(groups.update("lab", has_folder=True))
        self.assertEqual(client.texts(), [])
        for change in (
            lambda: self.do(groups.add("lab", "ann")),
            lambda: self.request("bob", "PUT /dav/lab/a 1"),
            lambda: self.do(groups.update("lab", readers=["ann"])),
            lambda: self.share("lab", is_group=True),
            lambda: self.do(groups.update("lab", has_folder=False)),
            lambda: self.do(groups.remove("lab", "ann")),
        ):
            change()
            self.check_told(client)

    def check_undone(self, change):
        """A client can sync between `change(True)` and `change(False)`, while its frontend reads nothing."""
        client = self.connect()
        for is_changed in (True, False):
            self.successResultOf(change(is_changed))
        self.check_told(client)

    def test_undone_limit_of_a_share_is_told(self):
        self.share()
        share = partial(self.shares.share, self.folder, "ann", can_edit=True)
        self.check_undone(lambda x: share(terms=Terms(denied=("delete",) * x)))

    def test_undone_end_of_a_share_is_told(self):
        self.share()
        share = partial(self.shares.share, self.folder, "ann", can_edit=True)
        self.check_undone(lambda x: self.shares.unshare(self.folder.id, "ann") if x else share())

    def test_undone_share_is_told(self):
        share = partial(self.shares.share, self.folder, "ann", can_edit=True)
        self.check_undone(lambda x: share() if x else self.shares.unshare(self.folder.id, "ann"))

    def test_undone_deletion_of_a_folder_above_a_share_is_told(self):
        home = self.cloud.files.home("bob")
        self.folder = self.do(home.create_folder(self.folder.id, "Inner"))
        self.share()
        client = self.connect()
        [trash_id] = self.successResultOf(home.delete([Item(ROOT, "Plans")])).trash_ids
        self.successResultOf(home.restore(trash_id))
        self.check_told(client)

    def test_undone_disabling_of_the_owner_is_told(self):
        self.share()
        self.check_undone(lambda x: self.cloud.accounts.set_enabled("bob", not x))

    def test_undone_change_of_a_team_is_told(self):
        groups = self.cloud.groups
        self.do(groups.create("lab", members=["ann"]))
        self.do(groups.update("lab", has_folder=True))
        self.check_undone(lambda x: groups.update("lab", readers=["ann"] * x))

    def test_undone_removal_from_a_group_is_told(self):
        groups = self.cloud.groups
        self.do(groups.create("lab", members=["ann"]))
        self.share(can_edit=False)
        self.share("lab", is_group=True)
        self.check_undone(lambda x: (groups.remove if x else groups.add)("lab", "ann"))

    def test_undone_second_grant_is_told(self):
        self.do(self.cloud.groups.create("lab", members=["ann"]))
        self.share(can_edit=False)
        share = partial(self.shares.share, self.folder, "lab", can_edit=True, is_group=True)
        self.check_undone(lambda x: share() if x else self.shares.unshare(self.folder.id, "lab"))

    def test_undone_grant_to_a_reader_of_a_team_is_told(self):
        self.do(self.cloud.groups.create("lab", members=["ann"]))
        self.do(self.cloud.groups.update("lab", has_folder=True, readers=["ann"]))
        folder = self.do(self.cloud.files.tree("lab").find(ROOT, "lab"))
        shares = self.cloud.files.shares("lab")
        share = partial(shares.share, folder, "ann", can_edit=True)
        self.check_undone(lambda x: share() if x else shares.unshare(folder.id, "ann"))

    def test_undone_joining_of_a_group_with_a_second_grant_is_told(self):
        groups = self.cloud.groups
        self.do(groups.create("lab"))
        self.share(can_edit=False)
        self.share("lab", is_group=True)
        self.check_undone(lambda x: (groups.add if x else groups.remove)("lab", "ann"))

    def test_undone_enabling_of_the_owner_is_told(self):
        self.share()
        self.do(self.cloud.accounts.set_enabled("bob", False))
        self.check_undone(partial(self.cloud.accounts.set_enabled, "bob"))

    def test_undone_deletion_and_restoring_of_a_shared_file_are_told(self):
        home, trash_ids = self.cloud.files.home("bob"), []
        file = self.do(home.create_file(self.folder.id, "a", b"1"))
        self.do(self.shares.share(file, "ann", can_edit=False))

        async def toggle(item, _=None):
            if trash_ids:
                await home.restore(trash_ids.pop())
            else:
                trash_ids.extend((await home.delete([item])).trash_ids)

        for item in [Item(self.folder.id, "a")] * 2 + [Item(ROOT, "Plans")] * 2:
            self.check_undone(partial(toggle, item))
            self.do(toggle(item))
            self.servers.clock.pump([0.5] * 8)

    def test_what_the_user_cannot_see_is_not_told(self):
        self.share()
        client = self.connect()
        self.request("bob", "PUT /dav/private 1")
        self.request("bob", "MOVE /dav/private", destination="/dav/renamed")
        self.do(self.cloud.groups.create("lab", members=["bob"]))
        self.share("lab", is_group=True)
        self.assertEqual(client.texts(), [])

    def test_jobs_cause_no_sync(self):
        self.request("ann", "MKCOL /dav/a")
        self.share()
        for request in ("PUT /dav/a.txt one", "PUT /dav/Plans/b.txt two", "DELETE /dav/a.txt"):
            self.request("ann", request)
        self.servers.clock.advance(40 * 86400)
        client = self.connect()
        self.servers.take_changes()
        self.servers.run_jobs()
        self.assertIn("files/ann", self.servers.take_changes())
        self.assertEqual(client.texts(), [])

    def test_change_before_an_outage_is_told_after_it(self):
        self.share()
        client = self.connect()
        for owner, folder in (("ann", ROOT), ("bob", self.folder.id)):
            self.successResultOf(self.cloud.files.home(owner).create_folder(folder, "new"))
            outage = self.table.refuse(READS)
            self.assertEqual(client.texts(5), [])
            outage.stop()
            self.check_told(client)

    def test_change_during_a_read_is_told(self):
        self.share()
        client = self.connect()

        async def change(request, _):
            hook.stop()
            await self.cloud.files.home("ann").create_folder(ROOT, "second")

        self.successResultOf(self.cloud.files.home("ann").create_folder(ROOT, "first"))
        hook = self.table.after(READS, change)
        self.assertEqual(client.texts(), CHANGED * 2)

    def test_idle_socket_reads_nothing_and_a_closed_one_leaves_nothing(self):
        self.share()
        before = self.table.watched_rows(), self.servers.clock.getDelayedCalls()[:]
        client, reads = self.connect(), self.table.record(READS)
        self.assertEqual((client.texts(3600, 10), client.is_closed, reads), ([], False, []))
        client.close()
        self.assertEqual(self.table.watched_rows(), before[0])
        self.assertLessEqual(set(self.servers.clock.getDelayedCalls()), set(before[1]))

    def test_private_change_costs_the_same_with_more_recipients(self):
        counts = []
        for name in ("cleo", "dora", "emil"):
            self.do(self.cloud.accounts.create(name, PASSWORD))
            self.share(name)
            client = self.connect(name)
            self.successResultOf(self.cloud.files.home("bob").create_file(ROOT, name, b""))
            reads = self.table.record(READS)
            client.texts()
            counts.append(len(reads))
        self.assertEqual(counts, counts[:1] * 3)

    def test_listener_fails_if_its_owners_cannot_be_watched(self):
        calls = []

        class Listener:
            def files_changed(self):
                calls.append("changed")

            def watch_failed(self):
                calls.append("failed")

        HomeWatches(self.cloud.files, max_owners=0).add("ann", Listener())
        self.servers.clock.advance(2)
        self.share()
        self.servers.clock.advance(2)
        self.assertEqual(calls, ["changed", "failed"])


class TeamTests(PushCase):
    """The members of `staff` have a client each. `bob` is a member without one."""

    def setUp(self):
        super().setUp()
        self.groups, self.clients = self.cloud.groups, []
        self.do(self.groups.create("choir"))
        self.do(self.groups.create("staff", members=["bob"]))
        self.do(self.groups.update("staff", has_folder=True))
        self.folder = self.do(self.cloud.files.home("bob").lookup(["staff"]))

    def grow(self, count):
        for name in [f"user{number}" for number in range(len(self.clients), count)]:
            self.do(self.cloud.accounts.create(name, PASSWORD))
            self.do(self.groups.add("staff", name))
            self.clients.append(self.connect(name))
        self.told()

    def told(self, seconds=2):
        """Return the numbers of the clients that are told to sync."""
        self.servers.clock.pump([NOTIFICATION_PAUSE_S] * round(seconds / NOTIFICATION_PAUSE_S))
        for client in self.clients:
            client.send()
        return [number for number, each in enumerate(self.clients) if each.texts(0)]

    def save(self):
        name = f"plan-{self.now()}"
        return self.cloud.files.home("bob").create_file(self.folder.id, name, b"1")

    def reads_of_frontend(self, change, is_told):
        self.successResultOf(change)
        reads = self.table.record(READS)
        self.assertEqual(self.told(), list(range(len(self.clients))) if is_told else [])
        return len(reads)

    def test_changes_cost_the_same_with_more_clients(self):
        costs = []
        for count in (2, 5):
            self.grow(count)
            changes = [
                partial(self.groups.add, "choir", "bob"),
                partial(self.groups.remove, "choir", "bob"),
                partial(self.groups.add, "staff", "ann"),
                partial(self.groups.remove, "staff", "ann"),
                partial(self.groups.update, "staff", description=str(count)),
            ]
            costs.append([self.reads_of_frontend(each(), is_told=False) for each in changes])
            costs[-1].append(self.reads_of_frontend(self.save(), is_told=True))
        self.assertEqual(costs[0], costs[1])
        self.assertEqual(costs[0][:2], [1, 1])

    def test_of_several_changes_between_two_reads_each_reaches_only_its_member(self):
        self.grow(4)
        for change in (
            self.groups.update("staff", readers=["user0"]),
            self.groups.remove("staff", "user1"),
            self.groups.update("staff", readers=[]),
            self.groups.add("staff", "user1"),
            self.groups.remove("staff", "user2"),
        ):
            self.successResultOf(change)
        self.assertEqual(self.told(), [0, 1, 2])

    def test_change_without_a_record_is_told_to_everybody(self):
        self.grow(2)
        unrecorded = replace(self.do(self.groups.get("staff")), changes=())
        self.do(GROUP_ROW.open(self.table).put(GROUPS["staff"], unrecorded))
        self.assertEqual(self.told(), [0, 1])

    def test_share_with_a_new_group_is_told_before_the_index_has_caught_up(self):
        self.grow(1)
        folder = self.do(self.cloud.files.home("bob").create_folder(ROOT, "Songs"))
        shares = self.cloud.files.shares("bob")
        self.do(shares.share(folder, "user0", can_edit=False))
        self.do(shares.share(folder, "choir", can_edit=True, is_group=True))
        self.told()
        self.table.refuse(WRITES, lambda request: request.row == b"memberships")
        self.do(self.groups.add("choir", "user0"))
        self.assertEqual(self.told(5), [0])

    def test_clients_are_told_one_after_the_other_and_delay_no_other_share(self):
        self.grow(8)
        folder = self.do(self.cloud.files.home("bob").create_folder(ROOT, "Plans"))
        self.do(self.cloud.files.shares("bob").share(folder, "ann", can_edit=True))
        self.clients.append(self.connect("ann"))
        self.told()
        self.successResultOf(self.save())
        self.successResultOf(self.cloud.files.home("bob").create_folder(folder.id, "new"))
        steps = [self.told(NOTIFICATION_PAUSE_S) for _ in range(20)]
        self.assertEqual(max(map(len, steps)), 1)
        order = [number for step in steps for number in step]
        self.assertEqual(sorted(order), list(range(9)))
        self.assertIn(8, order[:3])

    def average_pause_s(self, **environment_changes):
        self.grow(8)
        clock, times = self.servers.clock, []
        environment = evolve(self.cloud.environment, **environment_changes)
        worker = start_frontend(clock, table=self.table, environment=environment)
        watches = HomeWatches(worker.context.cloud.files)

        class Listener:
            def files_changed(self):
                times.append(clock.seconds())

        for number in range(8):
            watches.add(f"user{number}", Listener())
        self.told()
        times.clear()
        self.successResultOf(self.save())
        self.told()
        self.assertEqual(len(times), 8)
        return (times[-1] - times[0]) / 7

    def test_many_workers_tell_their_clients_no_faster_than_two(self):
        self.assertGreater(self.average_pause_s(workers=8), 3 * NOTIFICATION_PAUSE_S)

    def test_a_process_that_is_never_idle_tells_its_clients_slowly(self):
        pause_s = self.average_pause_s(busy_s=self.servers.clock.seconds)
        self.assertGreater(pause_s, 5 * NOTIFICATION_PAUSE_S)

    def test_a_process_that_is_idle_half_of_the_time_keeps_the_pace(self):
        pause_s = self.average_pause_s(busy_s=lambda: self.servers.clock.seconds() / 2)
        self.assertLess(pause_s, 2.1 * NOTIFICATION_PAUSE_S)


class LoginTests(PushCase):
    def token(self, password=PASSWORD):
        return self.request("ann", "POST /index.php/apps/notify_push/pre_auth", password)

    def check_ends(self, end, password=PASSWORD, seconds=2):
        clients = self.connect("ann", password), self.connect("", self.token(password))
        self.do(end)
        for client in clients:
            self.check_closed(client, REFUSED, seconds)

    def test_socket_ends_with_its_app_password_only(self):
        passwords, other = self.cloud.authenticator.app_passwords, self.connect()
        password = self.do(passwords.create("ann", "laptop", requester=SYSTEM))
        self.check_ends(passwords.revoke_used("ann", password), password)
        self.assertFalse(other.is_closed)

    def test_socket_ends_with_the_password(self):
        self.check_ends(self.cloud.accounts.set_password("ann", "another long horse"))

    def test_socket_ends_with_a_revocation(self):
        self.check_ends(self.cloud.accounts.revoke("ann", Revocation(is_by_administrator=True)))

    def test_socket_ends_when_the_account_is_disabled(self):
        self.check_ends(self.cloud.accounts.set_enabled("ann", False))

    def test_socket_ends_when_access_lapses(self):
        password = self.do(
            self.cloud.authenticator.app_passwords.create("ann", "laptop", requester=SYSTEM)
        )
        link = ProviderLink("https://provider.example", "1", ends=self.now() + 10)
        self.check_ends(self.cloud.accounts.set_link("ann", link), password, seconds=10)

    def test_check_without_an_answer_is_repeated(self):
        client = self.connect()
        self.table.refuse(READS, lambda _: self.now() < end)
        end = self.now() + 3
        self.do(self.table.delete(b"user/ann", b"account"))
        self.assertEqual(client.texts(), [])
        self.check_closed(client, REFUSED, 10)

    def test_token_expires_but_its_socket_stays(self):
        token = self.token()
        client = self.connect("", token)
        self.assertEqual((client.texts(LOGIN_S), client.is_closed), ([], False))
        for each in (token, "", "ä.b.c"):
            self.check_closed(PushClient(self.servers, "", each), REFUSED)

    def test_wrong_passwords_count_like_other_logins(self):
        for number in range(10):
            self.check_closed(PushClient(self.servers, "ann", f"wrong {number}"), REFUSED)
        self.check_closed(PushClient(self.servers, "ann", PASSWORD), LATER)
        self.assertEqual(
            begin(self.servers, Login("ann", PASSWORD), "GET /dav/").finish().status, 429
        )

    def test_credentials_can_be_lines_from_a_terminal(self):
        for end in ("\n", "\r\n"):
            self.assertEqual(PushClient(self.servers, "ann" + end, PASSWORD + end).texts(), READY)

    def test_odd_names_are_refused(self):
        for name in ("a" * 5000, "\0", "ä/\n", "@"):
            self.check_closed(PushClient(self.servers, name, PASSWORD), REFUSED)

    def test_time_to_log_in_is_limited(self):
        self.check_closed(PushClient(self.servers, "ann"), ["Authentication timeout"], LOGIN_S + 1)

    def test_client_is_not_accepted_before_its_files_are_watched(self):
        self.table.is_silent = True
        self.check_closed(
            PushClient(self.servers, "ann", PASSWORD), ["Authentication timeout"], 122
        )

    def test_sockets_of_an_account_are_limited(self):
        clients = [PushClient(self.servers, "ann", PASSWORD) for _ in range(MAX_PER_ACCOUNT + 1)]
        self.check_closed(clients.pop(), LATER)
        self.assertFalse(any(each.is_closed for each in clients))
        clients[0].close()
        self.connect()

    def test_sockets_without_a_login_make_room(self):
        self.servers.web.connections.limit_per_client *= 2
        first, limit = self.connect(), self.cloud.environment.max_clients // 2
        silent = [PushClient(self.servers) for _ in range(limit - 1)]
        self.connect("bob")
        self.assertEqual([each for each in (first, *silent) if each.is_closed], silent[:1])

    def test_sockets_do_not_keep_out_the_requests_of_their_address(self):
        self.servers.web.connections.limit_per_client = 1
        client = self.connect()
        self.request("ann", "GET /dav/")
        self.assertTrue(client.is_closed)


class SocketTests(PushCase):
    def test_too_much_data_closes_the_socket(self):
        for events in ([TextMessage("a" * MAX_RECEIVED_BYTES)], [Ping(bytes(100))] * 100):
            client = self.connect()
            client.send(*events)
            self.check_closed(client, [])

    def test_message_cannot_grow_slowly(self):
        client = self.connect()
        for _ in range(3):
            self.assertFalse(client.is_closed)
            client.send(TextMessage("a" * (MAX_RECEIVED_BYTES // 3 + 1), message_finished=False))
            client.texts(PING_S + 1)
        self.assertTrue(client.is_closed)

    def test_binary_message_closes_the_socket_whatever_follows(self):
        client = self.connect()
        client.send(BytesMessage(b"a"), Ping(), TextMessage("a"))
        self.check_closed(client, [])

    def test_client_that_does_not_read_is_dropped(self):
        client = self.connect()
        unasked_pong = b"\x8a\x80mask"
        for _ in range(2):
            self.assertFalse(client.is_closed)
            self.servers.clock.advance(PING_S + 1)
            client.exchange(unasked_pong, lambda _: True)
        self.assertTrue(client.is_closed)

    def test_random_frames_cause_no_error(self):
        chance = Random(1)
        for first in range(256):
            client, size = PushClient(self.servers), chance.randrange(8)
            frame = bytes([first, 0x80 + size]) + chance.randbytes(4 + size)
            client.exchange(frame * 2 + chance.randbytes(size), lambda _: True)
            client.close()

    def test_wrong_handshakes_are_refused(self):
        right = (
            b"GET /push/ws HTTP/1.1\r\nHost: localhost\r\nConnection: keep-alive, Upgrade\r\n"
            b"Upgrade: WebSocket\r\nSec-WebSocket-Version: 13\r\nOrigin: http://localhost\r\n"
            b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
        )
        for old, new, status in (
            (b"", b"", 101),
            (b"Upgrade: WebSocket\r\n", b"", 426),  # as after a proxy without upgrades
            (b", Upgrade", b"", 426),
            (b"13", b"8", 426),
            (b"A==", b"\xff==", 400),
            (b"GET", b"HEAD", 400),
            (b"1.1", b"1.0", 400),
            (b"//localhost", b"//other.test", 403),
        ):
            answer = Connection(self.servers, self.servers.web).exchange(
                right.replace(old, new), bool
            )
            self.assertEqual(int(answer.split()[1]), status, new)

    def test_stopping_frontend_closes_its_sockets_at_once(self):
        clients = self.connect(), PushClient(self.servers)
        ending = Deferred.fromCoroutine(self.servers.web.end(keep_idle=True))
        for client in clients:
            self.assertTrue(client.is_closed)
            client.close()
        self.successResultOf(ending)


class CapabilityTests(ClientCase):
    config = Http(
        id="http-1", port=0, lb_url="https://cloud.test/", host_names=["other.test"], sign_up="open"
    )

    async def setUp(self):
        await super().setUp(proxy_token="secret")

    async def test_addresses_are_those_that_the_client_uses(self):
        proxied = {PROXY_TOKEN_HEADER.decode(): "secret", "X-Forwarded-Proto": "https"}
        for headers, rest in (
            ({"Host": "other.test:81"}, "://other.test:81"),
            ({"Host": "cloud.test"}, "s://cloud.test"),
            ({"Host": "other.test", **proxied}, "s://other.test"),
        ):
            self.browser.headers.update(headers)
            found = (await self.ocs("GET", "cloud/capabilities"))["capabilities"]["notify_push"]
            endpoints = {
                "websocket": f"ws{rest}/push/ws",
                "pre_auth": f"http{rest}/index.php/apps/notify_push/pre_auth",
            }
            self.assertEqual(found, {"type": ["files"], "endpoints": endpoints})
