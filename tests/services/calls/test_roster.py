"""What holds for the people of a call after any sequence of steps."""

import contextlib

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calls.roster import (
    MAX_PEERS,
    MAX_WAITING,
    Call,
    CallIsFull,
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
