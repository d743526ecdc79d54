"""All tests but the disasters, in an order that keeps the processor busy: `trial --jobs=4 tests.all`.

Tests with real servers mostly wait, so they are spread among those that compute. The journeys stay
together, because they share clusters. The run ends with short tests, so that no worker is left alone.
"""

from itertools import filterfalse

from twisted.trial.runner import TestSuite

from tests.disasters import every_test, is_disaster

_WAITING = (
    "tests.processes.",
    "tests.compatibility.test_release_data.",
    "tests.documentation.test_commands.",
    "tests.imap.test_thunderbird.",
    "tests.web.dav.test_programs.",
    "tests.web.nextcloud.test_desktop_client.",
)
# The S3 server of each worker runs until the end, and takes processor time even when it is idle.
_WITH_S3 = (
    "tests.processes.test_backup_bucket.",
    "tests.processes.test_engines.",
    "tests.store.client.test_object_table.",
)
# The share of the other tests among which the waiting ones are spread.
_SHARE = 0.8


def test_suite():
    journeys, journeys_with_s3, waiting, others = [], [], [], []
    for test in filterfalse(is_disaster, every_test()):
        if test.id().startswith("tests.journeys.test_postgres."):
            journeys_with_s3.append(test)
        elif test.id().startswith("tests.journeys."):
            journeys.append(test)
        else:
            (waiting if test.id().startswith(_WAITING + _WITH_S3) else others).append(test)
    journeys.sort(key=lambda test: getattr(test, "store", "") != "replicas")
    waiting.sort(key=lambda test: test.id().startswith(_WITH_S3))
    placed = list(enumerate(others))
    step = _SHARE * len(others) / len(waiting)
    placed += [(number * step, test) for number, test in enumerate(waiting)]
    placed += [(len(waiting) * step, test) for test in journeys_with_s3]
    return TestSuite([*journeys, *(test for _, test in sorted(placed, key=lambda each: each[0]))])
