"""Shared memory for workers that run in the process of a test."""

import os

from penncloud.platform.shared_cache import SharedMemory, create_shared_memory


class WorkerMemory(SharedMemory):
    """One object for all workers. It keeps the locks itself, because the kernel's exclude only processes."""

    def __init__(self):
        descriptor = create_shared_memory()
        super().__init__(descriptor)
        os.close(descriptor)
        self._locked = set()

    def try_lock(self, key):
        if key in self._locked:
            return False
        self._locked.add(key)
        return True

    def unlock(self, key):
        self._locked.remove(key)
