"""Removes costs that every test would pay. Importing this module changes the process."""

import atexit
import gc
import itertools
import os
import shutil
import tempfile
from functools import cache
from pathlib import Path

from argon2 import PasswordHasher
from hypothesis.configuration import set_hypothesis_home_dir
from twisted.internet.protocol import Factory
from twisted.trial import _synctest

from penncloud.services.identity import passwords
from penncloud.services.mail.authentication import dkim_keys

# The processes of a run share their compiled templates in this directory.
if "PENNCLOUD_TEST_CACHE" not in os.environ:
    os.environ["PENNCLOUD_TEST_CACHE"] = tempfile.mkdtemp(prefix="penncloud-tests-")
    atexit.register(shutil.rmtree, os.environ["PENNCLOUD_TEST_CACHE"], ignore_errors=True)
CACHE = os.environ["PENNCLOUD_TEST_CACHE"]

# The fastest parameters of argon2.
QUICK = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
passwords.default_hasher = lambda: QUICK

# Creating or loading an RSA key takes longer than most tests. So all tests get the same series of keys.
_generate_key = dkim_keys._generate_key
_key_number = cache(lambda _number: _generate_key())
_keys_of_test = []


def _next_key():
    _keys_of_test.append(_key_number(len(_keys_of_test)))
    return _keys_of_test[-1]


dkim_keys._generate_key = _next_key
dkim_keys._load_key = cache(dkim_keys._load_key)

# Each worker would have its own, and compute the tables of characters again.
set_hypothesis_home_dir(Path(__file__).parents[1] / ".hypothesis")

# Workers would send two lines of log to trial for each connection.
Factory.noisy = False

# At its end, each worker would spend many seconds on collecting the garbage of all its tests.
atexit.register(gc.freeze)


_TESTS = itertools.count()


def _collect_young_garbage():
    """Free the objects of the previous test while they are still in the processor's cache."""
    if next(_TESTS) % 50:
        gc.collect(0)
    else:
        # A test that collects all garbage would take seconds to visit the modules and all other tests.
        gc.collect(1)
        gc.freeze()


def _before_test(_modules):
    _keys_of_test.clear()
    _collect_young_garbage()


# Before each test, trial calls this to reset the warnings of all modules. That takes longer than most
# tests, and Python does it anyway when trial changes the filters.
_synctest._setWarningRegistryToNone = _before_test
