"""Garbage collection in a server. Each test has a process of its own, because it changes the collector."""

import subprocess
import sys
from textwrap import dedent

from twisted.trial.unittest import SynchronousTestCase

_START = """
import gc
from penncloud.platform.garbage import *

def count(phase, info):
    global full
    full += phase == "stop" and info["generation"] == 2

def serve(collections, kept=None):
    "Let objects survive a number of middle collections, and free them unless there is a list for them."
    for _ in range(collections):
        request = [[] for _ in range(1000)]
        gc.collect(1)
        if kept is not None:
            kept.append(request)

freeze_heap()
gc.set_threshold(100, *gc.get_threshold()[1:])
full = 0
gc.callbacks.append(count)
"""


def result_of(program):
    command = [sys.executable, "-c", _START + dedent(program)]
    return int(subprocess.run(command, capture_output=True, check=True, timeout=60).stdout)


class CollectionTests(SynchronousTestCase):
    def test_collections_visit_only_objects_that_are_newer_than_the_start(self):
        self.assertLess(result_of("print(len(gc.get_objects()))"), 1000)

    def test_no_full_collection_while_memory_does_not_grow(self):
        self.assertEqual(result_of("serve(3 * MIN_MIDDLE_COLLECTIONS); print(full)"), 0)

    def test_growth_causes_a_full_collection(self):
        self.assertGreater(result_of("serve(3 * MIN_MIDDLE_COLLECTIONS, []); print(full)"), 0)

    def test_full_collection_comes_in_the_end_without_growth(self):
        self.assertEqual(result_of("serve(MAX_MIDDLE_COLLECTIONS + 10); print(full)"), 1)
