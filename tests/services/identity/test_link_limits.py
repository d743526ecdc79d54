"""The expiry and the password of public links, and how administrators find links."""

from __future__ import annotations

from datetime import UTC, date, timedelta, timezone
from types import SimpleNamespace

from attrs import evolve
from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.edits import Base, EditConflict
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.links.administration import LinkAdministration, UnknownLink
from penncloud.services.identity.links.limits import (
    PASSWORD_PLACEHOLDER,
    Limits,
    LinkPasswords,
    limits_of,
)
from penncloud.services.identity.links.link import expiry_for
from tests.services.identity.identity_case import IdentityCase
from tests.services.identity.link_case import POSTER_LINK, Posters, poster

DAY = date(2030, 1, 1)
ADDRESS = "192.0.2.1"


class Refusal(PennCloudError):
    pass


class LimitTests(IdentityCase):
    def apply(self, link, **limits):
        return Limits(**limits).apply(self.cloud, "bob", link, Refusal)

    def test_limits_are_set_kept_and_removed(self):
        link = self.do(self.apply(poster().link, last_day=DAY, password="secret"))
        self.assertEqual(link.expires, expiry_for(DAY, UTC))
        self.assertTrue(self.do(self.accounts.passwords.verify(link.password_hash, "secret")))
        self.assertEqual(self.do(self.apply(link)), link)
        self.assertEqual(self.do(self.apply(link, last_day=None, password="")), poster().link)
        self.assertEqual(limits_of(None), limits_of(poster().link))
        self.refused(Refusal, self.apply(link, password=PASSWORD_PLACEHOLDER))

    def test_day_ends_in_the_given_zone(self):
        link = self.do(self.apply(poster().link, last_day=DAY, zone=timezone(timedelta(hours=2))))
        self.assertEqual(link.expires, expiry_for(DAY, UTC) - 7200)

    def test_past_day_is_refused_unless_it_is_unchanged_or_allowed(self):
        self.now = expiry_for(DAY, UTC)
        self.refused(Refusal, self.apply(poster().link, last_day=DAY))
        link = self.do(self.apply(poster().link, last_day=DAY, allows_past=True))
        self.assertEqual((link.expires, self.do(self.apply(link, last_day=DAY))), (self.now, link))

    def test_form_does_not_undo_a_change_that_it_has_not_shown(self):
        base, link = Base.of(limits_of(None)), poster(password_hash="hash", expires=2e9).link
        self.assertEqual(self.do(self.apply(link, last_day=None, password="", base=base)), link)
        self.refused(EditConflict, self.apply(link, password="hash", base=base))

    def test_limits_wait_for_the_end_of_an_upgrade(self):
        async def require_finalized(_):
            raise UpgradePending("Not yet.")

        migrations, cloud = SimpleNamespace(require_finalized=require_finalized), self.cloud
        services = SimpleNamespace(
            migrations=migrations, table=cloud.table, environment=cloud.environment
        )
        self.do(POSTER_LINK.create(services, "bob", poster("bob")))
        for item in (poster("bob", expires=5), poster("bob", password_hash="hash")):
            self.refused(UpgradePending, POSTER_LINK.create(services, "bob", item))
            self.refused(UpgradePending, POSTER_LINK.change(services, "bob", poster(), item.link))
            self.do(evolve(POSTER_LINK, limits_since=None).create(services, "bob", item))


class PasswordTests(IdentityCase):
    """A password is its own hash here. A check waits for `answer`."""

    def setUp(self):
        super().setUp()
        self.checks, self.answer = 0, None

        async def verify(stored, password, client):
            self.checks += 1
            if self.answer:
                await self.answer
            return stored == password

        accounts = SimpleNamespace(passwords=SimpleNamespace(verify=verify))
        services = SimpleNamespace(
            environment=self.environment, throttle=self.cloud.throttle, accounts=accounts
        )
        self.passwords = LinkPasswords(services)

    def verify(self, password, stored="secret", address=ADDRESS):
        return self.passwords.verify(poster(password_hash=stored).link, password, address)

    def at_once(self, *passwords):
        self.answer = Deferred()
        attempts = [Deferred.fromCoroutine(self.verify(each)) for each in passwords]
        answer, self.answer = self.answer, None
        answer.callback(None)
        self.clock.advance(0)
        return attempts

    def test_only_the_present_password_opens(self):
        self.assertEqual([self.do(self.verify(x)) for x in ("secret", "wrong")], [True, False])
        self.assertFalse(self.do(self.verify("secret", "changed")))
        self.assertFalse(self.do(self.verify(PASSWORD_PLACEHOLDER, PASSWORD_PLACEHOLDER)))

    def test_right_password_is_hashed_once(self):
        self.assertEqual(
            list(map(self.successResultOf, self.at_once("secret", "secret"))), [True] * 2
        )
        self.answer = Deferred()
        guess = Deferred.fromCoroutine(self.verify("wrong"))
        self.assertEqual((self.do(self.verify("secret")), self.checks), (True, 2))
        self.answer.callback(None)
        self.assertFalse(self.successResultOf(guess))

    def test_guesses_are_limited_for_each_address_even_in_parallel(self):
        self.do(self.verify("secret"))
        *guesses, last = self.at_once(*["wrong"] * 11)
        self.assertEqual(list(map(self.successResultOf, guesses)), [False] * 10)
        self.failureResultOf(last, TooManyAttempts)
        self.refused(TooManyAttempts, self.verify("secret"))
        self.assertTrue(self.do(self.verify("secret", address="192.0.2.2")))


class AdministrationTests(IdentityCase):
    def setUp(self):
        super().setUp()
        self.sources = Posters(self.cloud), Posters(self.cloud)
        self.links = LinkAdministration(self.table, self.cloud.audit, self.sources)
        for source, owner in zip(self.sources, ("bob", "ann"), strict=True):
            source.items["a"] = self.do(POSTER_LINK.create(self.cloud, owner, poster(owner))).item

    def owners(self, *arguments):
        return [each.owner for each in self.do(self.links.following("", *arguments))]

    def test_lists_of_all_features_are_merged(self):
        self.assertEqual(
            [self.owners(9), self.owners(1), self.owners(9, "bob")],
            [["ann", "bob"], ["ann"], ["bob"]],
        )
        self.refused(NoSuchAccount, self.links.following("", 9, "nobody"))

    def test_revocation_is_audited(self):
        [link] = self.do(self.links.following("", 9, "ann"))
        self.assertEqual(self.do(self.links.find(f" {link.id} ")), link)
        self.do(self.links.revoke("dora", link.id))
        self.refused(UnknownLink, self.links.find(link.id))
        [entry] = self.do(self.cloud.audit.page()).entries
        self.assertEqual((entry.actor, entry.target), ("dora", "ann: Poster"))
        self.assertEqual(replace(link, kind="form").target, "the form “Poster”")
