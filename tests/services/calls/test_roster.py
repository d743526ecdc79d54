"""What holds for the people of a call after any sequence of steps."""

import contextlib

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calls.roster import (
    LEASE_S,
    MAX_PEERS,
    MAX_WAITING,
    RENEWAL_S,
    Call,
    CallIsFull,
    Media,
    NotInCall,
    Peer,
)

# Even peers are users, and odd ones visitors.
STEPS = st.lists(
    st.tuples(
        st.sampled_from(["renew"] * 6 + ["admit", "remove", "expire"]),
        st.integers(0, 40),
        st.sampled_from([0] * 20 + [6, 21, 500]),
    ),
    min_size=60,
    max_size=150,
)


class RosterTests(SynchronousTestCase):
    @settings(derandomize=True, max_examples=40, deadline=None, database=None)
    @given(STEPS)
    def test_limits_hold_and_no_visitor_gets_in_without_being_admitted(self, steps):
        call, now, admitted = Call(), 1000.0, set()
        for action, number, pause_s in steps:
            now += pause_s
            peer = Peer(id=str(number), user="" if number % 2 else "ann")
            with contextlib.suppress(CallIsFull, NotInCall):
                if action == "renew":
                    call = call.renewed(peer, now)
                    self.assertTrue(call.find(peer.id).is_live(now))
                elif action == "admit":
                    call = call.admitted(peer.id, now)
                    admitted.add(peer.id)
                elif action == "remove":
                    call = call.without(peer.id)
                    admitted.discard(peer.id)
                else:
                    call = call.expired(now)
            self.assertLessEqual(len(call.live(now)), MAX_PEERS)
            self.assertLessEqual(len(call.live(now, "waiting")), MAX_WAITING)
            self.assertLessEqual({x.id for x in call.live(now) if not x.user}, admitted)


NOW = 1000.0
ANN, VERA = Peer(id="ann", user="ann"), Peer(id="vera", name="Vera")


def call_of(*peers):
    call = Call()
    for each in peers:
        call = call.renewed(each, NOW)
    return call


def users(count):
    return [Peer(id=f"user{number}", user="bob") for number in range(count)]


def visitors(count):
    return [Peer(id=f"visitor{number}") for number in range(count)]


class RuleTests(SynchronousTestCase):
    def test_the_id_of_a_peer_serves_nobody_else(self):
        call = call_of(ANN, VERA)
        for peer in (Peer(id="ann"), Peer(id="ann", user="bob"), Peer(id="vera", user="bob")):
            self.assertRaises(NotInCall, call.renewed, peer, NOW)

    def test_a_late_admission_does_not_undo_a_refusal(self):
        call = call_of(ANN, VERA).without("vera").admitted("vera", NOW)
        self.assertRaises(NotInCall, call.renewed, VERA, NOW)
        self.assertEqual(call.admitted("unknown", NOW).without("unknown"), call)

    def test_a_full_call_has_a_lobby_but_admits_nobody(self):
        call = call_of(*users(MAX_PEERS), VERA)
        self.assertRaises(CallIsFull, call.renewed, ANN, NOW)
        self.assertRaises(CallIsFull, call.admitted, "vera", NOW)
        call.renewed(users(1)[0], NOW + RENEWAL_S)

    def test_a_peer_that_has_dropped_out_has_no_reserved_place(self):
        call, later = call_of(ANN), NOW + LEASE_S
        for each in users(MAX_PEERS):
            call = call.renewed(each, later)
        self.assertRaises(CallIsFull, call.renewed, ANN, later)

    def test_a_full_lobby_refuses_only_visitors(self):
        call = call_of(*visitors(MAX_WAITING), ANN)
        self.assertRaises(CallIsFull, call.renewed, VERA, NOW)

    def test_a_renewal_is_stored_only_if_it_is_due_or_changes_something(self):
        call, filming = call_of(ANN), Peer(id="ann", user="ann", media=Media(video=True))
        self.assertIs(call.renewed(ANN, NOW + 1), call)
        self.assertEqual(call.renewed(ANN, NOW + RENEWAL_S).find("ann").seen, NOW + RENEWAL_S)
        self.assertEqual(call.renewed(filming, NOW + 1).find("ann").media, filming.media)

    def test_a_call_starts_with_its_first_user(self):
        call = call_of(VERA)
        self.assertEqual(call.started, 0)
        call = call.renewed(ANN, NOW + 1).renewed(users(1)[0], NOW + 2)
        self.assertEqual(call.started, NOW + 1)

    def test_a_lease_that_has_expired_does_not_return_with_an_earlier_clock(self):
        call = call_of(ANN).renewed(VERA, NOW + 1).expired(NOW + LEASE_S)
        self.assertEqual(call.live_ids(NOW), {"vera"})

    def test_many_refused_visitors_displace_no_present_peer(self):
        call = call_of(ANN)
        for each in visitors(100):
            call = call.renewed(each, NOW + 1).without(each.id)
        self.assertEqual(call.live_ids(NOW + 1), {"ann"})
        self.assertLess(len(call.peers), 60)
