"""A restore after an administrator has changed what was already disabled, being deleted or renamed."""

from msgspec.structs import replace

from penncloud.services.applications.access import find_standing
from penncloud.services.applications.clients import ClientSettings, base_of
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.rows import (
    CLIENT_ROWS,
    LAST_USES,
    LOGIN_ROWS,
    LOGINS,
    LOGOUTS,
    REVIEW_LOGINS,
    Login,
    TokenHashes,
)
from penncloud.services.applications.usernames import Usernames
from penncloud.services.base.consequences import Action
from penncloud.services.files.documents.access import User
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.word.saving import Save
from penncloud.services.files.word.service import WordDocuments
from penncloud.services.formats.addresses import parse_address
from tests.rights.world import PASSWORD
from tests.services.backups.rule_case import RuleCase
from tests.services.files.word_case import FakeWordFiles

WIKI = ClientSettings(
    "Wiki",
    ("https://wiki.test/back",),
    backchannel_logout_uri="https://wiki.test/logout",
    allows_all_users=True,
)


class ChangeCase(RuleCase):
    def account(self, name):
        return self.wait(self.cloud.accounts.get(name))

    def disable(self, mail=None, target=""):
        action = Action("disable", "ada", mail=mail, forward_to=target)
        self.wait(self.cloud.mail.disabled_users.disable("root", action))

    def enable(self):
        self.wait(self.cloud.user_admin.set_enabled("root", "ada", True))

    def delete(self, name):
        self.wait(self.cloud.deletions.start(name, actor="root", erase_now=True))
        self.wait(self.cloud.deletions.complete(name))

    def release(self, name):
        self.wait(self.cloud.deletions.release(name, actor="root"))

    def texts(self, **choices):
        return " ".join(each.text for each in self.restore(**choices))


class DisabledUserTests(ChangeCase):
    def receivers(self):
        found = self.wait(self.cloud.mail.addresses.resolve(parse_address("ada@penncloud")))
        return [each.user for each in found.enabled]

    def test_a_forward_stays_ended_however_it_has_ended(self):
        self.disable("forward", "bob")
        self.back_up()
        for end in (lambda: self.disable("keep"), lambda: self.disable("refuse"), self.enable):
            end()
            self.restore()
            self.assertEqual((self.receivers(), self.kinds), (["ada"], {"forwarding"}))
        self.restore(reopened={"forwarding:ada"})
        self.assertEqual(self.receivers(), ["bob"])
        self.restore()
        self.assertEqual((self.receivers(), self.kinds), (["bob"], set()))

    def test_mail_that_is_no_longer_refused_is_kept(self):
        self.disable()
        self.back_up()
        for choice in (("keep",), ("forward", "bob")):
            self.disable(*choice)
            self.restore()
            self.assertEqual(self.receivers(), ["ada"])

    def test_a_forward_that_had_ended_before_the_backup_is_not_listed(self):
        self.disable("forward", "bob")
        self.enable()
        self.back_up()
        self.disable("forward", "x@example.org")
        self.enable()
        self.assertEqual(self.texts(), "")

    def test_the_list_tells_that_the_mail_of_a_deleted_account_bounces(self):
        self.back_up()
        self.delete("ada")
        self.assertIn("Its mail bounces", self.texts())
        self.assertEqual(self.receivers(), [])

    def test_an_account_that_has_left_the_directory_can_be_enabled(self):
        accounts = self.cloud.accounts
        self.wait(accounts.link_to_ldap(self.account("ada"), "1", "stamp", end_sessions=False))
        self.wait(accounts.set_enabled_by_ldap(self.account("ada"), False))
        self.back_up()
        self.wait(accounts.set_enabled_by_ldap(self.account("ada"), True))
        self.wait(accounts.unlink_from_ldap(self.account("ada")))
        self.restore()
        self.enable()
        self.assertFalse(self.account("ada").disabled)


