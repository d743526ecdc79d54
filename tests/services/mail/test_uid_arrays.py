"""Sorted arrays of UIDs behave like sets."""

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.mailbox import uid_arrays
from penncloud.services.mail.mailbox.cells import MAX_UID
from penncloud.services.mail.mailbox.uid_arrays import uid_array
from tests.services.mail.world import MailWorld

sets = st.sets(st.integers(1, 100) | st.just(MAX_UID)) | st.just(set(range(1, 90)))


class UidArrayTests(SynchronousTestCase):
    def setUp(self):
        self.environment = MailWorld(users=()).environment
        self.patch(uid_arrays, "_PART_UIDS", 20)
        self.patch(uid_arrays, "_FEW_UIDS", 2)

    @settings(max_examples=100, derandomize=True)
    @given(sets, sets)
    def test_operations(self, one, other):
        arrays = uid_array(sorted(one)), uid_array(sorted(other))
        for name in ("union", "intersection", "difference"):
            found = getattr(uid_arrays, name)(self.environment, *arrays)
            expected = sorted(getattr(one, name)(other))
            self.assertEqual(list(self.successResultOf(Deferred.fromCoroutine(found))), expected)
        self.assertEqual(list(map(list, arrays)), [sorted(one), sorted(other)])
        self.assertEqual(uid_arrays.from_bytes(uid_arrays.to_bytes(arrays[0])), arrays[0])
