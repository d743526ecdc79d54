"""The pages "Move in" of the console and the account. The tests run the jobs, with a fake old system."""

import html
import json
import re

from urllib3 import encode_multipart_formdata

from penncloud.services.formats.ledger import Tally
from penncloud.services.formats.sources import Skipped, SourceError
from penncloud.services.mail.imports.logins import MicrosoftUser, PendingConsent
from penncloud.services.moving import imap_origin
from penncloud.services.moving.feature import MovingFeature
from penncloud.services.moving.origin import Amount
from penncloud.services.moving.plans.rows import ACCESS, CREDENTIALS_ROW
from penncloud.services.moving.plans.service import ATTEMPTS
from penncloud.services.moving.plans.workers import COPY
from penncloud.web.moving import _progress
from penncloud.web.moving._fields import CHOICES
from tests.web.core.case import FrontendCase

SECRET = "s3cret"
PEOPLE = f"account,login,password\nada,lovelace,{SECRET}\nbob,robert,{SECRET}"
KEY = json.dumps({"type": "service_account", "client_email": "a@b.test", "private_key": SECRET})
MARKUP = "<b>Inbox</b> 7"
DAMAGED = Skipped(MARKUP, "it is damaged", verdict="refused")


class _Mailbox:
    def __init__(self, absent):
        self._absent = absent

    async def survey(self):
        return {"mail": Amount(12, 5000)}

    async def copy_to(self, destination):
        step = Tally(present=11) if destination.is_check else Tally(added=11, size=4000)
        destination.ledger.count("mail", step)
        for each in self._absent:
            destination.ledger.leave_out("mail", each)


class _MoveCase(FrontendCase):
    user = root = refusal = ""
    absent = (DAMAGED,)

    async def setUp(self):
        super().setUp()
        self.cloud = self.frontend.context.cloud
        for name in ("admin", "ada", "bob"):
            await self.cloud.accounts.create(name, "correct horse", reserved_names=True)
        self.browser = self.frontend.browser()
        await self.browser.log_in(self.user)
        self.logins = {}

    async def _origin(self, migration, system, person, password):
        self.system, self.logins[person.name] = system, (person.login, password)
        if password == "wrong":
            raise SourceError("the login is refused")
        if self.refusal:
            raise SourceError(self.refusal)
        return _Mailbox(self.absent)

    async def send(self, path, **fields):
        body, kind = encode_multipart_formdata({"csrf": self.browser.csrf, **fields})
        answer = await self.browser.send("POST", path, body, {"content-type": kind})
        self.assertNotIn(SECRET, answer.text)
        return answer

    async def get(self, suffix=""):
        answer = await self.browser.get(self.url + suffix)
        self.assertEqual(answer.status, 200)
        self.assertNotIn(SECRET, answer.text)
        return answer.text

    async def follow(self, answer):
        """Run the job, and return the words of the move's page."""
        self.assertEqual(answer.status, 303, self.problems(answer))
        self.url = answer.header("location")
        self.migration_id = self.url.rpartition("/")[2]
        await MovingFeature(self.cloud, self._origin).jobs()[COPY](f"{self.migration_id}/0")
        return await self.words()

    async def words(self, suffix=""):
        return " ".join(html.unescape(re.sub("<[^>]*>", " ", await self.get(suffix))).split())

    async def new(self, choice, **fields):
        return await self.send(f"{self.root}/new?from={choice}", **fields)

    async def create(self, choice, **fields):
        return await self.follow(await self.new(choice, **fields))

    async def change(self, query="", **fields):
        return await self.follow(await self.send(f"{self.url}/change{query}", **fields))

    async def act(self, action, **fields):
        return await self.follow(await self.browser.post(self.url, {"action": action, **fields}))

    def problems(self, answer):
        return dict(re.findall(r'id="(\w*)-?problem"[^>]*>([^<]+)<', answer.text))

    async def fields(self):
        pages = [await self.browser.get(f"{self.root}/new?from={each}") for each in CHOICES]
        return [" ".join(re.findall(r'id="move-\w+" name="(\w+)"', each.text)) for each in pages]


