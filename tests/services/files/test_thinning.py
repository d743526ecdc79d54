"""Which versions of one file are superfluous."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.jobs.retention import Timeline
from penncloud.services.files.history.versions import (
    GUARDED_S,
    GUARDED_VERSIONS,
    superfluous_versions,
)
from penncloud.services.files.tree.entries import FileVersion

HOUR_S = 3600
DAY_S = 24 * HOUR_S


def kept(authors, age_s, next_author="a", **fields):
    """Return the numbers of the kept ones among versions that were all replaced at the same time."""
    versions = [
        FileVersion(0, 0, 1, None, author=author, number=number, **fields)
        for number, author in enumerate(authors)
    ]
    superfluous = superfluous_versions(versions, next_author, Timeline(age_s))
    return [each.number for each in versions if each not in superfluous]


class ThinningTests(SynchronousTestCase):
    def test_an_interval_keeps_its_first_version_for_a_year(self):
        self.assertEqual([kept("aaa", 365 * DAY_S - each) for each in (1, 0)], [[0], []])

    def test_the_last_version_of_each_author_that_another_has_replaced_stays(self):
        self.assertEqual(kept("aabbaabba", 400 * DAY_S), [5, 7])
        self.assertEqual(kept("aaa", 400 * DAY_S, next_author="b"), [2])

    def test_the_latest_typed_restored_and_overwritten_versions_are_guarded_for_a_while(self):
        count = GUARDED_VERSIONS + 2
        for authors, fields, later in (
            ("a" * count, {"is_typed": True}, [0]),
            ("a" * count, {"is_restored": True}, [0, count - 1]),
            ("ab" * (count // 2), {}, [0, count - 2, count - 1]),
        ):
            self.assertEqual(kept(authors, GUARDED_S - 1, **fields), [0, *range(2, count)])
            self.assertEqual(kept(authors, GUARDED_S, **fields), later)

    def test_intervals_begin_at_fixed_times(self):
        versions = [FileVersion(0, at, 1, None, number=at) for at in (58, 59, 60, 119, 120)]
        superfluous = superfluous_versions(versions, versions[0].author, Timeline(200))
        self.assertEqual([each.number for each in superfluous], [59, 119])
