"""Each fuzzing target with a few hundred inputs, which are the same in every run."""

import logging
from random import Random

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.harness.fuzzing.mutations import mutate, stretch
from tests.harness.fuzzing.targets import TARGETS
from tests.tiers import sample


class ParserTests(SynchronousTestCase):
    """The assertions are in the targets."""

    def setUp(self):
        # It logs each invalid form.
        self.patch(logging.getLogger("python_multipart.multipart"), "disabled", True)

    def check(self, name, data):
        try:
            TARGETS[name].run(data)
        except Exception as error:
            error.add_note(f"target {name}, input {data[:1000]!r}")
            raise

    def test_damaged_samples_are_read_or_refused(self):
        for name, target in TARGETS.items():
            random = Random(name)
            for _ in sample(range(100), every=4):
                self.check(name, mutate(random, target.samples))

    def test_long_repetitions_are_read_or_refused(self):
        for name, target in TARGETS.items():
            random = Random(name)
            for _ in sample(range(10), every=4):
                self.check(name, stretch(random, mutate(random, target.samples), 4000))

    @settings(max_examples=50, derandomize=True, database=None)
    @given(st.binary(max_size=100) | st.text(max_size=100).map(str.encode))
    def test_any_bytes_are_read_or_refused(self, data):
        for name in TARGETS:
            self.check(name, data)
