"""Which ACLs make an item less readable than its directory."""

import os

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.moving.directory.readers import (
    from_mode,
    from_nfs_acl,
    from_posix_acl,
    from_security_descriptor,
)
from tests.services.moving.acls import nfs_acl, posix_acl, security_descriptor, sid

ALLOW, DENY = 0, 1
INHERITED_BY_FILES, INHERIT_ONLY, GROUP = 0x01, 0x08, 0x40
READ, WRITE = 0x01, 0x02


def status(mode=0o750, owner=1000):
    return os.stat_result((mode, 0, 0, 1, owner, 100, 0, 0, 0, 0))


class ReadersTests(SynchronousTestCase):
    def check(self, model, open_items, restricted_items):
        for number, each in enumerate(open_items):
            self.assertFalse(each.are_fewer_than(model), number)
        for number, each in enumerate(restricted_items):
            self.assertTrue(each.are_fewer_than(model), number)

    def test_posix(self):
        def readers(groups, **options):
            return from_posix_acl(posix_acl(groups, **options), status(owner=1001))

        self.check(
            from_posix_acl(posix_acl({7: 5}), status()),
            [readers({7: 4, 8: 4}), readers({}, others=4), from_mode(status(0o644))],
            [readers({7: 4}, mask=1), readers({8: 0}, others=4), from_mode(status(0o640))],
        )

    def test_nfs(self):
        def readers(*entries):
            return from_nfs_acl(nfs_acl((ALLOW, 0, READ, b"OWNER@"), *entries), status())

        staff, everyone = (ALLOW, GROUP, READ, b"staff@lab"), (ALLOW, 0, READ, b"EVERYONE@")
        self.check(
            readers((ALLOW, GROUP | INHERITED_BY_FILES, READ | WRITE, b"staff@lab")),
            [readers(staff), readers(everyone), readers((DENY, 0, WRITE, b"bob@lab"), staff)],
            [
                readers((ALLOW, 0, READ, b"GROUP@")),
                readers((ALLOW, GROUP | INHERIT_ONLY, READ, b"staff@lab")),
                readers((DENY, 0, READ, b"bob@lab"), everyone),
            ],
        )

    def test_windows(self):
        ann, bob, staff, board = (sid(5, 21, 1, 2, 3, each) for each in (1001, 1002, 513, 1100))

        def readers(owner, *entries):
            data = security_descriptor(owner, (ALLOW, 0, READ, owner), *entries)
            return from_security_descriptor(data, status(0o755))

        self.check(
            readers(ann, (ALLOW, INHERITED_BY_FILES, READ, staff)),
            [readers(bob, (ALLOW, 0, READ, staff)), readers(bob, (ALLOW, 0, READ, sid(1, 0)))],
            [
                readers(ann),
                readers(ann, (ALLOW, 0, READ, board), (ALLOW, 0, WRITE, staff)),
                readers(ann, (DENY, 0, READ, bob), (ALLOW, 0, READ, staff)),
            ],
        )