class ConsoleTests(_MoveCase):
    user, root = "admin", "/admin/moves"

    async def test_the_steps_for_takeout_name_both_kinds_of_export(self):
        page = await self.browser.get(f"{self.root}/new?from=takeout")
        self.assertRegex(page.text, "(?s)Data Export.*https://takeout.google.com/")

    async def test_each_system_has_only_its_fields(self):
        fields = ["key", "client_id tenant secret", "place master secret", *["place"] * 3]
        self.assertEqual(await self.fields(), [f"{each} people file encoding" for each in fields])

    async def test_from_the_survey_to_the_deleted_report(self):
        text = await self.create("imap", place="old.test", people=PEOPLE)
        self.assertRegex(text, r"Ready to start.*2 / 2 Space needed 10(\.0)? kB")
        self.assertIn(self.url, (await self.browser.get(self.root)).text)
        self.assertRegex(await self.act("start"), "2 items were skipped.*point the MX.*Mail 12 11")
        self.assertIn("three days", await self.get("?ask=finish"))
        self.assertIn("Not everything has arrived", await self.get("?ask=finish"))
        self.assertRegex(
            await self.act("finish"), "finished, but not everything has arrived.*Partly copied"
        )
        self.assertIn('data-pause-ms="0"', await self.get())
        self.assertIn("&lt;b&gt;Inbox", await self.get("/left-out"))
        self.assertEqual((await self.get("/left-out.csv?user=bob")).count("it is damaged"), 1)
        late = await self.browser.post(self.url, {"action": "start"})
        self.assertIn("has ended", self.problems(late)[""])
        await self.browser.post(self.url, {"action": "delete"})
        self.assertEqual((await self.browser.get(self.url)).status, 404)

    async def test_an_error_is_shown_once_at_its_field(self):
        for choice, wrong, name in (
            ("imap", {"place": "old server"}, "place"),
            ("imap", {"secret": SECRET}, "master"),
            ("imap", {"people": ""}, "people"),
            ("imap", {"people": "ada"}, "people"),
            ("imap", {"people": f"ada,lovelace,{SECRET}"}, "people"),
            ("imap", {"people": f"account,Salasana\nada,{SECRET}"}, "people"),
            ("imap", {"people": f"{PEOPLE}\neve,eve,{SECRET}"}, "people"),
            ("imap", {"file": ("a.csv", f"ada;{SECRET}")}, "file"),
            ("google", {"key": ("key.json", KEY[1:])}, "key"),
            ("microsoft", {"tenant": "a", "secret": SECRET}, "client_id"),
            ("dav", {"place": "ftp://old.test"}, "place"),
            ("takeout", {"place": "Missing"}, "place"),
        ):
            answer = await self.new(choice, **{"place": "old.test", "people": PEOPLE} | wrong)
            self.assertEqual((answer.status, list(self.problems(answer))), (400, [name]), wrong)

    async def test_a_refused_form_keeps_all_but_secrets(self):
        answer = await self.new("imap", place="a b", master="root", secret=SECRET, people=PEOPLE)
        self.assertRegex(answer.text, r'(?s)value="a b".*value="root".*ada,lovelace,\s+bob,robert')

    async def test_files_from_windows_and_labels_by_default(self):
        form = await self.browser.get(f"{self.root}/new?from=google")
        self.assertIn('name="labels" value="on" checked', form.text)
        key, file = ("key.json", KEY.encode("utf-16")), ("a.csv", "bob\r\n".encode("utf-16"))
        await self.create("google", key=key, people="ada", file=file, labels="on")
        await self.get("/change")
        await self.change(key=key)
        self.assertEqual((self.system.labels, set(self.logins)), (True, {"ada", "bob"}))

    async def test_a_file_that_is_not_unicode_needs_its_encoding(self):
        for row, problem in (
            ("bob,bö,secret", "Windows-1252 gives “bö”"),
            ("bob,b,pä", "a password"),
        ):
            file = ("a.csv", f"account,login,password\n{row}".encode("cp1252"))
            answer = await self.new("imap", place="old.test", file=file)
            self.assertIn(problem.lower(), self.problems(answer)["file"].lower())
        answer = await self.new("imap", place="old.test", file=file, encoding="cp1252")
        self.assertEqual(answer.status, 303)

    async def test_people_are_corrected_added_and_removed(self):
        people = PEOPLE.removesuffix(SECRET) + "wrong"
        text = await self.create("dav", place="old.test", people=people)
        self.assertRegex(text, r"needs attention.*bob.*The login is refused\..*ada")
        self.assertRegex(await self.get("/change"), "the same server.*people('|&#39;)s passwords")
        self.assertIn('value="robert"', await self.get("/change?user=bob"))
        text = await self.change("?user=bob", login="rob", old_password=f" {SECRET}")
        self.assertIn("Ready to start", text)
        self.assertEqual(self.logins["bob"], ("rob", f" {SECRET}"))
        self.assertNotIn("lovelace", await self.act("remove", user="ada"))
        self.assertIn("lovelace", await self.change("?part=people", people=PEOPLE))

    async def test_credentials_can_be_entered_again_after_a_restore(self):
        application = {"tenant": "club", "client_id": "7", "secret": SECRET}
        await self.create("microsoft", people="ada", **application)
        self.assertIn('value="club"', await self.get("/change"))
        await CREDENTIALS_ROW.open(self.cloud.table).delete(ACCESS[self.migration_id])
        self.assertIn('name="tenant"', await self.get("/change"))
        self.assertIn("Ready to start", await self.change(**application))

    async def test_mail_is_switched_for_one_or_all(self):
        old_system = self.cloud.mail.old_system
        self.assertNotIn("gradual", await self.create("imap", place="old.test", people=PEOPLE))
        old_system.configured = "old.test:25"
        self.assertIn('value="start-gradually"', await self.get())
        await self.act("start-gradually")
        self.assertEqual((await self.act("switch", user="ada")).count("Switch over mail"), 1)
        self.assertEqual(await old_system.marked(), ["bob"])
        self.assertNotIn("Switch", await self.act("switch-all"))

    async def test_long_lists_have_pages_and_begin_with_who_lacks_space(self):
        self.patch(_progress, "PER_PAGE", 1)
        await self.cloud.accounts.set_quota("bob", 1000)
        text = await self.create("imap", place="old.test", people=PEOPLE)
        self.assertRegex(text, "robert.*Raise its quota.*Next page")
        self.assertIn("lovelace", await self.get("?page=2"))
        await self.act("start")
        following = re.search(r'(/left-out\?[^"]+)">Next', await self.get("/left-out"))[1]
        self.assertIn("<bdi>bob", await self.get(html.unescape(following)))

    async def test_the_form_needs_the_csrf_token(self):
        answer = await self.new("imap", place="old.test", people=PEOPLE, csrf="other")
        self.assertEqual(answer.status, 403)


