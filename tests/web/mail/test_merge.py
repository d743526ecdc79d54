"""The pages and the API of mail merges, with tables from Files and from forms."""

import re

from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.sheets.model import SHORT_DATE, Resize, SetCells, SetStyle, Style
from tests.edits.open_form import OpenForm
from tests.harness.jobs import run_due_jobs
from tests.services.sheets import workbooks
from tests.services.word.documents import document, paragraph
from tests.services.word.letters import texts
from tests.web.api.case import ApiCase, basic

_ROWS = [
    ["Email", "Name", "Gift", "Day", "Zip", "Due"],
    ["grace@penncloud", "<Grace>", 1200.5, 45000, 1234, 45018],
    ["admin@penncloud", None, 0.1 + 0.2, 45001, 99999, 45018],
]
_FORMATS = {2: '"$"#,##0.00', 3: "d mmmm yyyy", 4: "00000", 5: SHORT_DATE}


class MergeTests(ApiCase):
    async def upload(self, name, content):
        """Store a file, and return its link."""
        answer = await self.ada.browser.send("PUT", f"/dav/{name}", content, {})
        self.assertEqual(answer.status, 201)
        home = self.cloud.files.home("ada")
        return f"/f/ada/{(await home.lookup([name])).id}"

    def donors(self):
        cells = [(y, x, value) for y, row in enumerate(_ROWS) for x, value in enumerate(row)]
        styles = [SetStyle(1, (1, x, 2, x), Style(format=code)) for x, code in _FORMATS.items()]
        return self.upload("donors.xlsx", workbooks.apply(b"", SetCells(1, cells), *styles))

    async def draft(self, text):
        message = f"Subject: Thanks, {{{{Name}}}}\r\nContent-Type: text/html\r\n\r\n{text}".encode()
        return await self.cloud.mail.drafts.save(self.cloud.mail.mailbox("ada"), stream_of(message))

    async def subjects(self, user):
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        return [each.entry.subject async for each in self.cloud.mail.mailbox(user).all("inbox")]

    async def test_a_row_that_the_sheet_hides_gets_no_email(self):
        rows = [["Email", "Name"], ["admin@penncloud", "Paid"], ["grace@penncloud", "Unpaid"]]
        cells = [(y, x, value) for y, row in enumerate(rows) for x, value in enumerate(row)]
        # The second span also hides empty rows, which are not counted.
        hiding = Resize(1, "rows", 1, 1, hidden=True), Resize(1, "rows", 3, 5, hidden=True)
        link = await self.upload("dues.xlsx", workbooks.apply(b"", SetCells(1, cells), *hiding))
        browser = self.frontend.browser()
        await browser.log_in("ada")
        await self.draft("Please pay")
        message = re.search('value="(ada/drafts/.+?)"', (await browser.get("/mail/merges")).text)[1]
        answer = await browser.post("/mail/merges", {"message": message, "link": link})
        url = answer.header("location")
        await browser.post(url, {"action": "test", "nonce": "1"})
        self.assertEqual(await self.subjects("ada"), ["Thanks, Unpaid"])
        preview = (await browser.get(url)).text
        self.assertRegex(preview, "(?s)The table has 1 row.*1 hidden row is left out.*>3</a>")

    async def test_empty_last_cells_of_a_sheet_cause_no_warning(self):
        rows = [["Email", "Name", "Remark"], ["grace@penncloud", "Grace"]]
        cells = [(y, x, value) for y, row in enumerate(rows) for x, value in enumerate(row)]
        link = await self.upload("short.xlsx", workbooks.apply(b"", SetCells(1, cells)))
        body = {"table": {"link": link}, "folder": "drafts", "uid": await self.draft("Hi")}
        self.assertEqual((await self.ada.call("POST", "/mail/merges", body))["notes"], [])

    async def test_a_spreadsheet_is_previewed_as_displayed_tested_and_sent(self):
        browser = self.frontend.browser()
        await browser.log_in("ada")
        await self.draft("<p>{{gift}} on {{day}}, {{zip}}</p>")
        message = re.search('value="(ada/drafts/.+?)"', (await browser.get("/mail/merges")).text)[1]
        answer = await browser.post(
            "/mail/merges", {"message": message, "link": await self.donors()}
        )
        url = answer.header("location")
        self.assertRegex(
            (await browser.get(url)).text, "(?s)1 row has a problem.*Thanks, &lt;Grace&gt;"
        )
        self.assertIn("$1,200.50 on 15 March 2023, 01234", (await browser.get(f"{url}/text")).text)
        self.assertIn("no value for Name", (await browser.get(f"{url}?check=1")).text)
        await browser.post(url, {"action": "test", "nonce": "1"})
        self.assertEqual(
            (await self.subjects("ada"), await self.subjects("grace")), (["Thanks, <Grace>"], [])
        )
        for _ in range(2):
            await browser.post(url, {"action": "send"})
            self.assertEqual(
                (await self.subjects("grace"), await self.subjects("admin")),
                (["Thanks, <Grace>"], []),
            )
        results = (await browser.get(f"{url}/results.csv")).text
        self.assertRegex(results, "2,Email sent,\r\nadmin@penncloud.*3,Skipped,no value for Name")

    async def test_dates_and_numbers_follow_the_region_of_the_sender(self):
        browser = self.frontend.browser()
        browser.headers["accept-language"] = "de-DE"
        await browser.log_in("ada")
        message = f"ada/drafts/{await self.draft('{{gift}} bis {{due}}')}"
        answer = await browser.post(
            "/mail/merges", {"message": message, "link": await self.donors()}
        )
        preview = await browser.get(f"{answer.header('location')}/text")
        self.assertIn("$1.200,50 bis 02.04.2023", preview.text)

    async def test_the_encoding_of_an_old_csv_file_is_chosen_for_emails_and_letters(self):
        browser = self.frontend.browser()
        await browser.log_in("ada")
        link = await self.upload("mac.csv", "Email,Name\na@a.test,Jürgen".encode("mac-roman"))
        letter = await self.upload("letter.docx", document(paragraph("{{Name}}")))
        message = f"ada/drafts/{await self.draft('Hi')}"
        fields = {"link": link, "message": message, "document": letter}

        async def answer_question(url):
            page = (await browser.post(url, fields)).text
            self.assertIn("MAC-ROMAN: Jürgen", page)
            question = OpenForm(browser, url, page, "encoding")
            self.assertFalse(question.is_multipart, "the route would refuse it")
            return await question.fill("encoding", "mac-roman").submit()

        preview = (await answer_question("/mail/merges")).header("location")
        self.assertIn("Thanks, Jürgen", (await browser.get(preview)).text)
        letters = await answer_question("/mail/merges/letters")
        self.assertEqual(texts(letters.body), ["Jürgen"])
        body = {"table": {"link": link, "encoding": "mac-roman"}, "document": letter}
        self.assertEqual(
            texts((await self.ada.send("POST", "/mail/letters", body)).body), ["Jürgen"]
        )

    async def test_a_script_writes_to_the_respondents_of_a_form(self):
        design = {"title": "Fair", "questions": [{"id": "a", "kind": "text", "title": "Name"}]}
        path = (await self.ada.call("POST", "/forms", {"design": design}))["path"]
        await self.client(basic("grace")).call("PUT", f"{path}/answer", {"values": {"a": ["Gigi"]}})
        body = {"table": {"link": path}, "folder": "drafts", "uid": await self.draft("{{Name 2}}")}
        script = await self.with_token("ada", "mail", "files")
        self.assertEqual(
            await script.refusal("POST", "/mail/merges", body), (403, "insufficient_scope")
        )
        url = f"/mail/merges/{(await self.ada.call('POST', '/mail/merges', body))['id']}"
        self.assertEqual((await script.call("GET", f"{url}/rows/0"))["text"].strip(), "Gigi")
        self.assertEqual(await script.refusal("GET", f"{url}/rows/1"), (404, "no_such_merge"))
        await script.call("POST", f"{url}/send", {})
        self.assertEqual(await script.refusal("DELETE", url), (409, "bad_merge"))
        self.assertEqual(await self.subjects("grace"), ["Thanks, grace"])
        self.assertEqual((await script.call("GET", f"{url}/rows"))["rows"][0]["status"], "sent")

    async def test_letters_need_consent_for_empty_fields(self):
        letter = await self.upload("letter.docx", document(paragraph("{{Name}}: {{Gift}}")))
        body = {"table": {"link": await self.donors()}, "document": letter}
        await self.ada.refusal("POST", "/mail/letters", body)
        self.assertEqual(self.ada.message, "Line 3: no value for Name.")
        answer = await self.ada.send("POST", "/mail/letters", body | {"accept_empty": True})
        self.assertEqual(texts(answer.body), ["<Grace>: $1,200.50", ": $0.30"])