class DeletionTests(ChangeCase):
    def setUp(self):
        super().setUp()
        self.deletions = self.cloud.deletions
        self.wait(self.cloud.groups.create("lab"))
        self.wait(self.deletions.start("ada", "bob", actor="root", erase_now=True))
        self.wait(self.deletions.start_group("lab", "bob", actor="root", erase_now=True))
        self.back_up()

    def cancel(self):
        for name in ("ada", "lab"):
            self.wait(self.deletions.cancel(name, actor="root"))

    def remaining(self):
        for name in ("ada", "lab"):
            self.wait(self.deletions.run(name))
        return bool(self.account("ada")), bool(self.wait(self.cloud.groups.all()))

    def test_a_canceled_deletion_stays_canceled(self):
        self.cancel()
        self.assertIn("The deletion of ada stays canceled.", self.texts())
        self.assertEqual(self.remaining(), (True, True))
        self.assertFalse(self.account("ada").disabled)
        self.restore(reopened={"deletion:ada"})
        self.assertEqual(self.remaining(), (False, True))

    def test_a_user_who_was_disabled_instead_stays_disabled(self):
        self.cancel()
        self.disable()
        self.restore()
        self.assertEqual(self.remaining(), (True, True))
        self.assertTrue(self.account("ada").disabled)

    def test_a_deletion_that_has_finished_is_repeated_and_listed(self):
        self.remaining()
        self.assertIn("that deletion continues. The data goes to bob.", self.texts())
        self.assertEqual(self.remaining(), (False, False))


class RenamedUserTests(ChangeCase):
    def rename(self):
        self.wait(self.cloud.renaming.rename("root", "ada", "king"))

    def test_a_deleted_account_returns_with_its_new_name(self):
        self.back_up()
        self.rename()
        self.delete("ada")
        self.restore()
        self.assertEqual(self.wait(self.cloud.people.get("ada")).username, "king")

    def test_it_does_not_get_the_names_of_a_later_account(self):
        self.back_up()
        self.delete("ada")
        self.release("ada")
        self.wait(self.cloud.accounts.create("ada", PASSWORD))
        self.rename()
        self.delete("ada")
        self.restore()
        self.assertEqual(self.wait(self.cloud.people.get("ada")).username, "ada")

    def test_an_alias_of_a_deleted_user_does_not_take_the_mail_of_a_new_name(self):
        mail = self.cloud.mail
        for address in ("king", "king@penncloud"):
            self.wait(mail.aliases.put(address, ["bob"]))
        self.back_up()
        self.delete("bob")
        self.rename()
        self.assertIn("Mail to king does not go to bob. It is a name of ada.", self.texts())
        found = self.wait(mail.addresses.resolve(parse_address("king@penncloud")))
        self.assertEqual([each.user for each in found.recipients], ["ada"])

    def test_the_list_tells_the_current_name(self):
        self.rename()
        self.back_up()
        self.disable()
        self.assertIn("The user ada in this list has been renamed to king.", self.texts())

    def test_it_tells_the_current_name_of_a_user_in_a_row_of_others(self):
        self.rename()
        self.wait(self.cloud.mail.aliases.put("office", ["ada", "bob"]))
        self.back_up()
        self.wait(self.cloud.mail.aliases.put("office", ["bob"]))
        self.assertIn("The user ada in this list has been renamed to king.", self.texts())

    def test_a_word_that_is_also_a_key_is_no_user(self):
        self.wait(self.cloud.accounts.create("stays", PASSWORD))
        self.wait(self.cloud.renaming.rename("root", "stays", "king"))
        self.back_up()
        self.disable()
        self.assertEqual(self.texts(), "ada stays disabled. [account:ada]")


class ApplicationCase(ChangeCase):
    def setUp(self):
        super().setUp()
        self.provider = self.cloud.feature(ApplicationsFeature)
        self.clients = self.provider.clients

    def add_wiki(self):
        self.client, _ = self.wait(self.clients.add("root", WIKI, []))

    def can_log_in(self, name):
        user = self.wait(find_standing(self.cloud, name))
        return self.wait(Usernames(self.cloud).claim(self.client, user))

    def replace_ada(self):
        self.delete("ada")
        self.release("ada")
        self.wait(self.cloud.accounts.create("ada", PASSWORD))


class LaterApplicationTests(ApplicationCase):
    def setUp(self):
        super().setUp()
        self.back_up()
        self.add_wiki()
        self.assertTrue(self.can_log_in("ada") and self.can_log_in("bob"))

    def assert_names_are_reserved(self):
        self.assertEqual(self.wait(self.clients.all()), [])
        self.replace_ada()
        self.add_wiki()
        self.assertEqual((self.can_log_in("ada"), self.can_log_in("bob")), (False, True))
        self.wait(self.clients.release_name("root", self.client, "ada"))
        self.assertTrue(self.can_log_in("ada"))

    def test_its_names_stay_reserved_for_the_next_registration(self):
        self.assertIn("Wiki was added after the backup", self.texts())
        self.assert_names_are_reserved()

    def test_they_survive_a_second_restore(self):
        self.restore()
        self.assertEqual(self.texts(), "")
        self.assert_names_are_reserved()

    def test_they_stay_reserved_if_it_has_been_removed(self):
        self.wait(self.clients.remove("root", self.client.id))
        self.wait(self.provider.logins.follow_client(self.client.id))
        self.assertEqual(self.texts(), "")
        self.assert_names_are_reserved()


