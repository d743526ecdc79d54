"""Expense claims in the pages and the API, and the spreadsheet that gets them."""

import re
from unittest.mock import patch
from urllib.parse import quote

from penncloud.services.cooperation import SheetIsBusy
from penncloud.services.files import keyed_rows
from penncloud.services.files.feature import FilesFeature
from penncloud.services.forms import sheet_flows
from penncloud.services.forms.answers import Submission
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.sheets.model import MAX_ROWS, SetStyle, Style
from tests.harness.jobs import run_due_jobs
from tests.services.sheets import workbooks
from tests.services.sheets.workbooks import LocalRenderer
from tests.web.api.case import ApiCase, basic

QUESTIONS = [
    {"id": "for", "kind": "text", "title": "Purpose"},
    {"id": "sum", "kind": "number", "title": "Amount"},
    {"id": "pdf", "kind": "file", "title": "Receipt"},
]
DESIGN = {"title": "Claims", "allows_several": True, "needs_approval": True, "is_public": True}


class ClaimsCase(ApiCase):
    async def make(self, owner="ada"):
        self.grace = self.client(basic("grace"))
        body = {"owner": owner, "design": DESIGN | {"questions": QUESTIONS}}
        self.form = await self.ada.call("POST", "/forms", body)
        self.path = f"/forms/{self.form['id']}"

    async def claim(self, purpose, amount="1", **headers):
        self.now += 1
        body = {"values": {"for": [purpose], "sum": [amount]}}
        return await self.grace.call("POST", f"{self.path}/own-answers", body, **headers)

    async def browser(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser


class ClaimTests(ClaimsCase):
    async def test_a_claim_is_edited_reviewed_and_locked_in_the_pages(self):
        await self.make()
        ada, grace = await self.browser("ada"), await self.browser("grace")
        urls = [
            (await grace.post(self.path, {"nonce": "1", "q-for": x, "q-sum": "23.40"})).header(
                "location"
            )
            for x in ("Train", "Stamps", "Train")
        ]
        self.assertEqual(urls[0], urls[2])
        self.assertEqual((await grace.get(self.path)).text.count("Awaiting approval"), 2)
        answer_id = urls[0].partition("=")[2]
        review = f"{self.path}/answers/{answer_id}"
        seen = re.search(r'name="version" value="(\d+)"', (await ada.get(review)).text)[1]
        await grace.post(self.path, {"receipt": answer_id, "q-for": "Train", "q-sum": "999"})
        fields = {"action": "approve", "version": seen, "comment": "Fine <b>"}
        refused = await ada.post(f"{review}/decision", fields)
        self.assertEqual(refused.status, 409)
        self.assertRegex(refused.text, "(?s)has changed since.*Edited: .*999.*Fine &lt;b&gt;")
        seen = re.search(r'name="version" value="(\d+)"', refused.text)[1]
        await ada.post(f"{review}/decision", fields | {"action": "reject", "version": seen})
        own = (await grace.get(f"{urls[0]}&change=1")).text
        self.assertRegex(own, "(?s)Rejected.*Fine &lt;b&gt;.*is locked")
        self.assertNotIn("Edit response", own)
        pending = (await ada.get(f"{self.path}/answers?pending=1")).text
        self.assertEqual(("Stamps" in pending, "Train" in pending), (True, False))

    async def test_everybody_sees_that_an_editor_has_approved_their_own_claim(self):
        await self.make()
        own = await self.ada.call("POST", f"{self.path}/own-answers", {"values": {"for": ["Spa"]}})
        for claim in (own, await self.claim("Train")):
            decision = {"verdict": "approved", "version": claim["version"]}
            await self.ada.call("PUT", f"{self.path}/answers/{claim['id']}/decision", decision)
        table = (await (await self.browser("ada")).get(f"{self.path}/answers")).text
        self.assertRegex(table, "(?s)>Self-approved<.*Spa.*>Approved<.*Train")
        exported = (await self.ada.send("GET", f"{self.path}/export")).text
        self.assertRegex(exported, "(?s)Spa,,,Self-approved,.*Train,1,,Approved,")

    async def test_a_second_claim_of_a_visitor_does_not_replace_the_first(self):
        await self.make()
        visitor = self.frontend.browser()
        for nonce in "12":
            self.assertIn('id="form-answer"', (await visitor.get(self.form["path"])).text)
            await visitor.post(self.form["path"], {"nonce": nonce, "name": "Eve", "q-for": nonce})
        self.assertEqual((await self.ada.call("GET", self.path))["results"]["answers"], 2)

    async def decide(self, claim, verdict="approved"):
        url = f"{self.path}/answers/{claim['id']}/decision"
        return await self.ada.call("PUT", url, {"verdict": verdict, "version": claim["version"]})

    async def pending(self):
        """Return the purposes on the pages of two pending claims, and whether all claims were searched."""
        feature, pages, last = self.cloud.feature(FormsFeature), [], ""
        access = await feature.forms.open("ada", self.form["id"])
        with patch.object(feature.answers, "page", wraps=feature.answers.page) as search:
            while last or not pages:
                answers, last = await feature.decisions.pending(access, last, 2)
                pages.append("".join(each.values["for"][0] for each in answers))
        return pages, search.called

    async def test_pending_claims_are_found_without_reading_the_decided_ones(self):
        await self.make()
        claims = {each: await self.claim(each) for each in "abcdefgh"}
        decided = {each: await self.decide(claims[each]) for each in "bcde"}
        await self.decide(decided["c"], "reopened")
        await self.grace.call("DELETE", f"{self.path}/own-answers/{claims['g']['id']}")
        self.assertEqual(await self.pending(), (["ac", "fh"], False))

    async def test_claims_from_a_time_without_approval_are_pending_too(self):
        await self.make()
        gone, *claims = [await self.claim(each) for each in "abcde"]
        for each in claims[:3]:
            await self.decide(each)
        design = DESIGN | {"questions": QUESTIONS}
        await self.ada.call("PATCH", self.path, {"design": design | {"needs_approval": False}})
        await self.grace.call("DELETE", f"{self.path}/own-answers/{gone['id']}")
        await self.claim("f")
        await self.ada.call("PATCH", self.path, {"design": design})
        self.assertEqual(await self.pending(), (["ef"], True))

    async def test_a_script_submits_and_decides(self):
        await self.make()
        claim = await self.claim("Train", idempotency_key="a")
        self.assertEqual(await self.claim("Train", idempotency_key="a"), claim)
        own, url = f"{self.path}/own-answers", f"{self.path}/answers/{claim['id']}/decision"
        change = {"values": {"for": ["Taxi"]}}
        self.assertEqual(
            await self.ada.refusal("PUT", f"{own}/{claim['id']}", change), (404, "no_such_answer")
        )
        edited = await self.grace.call("PUT", f"{own}/{claim['id']}", change)
        self.assertEqual((claim["edited"], edited["edited"][:4]), (None, "2023"))
        decision = {"verdict": "approved", "version": claim["version"], "comment": "Paid"}
        self.assertEqual(await self.ada.refusal("PUT", url, decision), (409, "answer_changed"))
        await self.ada.call("PUT", url, decision | {"version": edited["version"]})
        [listed] = (await self.grace.call("GET", own))["answers"]
        self.assertEqual(
            (listed["decision"]["user"], listed["decision"]["comment"]), ("ada", "Paid")
        )
        self.assertEqual(
            await self.grace.refusal("DELETE", f"{own}/{claim['id']}"), (409, "cannot_answer")
        )


class SheetFlowTests(ClaimsCase):
    FILE = "/Claims.xlsx"

    async def connect(self, owner="ada"):
        await self.make(owner)
        self.cloud.feature(FilesFeature).sheets.spreadsheets._renderer = LocalRenderer()
        return await self.ada.call("PUT", f"{self.path}/sheet", {})

    async def rows(self, *headings):
        """Run the jobs, and return some columns of the spreadsheet."""
        self.now += 61
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        first, *rows = (await self.ada.call("GET", f"/cells?path={self.FILE}"))["values"]
        return [tuple(row[first.index(each)] for each in headings) for row in rows]

    def write(self, cells, values):
        return self.ada.call(
            "PUT", f"/cells?path={self.FILE}&range={quote(cells)}", {"values": values}
        )

    async def test_rows_follow_their_responses_and_keep_what_people_have_added(self):
        await self.connect()
        formula, taxi = await self.claim("=1+1", "23.40"), await self.claim("Taxi", "7")
        self.assertEqual(await self.rows("Purpose", "Amount"), [("=1+1", 23.4), ("Taxi", 7)])
        # Somebody swaps the rows, and inserts a column in the middle.
        head, one, two = (await self.ada.call("GET", f"/cells?path={self.FILE}"))["values"]
        added = zip((head, two, one), ("Account", "4711", "0815"), strict=True)
        await self.write("A1", [[*row[:3], own, *row[3:]] for row, own in added])
        decision = {"verdict": "approved", "version": formula["version"]}
        await self.ada.call("PUT", f"{self.path}/answers/{formula['id']}/decision", decision)
        await self.grace.call("DELETE", f"{self.path}/own-answers/{taxi['id']}")
        await self.claim("Bus")
        self.assertEqual(
            await self.rows("Account", "Status", "Purpose", "Amount"),
            [
                ("4711", "Deleted", None, None),
                ("0815", "Approved", "=1+1", 23.4),
                (None, "Awaiting approval", "Bus", 1),
            ],
        )
        self.assertTrue((await self.ada.call("GET", f"{self.path}/sheet"))["is_up_to_date"])

    async def test_a_new_row_gets_the_number_format_of_its_column(self):
        await self.connect()
        browser, url = self.ada.browser, f"/dav{self.FILE}"
        column = (await self.ada.call("GET", f"/cells?path={self.FILE}"))["values"][0].index(
            "Amount"
        )
        cents = SetStyle(1, (0, column, MAX_ROWS - 1, column), Style(format="0.00"))
        formatted = workbooks.apply((await browser.send("GET", url, None, {})).body, cents)
        await browser.send("PUT", url, formatted, {})
        await self.claim("Taxi", "12.50")
        self.assertEqual(await self.rows("Amount"), [(12.5,)])
        book = workbooks.read((await browser.send("GET", url, None, {})).body)
        self.assertEqual(book.styles[book.sheets[0].cells[1][column].s].format, "0.00")

    async def ask(self, **titles):
        """Replace the form's questions, which are given by their IDs."""
        questions = [{"id": id_, "kind": "text", "title": title} for id_, title in titles.items()]
        await self.ada.call("PATCH", self.path, {"design": DESIGN | {"questions": questions}})

    async def test_a_renamed_question_keeps_its_column_so_no_withdrawn_answer_stays(self):
        await self.connect()
        withdrawn, _ = await self.claim("Therapy"), await self.claim("Taxi")
        await self.rows()
        await self.ask(**{"for": "Reason"})
        await self.grace.call("DELETE", f"{self.path}/own-answers/{withdrawn['id']}")
        self.assertEqual(await self.rows("Reason"), [(None,), ("Taxi",)])
        self.assertNotIn("Therapy", (await self.ada.send("GET", f"/cells?path={self.FILE}")).text)

    async def test_questions_keep_their_columns_when_they_swap_places_or_titles(self):
        sheet = await self.connect()
        body = {"values": {"a": ["A"], "b": ["B"]}}
        for titles in ({"a": "Child", "b": "Child"}, {"b": "Child", "a": "Child"}):
            await self.ask(**titles)
            await self.grace.call("POST", f"{self.path}/own-answers", body)
            await self.rows()
        await self.ada.call("DELETE", f"{self.path}/sheet")
        await self.ada.call("PUT", f"{self.path}/sheet", {"link": sheet["link"]})
        self.assertEqual(await self.rows("Child", "Child 2"), [("A", "B")] * 2)
        await self.ask(a="Child 2", b="Parent")
        with patch.object(keyed_rows, "_additions", side_effect=SheetIsBusy):
            await self.rows()  # The run ends after it has written the headings.
        self.assertEqual(await self.rows("Child 2 2", "Parent"), [("A", "B")] * 2)

    async def test_a_new_question_does_not_take_a_column_that_somebody_has_filled(self):
        await self.connect()
        claim = await self.claim("Train")
        await self.rows()
        await self.write("M1", [["Account"], ["4711"]])
        await self.ask(account="Account", scan="Receipt")
        values = {"account": ["DE02"], "scan": ["none"]}
        await self.grace.call("PUT", f"{self.path}/own-answers/{claim['id']}", {"values": values})
        rows = await self.rows("Account", "Account 2", "Receipt")
        self.assertEqual(rows, [("4711", "DE02", "none")])

    async def test_the_responses_to_a_large_form_share_a_run(self):
        self.patch(sheet_flows, "_ANSWERS_PER_PAUSE_S", 0.02)
        await self.connect()
        await self.claim("Train")
        self.assertEqual(await self.rows("Purpose"), [("Train",)])
        await self.claim("Taxi")
        self.assertEqual(await self.rows("Purpose"), [("Train",)])
        self.assertEqual(await self.rows("Purpose"), [("Train",), ("Taxi",)])

    async def test_a_row_has_the_link_of_its_file(self):
        await self.connect()
        feature = self.cloud.feature(FormsFeature)
        access = await feature.forms.open("grace", self.form["id"])
        upload = await feature.answers.begin_upload(access, "bill.pdf", "")
        await upload.write(b"%PDF")
        await feature.answers.submit(access, Submission({}, uploads={"pdf": upload}))
        [(link,)] = await self.rows("Receipt")
        answer = await (await self.browser("ada")).get(link[link.index("/forms/") :])
        self.assertEqual(answer.body, b"%PDF")

    async def test_a_repeated_run_and_a_second_connection_add_no_row(self):
        sheet = await self.connect()
        await self.claim("Train")
        await self.rows()
        await self.ada.call("PUT", f"{self.path}/sheet", {"link": sheet["link"]})
        self.assertEqual(await self.rows("Purpose"), [("Train",)])

    async def test_rows_that_move_after_they_were_read_are_not_overwritten(self):
        await self.connect()
        train, _ = await self.claim("Train"), await self.claim("Taxi")
        await self.rows()
        _, one, two = (await self.ada.call("GET", f"/cells?path={self.FILE}"))["values"]
        await self.grace.call(
            "PUT", f"{self.path}/own-answers/{train['id']}", {"values": {"for": ["Tram"]}}
        )
        read = keyed_rows.KeyedRows._read

        async def read_and_sort(*arguments):
            table = await read(*arguments)
            await self.write("A2", [two, one])
            return table

        with patch.object(keyed_rows.KeyedRows, "_read", read_and_sort):
            self.assertEqual(await self.rows("Purpose"), [("Taxi",), ("Train",)])
        self.assertEqual(await self.rows("Purpose"), [("Taxi",), ("Tram",)])

    async def test_the_flow_ends_for_good_with_the_right_to_the_form(self):
        await self.admin.call("POST", "/groups", {"name": "office", "members": ["ada", "grace"]})
        await self.connect("office")
        await self.admin.call("DELETE", "/groups/office/members/ada")
        await self.claim("Secret")
        self.assertEqual(await self.rows("Purpose"), [])
        await self.admin.call("PUT", "/groups/office/members/ada")
        await self.claim("Later")
        self.assertEqual(await self.rows("Purpose"), [])
        page = await (await self.browser("grace")).get(f"{self.path}/sheet")
        self.assertIn("can no longer edit this form", page.text)

    async def test_the_flow_ends_with_the_right_to_the_file(self):
        sheet = await self.connect()
        await self.ada.call("DELETE", f"{self.path}/sheet")
        share = await self.ada.call(
            "POST", "/shares", {"path": self.FILE, "recipient": "grace", "can_edit": True}
        )
        form = await self.grace.call(
            "POST", "/forms", {"design": DESIGN | {"questions": QUESTIONS}}
        )
        self.path = f"/forms/{form['id']}"
        await self.grace.call("PUT", f"{self.path}/sheet", {"link": sheet["link"]})
        await self.claim("Before")
        self.assertEqual(await self.rows("Purpose"), [("Before",)])
        await self.ada.call("DELETE", f"/shares/{share['id']}")
        await self.claim("After")
        self.assertEqual(await self.rows("Purpose"), [("Before",)])
        self.assertIn("not shared", (await self.grace.call("GET", f"{self.path}/sheet"))["problem"])

    async def test_the_flow_ends_with_a_restore(self):
        await self.connect()
        await self.cloud.feature(FormsFeature).repair_restored(b"forms/ada")
        await self.claim("Train")
        self.assertEqual(await self.rows("Purpose"), [])

    async def test_a_foreign_table_and_a_token_without_files_are_refused(self):
        sheet = await self.connect()
        await self.write("A1", [["Budget"]])
        refusal = await self.ada.refusal("PUT", f"{self.path}/sheet", {"link": sheet["link"]})
        self.assertEqual(refusal, (409, "cannot_write_sheet"))
        script = await self.with_token("ada", "forms")
        self.assertEqual(
            await script.refusal("PUT", f"{self.path}/sheet", {}), (403, "not_allowed")
        )
