"""A stored address means the owner that its name had when it was bound."""

from msgspec.structs import replace

from penncloud.services.identity.bindings import retire_name
from tests.services.identity.identity_case import PASSWORD, START_S, IdentityCase

KIM = "Kim+news@PennCloud"


class ReferenceTests(IdentityCase):
    def setUp(self):
        super().setUp()
        self.references = self.cloud.references

    def release(self):
        self.do(retire_name(self.table, "kim"))

    def ended(self, *arguments, **options):
        addresses = [KIM, "kim", "kim@example.org", "ann@penncloud", ""]
        return self.do(self.references.ended(addresses, *arguments, **options))

    def test_each_release_ends_the_earlier_references_to_the_name(self):
        for _ in range(3):
            bindings = self.do(self.references.bind([KIM]))
            self.assertEqual(self.ended(bindings), set())
            self.release()
            self.assertEqual(self.ended(bindings), {KIM, "kim"})

    def test_an_alias_continues_a_name(self):
        self.release()
        self.do(self.cloud.mail.aliases.put("kim", ["ann"]))
        self.assertEqual(self.ended(), set())

    def test_a_record_without_bindings_means_the_owner_of_its_time(self):
        self.release()
        self.assertEqual(self.ended(made_s=START_S + 1), {KIM, "kim"})
        self.do(self.accounts.create("kim", PASSWORD))
        for made_s, expected in ((0, {KIM, "kim"}), (START_S, {KIM, "kim"}), (START_S + 1, set())):
            self.assertEqual(self.ended(made_s=made_s), expected, made_s)

    def test_an_owner_of_unknown_age_is_not_meant_by_a_record_without_bindings(self):
        self.release()
        self.now = 0
        self.do(self.accounts.create("kim", PASSWORD))
        self.assertEqual(self.ended(made_s=START_S), {KIM, "kim"})

    def test_an_ended_address_is_bound_only_when_it_is_added_again(self):
        self.release()
        bindings = self.do(self.references.bind([KIM]))
        for before, after, old, expected in (
            ([KIM], [KIM], (), ({KIM}, ())),
            ([], [KIM], (), (set(), bindings)),
            ([KIM], [KIM], bindings, (set(), bindings)),
            ([KIM], [], bindings, (set(), ())),
        ):
            self.assertEqual(self.do(self.references.rebind(before, after, old)), expected)

    def test_outside_and_recovery_addresses_end_too(self):
        account = replace(self.account("ann"), recovery_address=KIM)
        self.assertEqual(self.do(self.references.recovery_address(account)), KIM)
        self.release()
        self.assertEqual(self.do(self.references.recovery_address(account)), "")
        addresses = [KIM, "kim@example.org"]
        self.assertEqual(self.do(self.references.without_ended(addresses)), addresses[1:])