class ApplicationTests(ApplicationCase):
    def setUp(self):
        super().setUp()
        self.add_wiki()
        self.back_up()

    def test_the_loss_of_a_later_logout_uri_is_reported(self):
        settings = replace(WIKI, backchannel_logout_uri="https://new.test/logout")
        self.wait(self.clients.change("root", self.client.id, settings, [], base_of(WIKI, [])))
        self.assertIn("back-channel logout URI of Wiki has changed", self.texts())
        self.assertEqual(self.texts(), "")

    def test_the_backups_owner_of_a_name_does_not_get_the_account_of_a_later_one(self):
        self.assertTrue(self.can_log_in("ada"))
        self.back_up()
        self.replace_ada()
        self.wait(self.clients.release_name("root", self.client, "ada"))
        self.assertTrue(self.can_log_in("ada"))
        self.assertIn("Wiki has known somebody else as ada", self.texts())
        self.enable()
        self.assertFalse(self.can_log_in("ada"))
        self.wait(self.clients.release_name("root", self.client, "ada"))
        self.assertTrue(self.can_log_in("ada"))

    def test_the_application_is_told_of_the_end_of_a_later_login(self):
        row = LOGIN_ROWS.open(self.table, "ada")
        user = self.wait(find_standing(self.cloud, "ada"))
        now = self.cloud.environment.now()
        login = Login(
            subject=user.subject,
            epoch=user.epoch,
            session_id="lost",
            sid="sid",
            scopes=("openid", "offline_access"),
            auth_time=0,
            used=now,
            code=None,
            is_redeemed=True,
            tokens=TokenHashes(refresh=("hash",)),
        )
        wiki = self.client.id
        self.wait(row.mutate([LOGINS[wiki, "id"].put(login), LAST_USES[wiki].put(now)]))
        self.restore()
        self.assertIn("Wiki", self.wait(self.provider.access_warning("ada")))
        self.assertTrue(self.wait(self.cloud.jobs.find(REVIEW_LOGINS, "ada")))
        self.wait(self.provider.logins.follow_user("ada"))
        logout = self.wait(CLIENT_ROWS.open(self.table, wiki).get(LOGOUTS["sid"]))
        self.assertEqual(logout.subject, user.subject)

    def test_the_name_of_a_lost_account_stays_reserved_until_its_release(self):
        self.wait(self.cloud.accounts.create("eve", PASSWORD))
        self.assertTrue(self.can_log_in("eve"))
        self.assertIn("Wiki keeps its account for eve", self.texts())
        self.servers.clock.advance(1)
        self.wait(self.cloud.accounts.create("eve", PASSWORD))
        self.assertFalse(self.can_log_in("eve"))
        self.wait(self.clients.release_name("root", self.client, "eve"))
        self.assertTrue(self.can_log_in("eve"))

    def test_a_first_login_after_the_backup_keeps_its_name(self):
        self.assertTrue(self.can_log_in("ada") and self.can_log_in("bob"))
        self.assertEqual(self.texts(), "")
        self.assertTrue(self.can_log_in("bob"))
        self.replace_ada()
        self.assertFalse(self.can_log_in("ada"))


class WordTests(RuleCase):
    def test_a_tab_that_is_still_open_does_not_replace_the_restored_content(self):
        word = WordDocuments(Documents(self.cloud.files.trees), FakeWordFiles())
        file = self.wait(self.cloud.files.home("ada").create_file(ROOT, "plan.docx", b"PK"))
        document = self.wait(word.open_file(User("ada"), Address("ada", file.id)))

        def save(sequence, base, content):
            sent = Save("tab", "session", sequence, base, content)
            return self.wait(word.save(document, sent, "")).session

        good = save(1, self.wait(word.inspect(document, "")).digest, b"PK good")
        self.back_up()
        ruined = save(2, good.digest, b"PK ruined")
        self.restore()
        self.assertEqual(save(3, ruined.digest, b"PK ruined more").outcome, "copy")