class CheckTests(_MoveCase):
    user, root = "admin", "/admin/moves"

    async def setUp(self):
        await super().setUp()
        self.survey = await self.create("imap", place="old.test", people=PEOPLE)
        self.copied = await self.act("start")

    async def test_a_check_is_offered_after_the_start_and_shown_while_it_waits(self):
        self.assertNotIn("Verify migration", self.survey)
        self.assertIn("Verify migration", self.copied)
        self.assertIn("not been verified yet", await self.words("/result?user=ada"))
        await self.browser.post(self.url, {"action": "check"})
        self.assertRegex(await self.get(), r"(?s)Verifying….*ada.*Verifying….*bob.*Verifying…")
        self.absent = ()
        text = await self.act("check")
        self.assertEqual(text.count("Everything has arrived. Found here: 11."), 2)
        self.assertNotIn("Verifying…", text)
        self.assertIn(f"{self.url}/result?user=bob", await self.get())

    async def test_the_result_lists_the_worst_first_and_text_stays_text(self):
        self.absent = (
            Skipped("a", "it is large", is_failure=False),
            *(Skipped("b", "gone", verdict=each) for each in ("deleted", "expiring", "refused")),
            Skipped(MARKUP, "the server says <i>no</i>"),
            Skipped("c", "it may have more", is_failure=False, is_warning=True, verdict="hidden"),
        )
        await self.act("check")
        text = await self.words("/result?user=bob")
        self.assertRegex(
            text, r"bob Not everything has arrived\..*Missing: 1\. Cannot be copied: 1\."
        )
        self.assertRegex(
            text,
            "May be hidden.*Missing.*Cannot be copied.*In Junk or the trash.*Deleted here.*Note",
        )
        self.assertIn(f"{MARKUP} Mail The server says <i>no</i>.", text)

    async def test_a_failed_check_shows_its_cause_as_text_and_no_result(self):
        self.refusal = "the server says <i>no</i>"
        failure = "Verification failed. The server says <i>no</i>."
        text = await self.act("check")
        self.assertIn(failure, text)
        self.assertNotIn("Show result", text)
        self.assertIn(failure, await self.words("/result?user=ada"))

    async def test_a_user_is_not_shown_why_the_check_of_an_administrator_has_failed(self):
        self.refusal = "check the port"
        await self.act("check")
        await (ada := self.frontend.browser()).log_in("ada")
        text = (await ada.get(f"/account/moves/{self.migration_id}/result")).text
        self.assertEqual(("the port" in text, "Your administrator" in text), (False, True))

    async def test_a_long_result_has_pages(self):
        self.absent = (Skipped("First", "gone"), Skipped("Second", "gone"))
        await self.act("check")
        self.patch(_progress, "PER_PAGE", 1)
        first = await self.get("/result?user=ada")
        second = await self.get(html.unescape(re.search(r'(/result\?[^"]+)">Next', first)[1]))
        self.assertEqual(re.findall("First|Second|Next page", first), ["First", "Next page"])
        self.assertEqual(re.findall("First|Second|Next page", second), ["Second"])

    async def test_users_are_notified_of_the_last_check_and_see_only_their_own_result(self):
        await self.cloud.accounts.create("eve", "correct horse")
        await self.act("finish")
        url = f"/account/moves/{self.migration_id}/result"
        ada, eve = self.frontend.browser(), self.frontend.browser()
        await ada.log_in("ada")
        await eve.log_in("eve")
        notifications = (await ada.get("/notifications")).text
        self.assertIn("Your migration from old.test has been verified", notifications)
        self.assertEqual((await ada.get(url)).text.count("It is damaged."), 1)
        self.assertEqual((await eve.get(f"{url}?user=ada")).status, 404)
        lists = [(await each.get("/account/moves")).text for each in (ada, eve)]
        self.assertEqual([url in each for each in lists], [True, False])


