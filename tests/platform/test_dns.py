"""DNS lookups with name servers on the loopback interface."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

from twisted.internet.defer import CancelledError, DeferredList
from twisted.logger import capturedLogs

from penncloud.platform.dns import lookups, name_servers, resolver
from penncloud.platform.dns.lookups import LookupFailed, NoSuchName, configured_resolver
from tests.platform.name_server import NameServer
from tests.platform.name_server_case import NameServerCase

FOUND = [IPv4Address("192.0.2.1")]


class FailingServerTests(NameServerCase):
    async def test_next_server_is_asked_at_once_after_an_error(self):
        for mode in ("SERVFAIL", "REFUSED", "NOTIMP", "FORMERR", "referral"):
            self.first.mode = mode
            self.second.lines.append(f"{mode.lower()}.org A 192.0.2.1")
            self.assertEqual(await self.look_up(f"{mode}.org"), FOUND)

    async def test_next_server_is_asked_at_once_if_the_port_is_closed(self):
        await self.first.stop()
        self.assertEqual(await self.look_up(), FOUND)

    async def test_lookup_fails_if_all_servers_fail(self):
        self.first.mode = "SERVFAIL"
        await self.second.stop()
        with self.assertRaises(LookupFailed):
            await self.look_up()
        self.first.mode = "answer"
        self.assertEqual(await self.look_up(), FOUND)

    async def test_silent_server_delays_only_the_first_lookup(self):
        self.first.mode = "silent"
        looking_up = self.look_up()
        await self.first.queries.get()
        self.network.advance(name_servers.FIRST_WAIT_S)
        self.assertEqual(await looking_up, FOUND)
        self.assertEqual(await self.look_up("y.org"), [])
        self.assertEqual(self.first.asked, ["x.org"])
        self.first.mode = "answer"
        self.network.advance(name_servers.SILENT_S)
        await self.look_up("z.org")
        self.assertEqual(self.first.asked, ["x.org", "z.org"])

    async def test_lookup_ends_in_time_if_all_servers_are_silent(self):
        self.first.mode = self.second.mode = "silent"
        with self.assertRaises(LookupFailed):
            await self.network.run(self.look_up())
        self.assertEqual(self.network.seconds(), resolver.LOOKUP_TIMEOUT_S)
        self.assertGreater(len(self.second.asked), 1)

    async def test_late_response_counts(self):
        self.first.mode = self.second.mode = "silent"
        looking_up = self.look_up()
        self.network.advance(name_servers.FIRST_WAIT_S)
        await self.first.answer_late()
        self.assertEqual(await self.network.run(looking_up), FOUND)

    async def test_responses_to_other_queries_are_ignored(self):
        self.first.mode = "silent"
        looking_up = self.look_up()
        query, client = await self.first.queries.get()
        wrong = NameServer("x.org A 192.0.2.66").response(query)
        self.second.send(wrong, client)
        wrong.id ^= 1
        self.first.send(wrong, client)
        self.first.transport.write(b"\x00nonsense", client)
        self.first.send(self.first.response(query), client)
        self.assertEqual(await looking_up, FOUND)

    async def test_truncated_response_is_fetched_with_tcp(self):
        texts = [letter * 200 for letter in "abcd"]
        self.first.lines = [f"x.org TXT {each}" for each in texts]
        self.assertEqual(sorted(await self.dns.texts("x.org")), texts)
        self.assertEqual(self.second.asked, [])

    async def test_next_server_is_asked_if_tcp_is_closed(self):
        self.first.lines = self.second.lines = [f"x.org TXT {each * 200}" for each in "abcd"]
        await self.first.close_tcp()
        self.assertEqual(len(await self.dns.texts("x.org")), 4)


class RecordTests(NameServerCase):
    async def test_lookup_logs_nothing(self):
        with capturedLogs() as events:
            self.assertEqual(await self.look_up(), FOUND)
        self.assertEqual(events, [])

    async def test_each_type_of_record(self):
        self.first.lines += [
            "www.x.org CNAME x.org.",
            "x.org AAAA 2001:db8::1",
            "x.org MX 20 B.x.org.",
            "x.org MX 10 a.x.org.",
            "null.org MX 0 .",
            "x.org NS NS1.x.org.",
            r'x.org TXT "one " "two\255"',
            "_imaps._tcp.x.org SRV 0 1 993 a.x.org.",
            r"1.2.0.192.in-addr.arpa PTR caf\233.x.org.",
        ]
        self.assertEqual(await self.look_up("WWW.x.org."), FOUND)
        self.assertEqual(await self.dns.ipv6_addresses("x.org"), [IPv6Address("2001:db8::1")])
        self.assertEqual(await self.dns.mail_servers("x.org"), [(10, "a.x.org"), (20, "b.x.org")])
        self.assertEqual(await self.dns.mail_servers("null.org"), [(0, "")])
        self.assertEqual(await self.dns.name_servers("x.org"), ["ns1.x.org"])
        self.assertEqual(await self.dns.texts("x.org"), ["one two\udcff"])
        self.assertEqual(await self.dns.services("_imaps._tcp.x.org"), [("a.x.org", 993)])
        self.assertEqual(await self.dns.names("192.0.2.1"), [r"caf\233.x.org"])

    async def test_missing_name_differs_from_missing_records(self):
        self.first.lines = ["x.org TXT text"]
        self.assertEqual(await self.dns.lookup("x.org", "A"), [])
        for name in ("y.org", "a b\\.org", "a..org", "ü.org"):
            with self.assertRaises(NoSuchName):
                await self.dns.lookup(name, "A")

    async def test_name_of_an_address_has_to_resolve_to_it(self):
        self.first.lines += [
            "1.2.0.192.in-addr.arpa PTR y.org.",
            "1.2.0.192.in-addr.arpa PTR x.org.",
            "2.2.0.192.in-addr.arpa PTR x.org.",
        ]
        found = [await self.dns.confirmed_name(f"192.0.2.{last}") for last in (1, 2, 3)]
        self.assertEqual(found, ["x.org", "", ""])


class CacheTests(NameServerCase):
    async def assert_remembered(self, name, time_s):
        self.first.asked.clear()
        for step_s, count in ((0, 1), (time_s - 1, 1), (1, 2)):
            self.network.advance(step_s)
            await self.look_up(name)
            self.assertEqual(len(self.first.asked), count)

    async def test_records_are_remembered_for_their_time_to_live(self):
        await self.assert_remembered("x.org", 300)

    async def test_time_to_live_is_limited(self):
        self.first.ttl_s = 10**8
        await self.assert_remembered("x.org", resolver.MAX_TTL_S)

    async def test_missing_records_are_remembered_as_the_zone_says(self):
        self.first.lines.append("text.org TXT text")
        await self.assert_remembered("y.org", 30)
        await self.assert_remembered("text.org", 30)

    async def test_full_cache_drops_the_least_recently_used(self):
        self.limit(cache_bytes=5000)
        for number in range(20):
            await self.look_up()
            await self.look_up(f"{number}.org")
        await self.look_up("0.org")
        self.assertEqual([self.first.asked.count(each) for each in ("x.org", "0.org")], [1, 2])


class ConcurrencyTests(NameServerCase):
    async def test_cancelled_lookup_does_not_end_an_equal_one(self):
        self.first.mode = "silent"
        impatient, patient = self.look_up(), self.look_up("X.org")
        impatient.cancel()
        self.failureResultOf(impatient, CancelledError)
        await self.first.answer_late()
        self.assertEqual(await patient, FOUND)
        self.assertEqual(self.first.asked, ["x.org"])

    async def test_lookups_wait_for_their_turn_or_are_refused(self):
        self.limit(max_active=2, max_waiting=1)
        self.first.mode = "silent"
        *accepted, refused = [self.look_up(f"{each}.org") for each in "abxd"]
        self.failureResultOf(refused, LookupFailed)
        await self.first.answer_late()
        self.assertNotIn("x.org", self.first.asked)
        await self.first.answer_late()
        await self.first.answer_late()
        self.assertEqual([await each for each in accepted], [[], [], FOUND])

    async def test_waiting_lookups_end_in_time(self):
        self.first.mode = self.second.mode = "silent"
        self.limit(max_active=2)
        results = DeferredList([self.look_up(f"{n}.org") for n in range(300)], consumeErrors=True)
        self.network.advance(resolver.LOOKUP_TIMEOUT_S)
        self.assertEqual({failure.type for _, failure in await results}, {LookupFailed})


class ConfigurationTests(NameServerCase):
    async def test_invalid_lines_of_resolv_conf_are_ignored(self):
        self.resolv_conf.write_bytes(
            b"# caf\xe9\n;nameserver 127.0.0.1\nnameserver\nnameserver router\nsearch lan\n"
            b"nameserver\t127.0.0.2# second\r\n"
        )
        self.assertEqual(await self.look_up(), FOUND)
        self.assertEqual(await self.look_up("x"), [])
        self.assertEqual((self.first.asked, self.second.asked), ([], ["x.org", "x"]))

    async def test_without_resolv_conf_this_machine_is_asked(self):
        self.resolv_conf.unlink()
        self.assertEqual(await self.look_up(), FOUND)

    async def test_changes_of_resolv_conf_apply(self):
        await self.look_up()
        self.resolv_conf.write_text("nameserver 127.0.0.2\n")
        await self.look_up("y.org")
        self.assertEqual(self.second.asked, ["y.org"])

    async def test_hosts_file_is_not_used(self):
        self.first.lines = ["localhost A 192.0.2.1"]
        self.assertEqual(await self.look_up("localhost"), FOUND)

    async def test_checks_of_public_records_bypass_systemd_resolved(self):
        self.first.lines = ["x.org A 127.0.1.1"]
        upstream = Path(self.mktemp())
        upstream.write_text("nameserver 127.0.0.2\n")
        self.patch(lookups, "RESOLVED_ADDRESS", "127.0.0.1")
        self.patch(lookups, "RESOLVED_CONF", upstream)
        self.assertEqual(await self.look_up(), [IPv4Address("127.0.1.1")])
        self.dns.resolver = configured_resolver(self.network, is_public=True)
        self.assertEqual(await self.look_up(), FOUND)

    async def test_configured_server_can_have_a_name(self):
        self.resolv_conf.write_text("nameserver 127.0.0.2\n")
        self.dns.resolver = configured_resolver(self.network, f"localhost:{self.port}")
        self.assertEqual(await self.look_up(), FOUND)
        self.assertEqual(self.first.asked, ["x.org"])

    async def test_lookups_fail_if_the_configured_server_has_no_address(self):
        self.dns.resolver = configured_resolver(self.network, "no..name:53")
        with self.assertRaises(LookupFailed):
            await self.look_up()
