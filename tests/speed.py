"""Removes costs that every test would pay. Importing this module changes the process."""

import gc

from argon2 import PasswordHasher
from twisted.internet.protocol import Factory
from twisted.trial import _synctest

from penncloud.services.identity import passwords

# The fastest parameters of argon2.
QUICK = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
passwords.default_hasher = lambda: QUICK

# Workers would send two lines of log to trial for each connection.
Factory.noisy = False


def _collect_young_garbage(_modules):
    """Free the objects of the previous test while they are still in the processor's cache."""
    gc.collect(0 if gc.get_count()[1] < 50 else 1)


# Before each test, trial calls this to reset the warnings of all modules. That takes longer than most
# tests, and Python does it anyway when trial changes the filters.
_synctest._setWarningRegistryToNone = _collect_young_garbage