class AccountTests(_MoveCase):
    user, root = "ada", "/account/moves"

    async def test_each_system_has_only_its_fields(self):
        login = "login old_password"
        fields = [login, "client_id tenant login", *[f"place {login}"] * 2, "place", "place"]
        self.assertEqual(await self.fields(), fields)
        self.assertIn(f"{self.root}/new", (await self.browser.get("/account/old-mail")).text)

    async def test_a_user_moves_only_their_own_mail(self):
        login = "ada@gmail.test"
        await self.create("google", login=login, old_password="wrong", labels="on", people="bob")
        await self.change("?user=bob", login=login, old_password=SECRET)
        self.assertEqual(self.logins, {"ada": (login, SECRET)})
        self.assertEqual((self.system.host, self.system.labels), ("imap.gmail.com", True))
        self.assertNotIn("MX", await self.act("start"))
        self.assertIn("was canceled", await self.act("cancel"))

    async def test_an_export_in_the_files_finishes_by_itself(self):
        await self.browser.post("/file/folder", {"folder": "root", "name": "Export"})
        self.assertIn(".pst", self.problems(await self.new("pst", place="Export"))["place"])
        await self.create("takeout", place="Export")
        self.assertIn("delete the export", await self.act("start"))

    async def test_consent_at_microsoft(self):
        answers = [None, MicrosoftUser("club", "7", SECRET)]

        async def start(environment, guard, tenant, client_id):
            self.assertIsNotNone(guard)
            return PendingConsent(tenant, client_id, "https://login.test", "ABC", SECRET, 5, 900)

        async def finish(environment, guard, pending):
            return answers.pop(0)

        self.patch(imap_origin, "start_consent", start)
        self.patch(imap_origin, "finish_consent", finish)
        fields = {"tenant": "club", "client_id": "7", "login": "ada@club.test"}
        self.assertIn('name="code" value="ABC"', (await self.new("microsoft", **fields)).text)
        early = await self.new("microsoft", code="ABC", **fields)
        self.assertRegex(early.text, '(?s)value="ABC".*consent yet')
        await self.create("microsoft", code="ABC", **fields)
        self.assertEqual(self.system.login.refresh_token, SECRET)
        for _ in range(20):
            await self.cloud.throttle.add(ATTEMPTS, "ada")
        self.assertEqual((await self.new("microsoft", **fields)).status, 429)
