import math
import os
import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.shared_cache import SLOTS, SharedCache, SharedMemory, create_shared_memory


class SharedCacheTests(SynchronousTestCase):
    def setUp(self):
        descriptor = create_shared_memory()
        self.addCleanup(os.close, descriptor)
        self.memory = SharedMemory(descriptor)
        self.first = SharedCache(self.memory, "test", float)
        self.second = SharedCache(SharedMemory(descriptor), "test", float)

    def test_each_view_sees_the_changes_of_the_other(self):
        self.first.put(("ann", b"x"), 1.0, 7)
        self.first.put(("ann", b"x"), math.inf, 7)
        self.assertEqual(self.second.get(("ann", b"x"), 7), math.inf)
        self.second.discard(("ann", b"x"))
        self.assertIsNone(self.first.get(("ann", b"x"), 7))

    def test_other_versions_and_caches_find_nothing(self):
        self.first.put("ann", 1.0, 7)
        self.assertIsNone(self.second.get("ann", 8))
        self.assertIsNone(SharedCache(self.memory, "other", float).get("ann", 7))

    def test_half_written_entry_is_missing(self):
        self.first.put("ann", 1.5)
        at = self.memory.content.find(b"\xcb\x3f\xf8", 32)  # 1.5 in MessagePack
        self.memory.content[at + 2] = 0
        self.assertIsNone(self.second.get("ann"))

    def test_keys_do_not_evict_each_other_while_there_is_room(self):
        keys = range(SLOTS // 32)
        for key in keys:
            self.first.put(key, key / 2)
        self.assertEqual([self.second.get(key) for key in keys], [key / 2 for key in keys])

    def test_full_cache_takes_new_entries(self):
        self.memory.content[32:] = b"\xff" * (len(self.memory.content) - 32)
        self.first.put("ann", 1.0)
        self.assertEqual(self.second.get("ann"), 1.0)


_HOLDER = """
import sys
from penncloud.platform.shared_cache import SharedMemory
memory = SharedMemory(int(sys.argv[1]))
print(memory.try_lock("ann"), flush=True)
sys.stdin.read()
"""


class LockTests(SynchronousTestCase):
    def test_lock_excludes_other_processes_until_it_is_unlocked_or_its_holder_dies(self):
        descriptor = create_shared_memory()
        self.addCleanup(os.close, descriptor)
        memory = SharedMemory(descriptor)
        self.assertTrue(memory.try_lock("ann"))
        memory.unlock("ann")
        with subprocess.Popen(
            [sys.executable, "-c", _HOLDER, str(descriptor)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=[descriptor],
        ) as holder:
            self.assertEqual(holder.stdout.readline(), b"True\n")
            self.assertEqual([memory.try_lock(key) for key in ("ann", "bob")], [False, True])
            holder.kill()
        self.assertTrue(memory.try_lock("ann"))
