"""The pages and the API of forms, as a browser without scripts uses them."""

import re

from penncloud.platform.config import Cluster
from penncloud.services.base.migrations import DataVersion
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.questions import DESIGN_FIELDS, Design, Option, Question
from tests.edits.open_form import OpenForm
from tests.services.sheets import workbooks
from tests.web.api.case import ApiCase

DESIGN = {
    "title": "Fair 1/2 <b>",
    "title-s": "Shift",
    "kind-s": "dropdown",
    "is_required-s": "on",
    "label-s-a": "Early",
    "places-s-a": "1",
    "label-s-b": "Late",
    "label-s-c": "",
    "title-n": "Note",
    "kind-n": "paragraph",
    "title-spare": "",
    "is_public": "on",
}


class FormsTests(ApiCase):
    cluster = Cluster(quota_gb=0.000_1)

    async def make(self, **changes):
        self.owner, self.visitor = self.frontend.browser(), self.frontend.browser()
        await self.owner.log_in("ada")
        editor = (await self.owner.post("/forms", {"title": "New"})).header("location")
        self.assertEqual((await self.owner.post(editor, DESIGN | changes)).status, 303)
        self.path = editor.removesuffix("/edit")
        self.link = (await self.ada.call("GET", self.path))["path"]
        await self.visitor.get(self.link)

    def send(self, name="Eve", shift="b", **more):
        return self.visitor.post(self.link, {"nonce": "1", "name": name, "q-s": shift, **more})

    async def names(self):
        return sorted(
            x["name"] for x in (await self.ada.call("GET", f"{self.path}/answers"))["answers"]
        )

    async def test_a_visitor_answers_changes_and_withdraws(self):
        await self.make(confirmation="See you")
        own = (await self.send(**{"q-n": "<i>" + "ü" * 9000})).header("location")
        self.assertIn("See you", (await self.visitor.get(own)).text)
        for end in ("results", "answers"):
            self.assertRegex(
                (await self.owner.get(f"{self.path}/{end}")).text, "(?s)Late.*&lt;i&gt;"
            )
        page = (await self.visitor.get(f"{own}&change=1")).text
        self.assertRegex(page, '(?s)<select +name="q-s".*value="b" selected')
        receipt = re.search('name="receipt" value="(.+?)"', page)[1]
        await self.send("Eva", receipt=receipt)
        table = await self.owner.get(f"{self.path}/answers.csv")
        self.assertRegex(table.text, r"Note,Edited\r\n.*,Eva,,,Late,,2023-11-14 [\d:]+\r\n$")
        await self.visitor.post(f"{self.link}/withdraw", {"receipt": receipt})
        self.assertEqual(((await self.visitor.get(own)).status, await self.names()), (404, []))

    async def test_the_answer_of_a_deleted_member_is_marked_and_not_that_of_a_successor(self):
        await self.make()
        await self.visitor.log_in("grace")
        await self.visitor.post(self.path, {"q-s": "b", "q-n": "Vegan"})
        await self.cloud.migrations.advance(DataVersion(*[self.cloud.migrations.latest] * 3))
        await self.cloud.deletions.start("grace", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("grace")
        for end in ("answers", "answers.csv"):
            self.assertIn(
                "grace (former member)", (await self.owner.get(f"{self.path}/{end}")).text
            )
        await self.cloud.deletions.release("grace", actor="admin")
        await self.cloud.accounts.create("grace", "correct horse")
        await self.visitor.log_in("grace")
        self.assertNotIn("Vegan", (await self.visitor.get(self.path)).text)
        await self.visitor.post(self.path, {"q-s": "a"})
        table = (await self.owner.get(f"{self.path}/answers.csv")).text
        self.assertIn("grace (former member),,Late,Vegan", table)
        self.assertIn(",grace,grace,,Early", table)

    async def test_a_request_without_the_editors_fields_removes_no_question(self):
        await self.make()
        self.assertEqual((await self.owner.post(f"{self.path}/edit", {})).status, 400)
        self.assertIn("Shift", (await self.visitor.get(self.link)).text)

    async def test_the_link_names_the_cloud_instead_of_one_frontend(self):
        await self.make()
        page = await self.owner.get(f"{self.path}/edit", Host="127.0.0.1:8001")
        self.assertIn(f'value="http://localhost:8080{self.link}"', page.text)

    async def test_sending_again_adds_nothing_but_a_second_person_is_added(self):
        await self.make()
        for name in ("Eve", "Eve", "Fay"):
            await self.send(name)
        self.assertEqual(await self.names(), ["Eve", "Fay"])

    async def test_a_visitor_who_returns_finds_the_answer_and_counts_once(self):
        await self.make()
        await self.send()
        self.assertIn("Your response has been saved", (await self.visitor.get(self.link)).text)
        await self.send(nonce="2", shift="a")
        self.assertEqual(await self.names(), ["Eve"])
        self.assertIn('name="other"', (await self.visitor.get(f"{self.link}?other=1")).text)
        await self.send(nonce="3", other="1")
        self.assertEqual(await self.names(), ["Eve", "Eve"])

    async def test_an_answer_for_somebody_else_does_not_hide_the_own(self):
        await self.make()
        await self.send()
        await self.send("Fay", nonce="2", other="1")
        self.assertIn(">Eve<", (await self.visitor.get(self.link)).text)
        await self.send(nonce="3")
        self.assertEqual(await self.names(), ["Eve", "Fay"])

    async def test_a_first_visit_has_the_zone_of_the_owner(self):
        await self.cloud.people.note_browser("ada", "en", "Asia/Tokyo")
        design = Design("Trip", (), is_public=True, closes_s=4_102_444_801)
        access = await self.cloud.feature(FormsFeature).forms.create("ada", design)
        page = await self.frontend.browser().get(f"/forms/{access.form.address}")
        self.assertIn("09:00", page.text)

    async def test_a_refusal_names_its_cause_and_keeps_the_texts(self):
        await self.make()
        await self.send("Fay", "a")
        for fields, status, cause in (
            ({"shift": ""}, 422, "This question is required"),
            ({"address": "eve"}, 422, "Enter an email address"),
            ({"shift": "a"}, 409, "All spots for “Early” are taken"),
            ({"anonymous": "1"}, 409, "whether this form is anonymous"),
        ):
            page = await self.send(**fields, **{"q-n": "my essay"})
            self.assertEqual(page.status, status)
            self.assertRegex(page.text, f"(?s){cause}.*my essay")
        self.assertEqual((await self.send(csrf="wrong")).status, 403)
        self.assertEqual(await self.names(), ["Fay"])

    async def test_the_last_day_counts_to_its_end(self):
        await self.make(last_day="2023-11-14")
        self.now = 1_700_006_399.0
        self.assertEqual((await self.send()).status, 303)
        self.now += 1
        self.assertIn("no longer accepting responses", (await self.send("Fay")).text)

    async def test_only_the_owner_gets_an_upload_and_a_refused_one_leaves_nothing(self):
        await self.make(**{"title-f": "Photo", "kind-f": "file"})

        def upload(content):
            parts = {
                '"csrf"': self.visitor.csrf,
                '"q-f"; filename="../ä.html"': content,
                '"nonce"': "1",
                '"name"': "Eve",
                '"q-s"': "b",
            }
            body = "".join(
                f"--x\r\nContent-Disposition: form-data; name={k}\r\n\r\n{v}\r\n"
                for k, v in parts.items()
            )
            return self.visitor.send(
                "POST",
                self.link,
                f"{body}--x--\r\n".encode(),
                {"content-type": "multipart/form-data; boundary=x"},
            )

        self.assertRegex((await upload("x" * 100_000)).text, '(?s)value="Eve".*has no space left')
        self.assertIn("of space left", (await self.owner.get(f"{self.path}/results")).text)
        cells = (await self.frontend.table.scan(self.path.replace("/forms", "form").encode())).cells
        self.assertEqual([each.col for each in cells], [b"form", b"totals"])
        receipt = (await upload("<script>")).header("location").partition("=")[2]
        await self.send(receipt=receipt, **{"q-f": "keep"})
        url = re.search(
            r'href="([^"]+/files/f)"', (await self.owner.get(f"{self.path}/answers")).text
        )[1]
        file = await self.owner.get(url)
        self.assertEqual(
            (file.text, file.header("content-disposition")),
            ("<script>", "attachment; filename=\"_.html\"; filename*=UTF-8''%C3%A4.html"),
        )
        self.assertEqual((await self.visitor.get(url)).status, 303)

    async def test_downloads_have_amounts_as_numbers_and_texts_as_texts(self):
        await self.make(**{f"{x}-{y}": "number" for y in "abc" for x in ("title", "kind")})
        await self.send(**{"q-n": "=1+1", "q-a": "-1,5", "q-b": "007", "q-c": "0"})
        table = await self.owner.get(f"{self.path}/answers.csv")
        self.assertIn(",'=1+1,-1.5,007,0\r\n", table.text)
        [sheet] = workbooks.read((await self.owner.get(f"{self.path}/answers.xlsx")).body).sheets
        self.assertEqual(sheet.cells[1][1:], ["Eve", None, None, "Late", "=1+1", -1.5, "007", 0])

    async def test_numbers_are_read_and_shown_as_the_region_writes_them(self):
        await self.make(**{f"{x}-{y}": "number" for y in "abc" for x in ("title", "kind")})
        self.visitor.headers["Accept-Language"] = "de-DE"
        sent = await self.send(**{"q-a": "1.200", "q-b": "1,200", "q-c": "12.5"})
        table = await self.owner.get(f"{self.path}/answers.csv")
        self.assertIn(",1200,1.200,12.5\r\n", table.text)
        page = await self.visitor.get(sent.header("location") + "&change=1")
        self.assertRegex(page.text, '<input type="text"[^>]* value="1,200"')
        summary = await self.owner.get(f"{self.path}/results", accept_language="de-DE")
        self.assertIn(">12,5<", summary.text)

    async def test_a_workbook_has_dates_as_dates_unless_they_are_too_early(self):
        await self.make(**{f"{x}-{y}": "date" for y in "abc" for x in ("title", "kind")})
        await self.send(**{"q-n": "2030-01-01", "q-a": "2030-01-01", "q-b": "1900-02-28"})
        book = workbooks.read((await self.owner.get(f"{self.path}/answers.xlsx")).body)
        time, *_, note, day, early = book.sheets[0].cells[1][:8]
        self.assertEqual((note, day.v, early), ("2030-01-01", 47484, "1900-02-28"))
        self.assertEqual(
            [book.styles[x.s].format for x in (time, day)], ["m/d/yy h:mm", "mm-dd-yy"]
        )
        table = await self.owner.get(f"{self.path}/answers.csv")
        self.assertRegex(table.text, r"\n[\d-]{10} [\d:]{8},Eve,.*,2030-01-01,1900-02-28,\r")

    async def test_visible_results_have_no_texts(self):
        await self.make(shows_results="on")
        await self.send(**{"q-n": "my essay"})
        page = (await self.visitor.get(f"{self.link}/results")).text
        self.assertIn("1 (100%)", page)
        self.assertNotIn("my essay", page)

    async def test_a_user_changes_an_anonymous_answer_only_with_its_link(self):
        await self.make(is_anonymous="on", **{"places-s-a": ""})
        await self.visitor.log_in("grace")
        own = (await self.send(anonymous="1")).header("location")
        self.assertIn("Edit response", (await self.visitor.get(own)).text)
        self.assertIn("already responded", (await self.visitor.get(self.path)).text)
        self.assertEqual((await self.send(anonymous="1", nonce="2")).status, 409)
        await self.owner.get(self.path)
        await self.owner.post(f"{self.path}/closed", {"closed": "1", "confirmed": "1"})
        self.assertEqual(
            (await self.owner.get(f"{self.path}/answers.csv")).text, "\ufeffShift,Note\r\nLate,\r\n"
        )

    async def test_the_editor_has_an_input_for_each_setting_and_saves_it_unchanged(self):
        await self.make(
            description="In May\nor June", places="0", last_day="2030-01-01", shows_results="on"
        )
        before = await self.ada.call("GET", self.path)
        editor = await OpenForm.load(self.owner, f"{self.path}/edit", "base")
        self.assertEqual(DESIGN_FIELDS.keys() - editor.fields.keys(), {"closes_s"})
        self.assertEqual((await editor.submit()).status, 303)
        self.assertEqual(await self.ada.call("GET", self.path), before)

    async def test_the_editor_names_an_invalid_field_and_keeps_the_texts(self):
        await self.make()
        for name, text, problem in (
            ("title", "\N{ZERO WIDTH SPACE}", "Fill in the field “Title”"),
            ("confirmation", "x" * 10_001, "“Confirmation message” can have up to"),
            ("places", "many", "“Total spots” must be a number"),
            ("title-s", "x" * 301, "“Question” can have up to 300"),
            ("label-s-a", "x" * 301, "“Option” can have up to 300"),
            ("places-s-a", "10001", "“Spots” must be a number"),
        ):
            page = await self.owner.post(
                f"{self.path}/edit", DESIGN | {name: text, "description": "my essay"}
            )
            self.assertEqual(page.status, 422)
            self.assertRegex(page.text, f"(?s)my essay.*{problem}")

    async def test_the_api_applies_the_limits_of_the_editor(self):
        question = {"kind": "choice", "title": "Shift", "options": [{"label": "A", "places": -1}]}
        for design in (
            {"title": " "},
            {"places": 10_001},
            {"closes": "1969-01-01T00:00:00Z"},
            {"questions": [question]},
        ):
            body = {"design": {"title": "Fair", **design}}
            self.assertEqual(await self.ada.refusal("POST", "/forms", body), (409, "bad_form"))

    async def test_an_outdated_editor_is_asked_and_keeps_its_texts(self):
        await self.make()
        editor = await OpenForm.load(self.owner, f"{self.path}/edit", "base")
        await self.owner.post(f"{self.path}/edit", DESIGN | {"title-n": "Comment"})
        page = await editor.fill("title-n", "Remark").submit()
        self.assertEqual(page.status, 409)
        self.assertIn("Remark", page.text)
        self.assertIn("Comment", page.text)

    async def test_the_api_refuses_a_design_for_an_outdated_revision(self):
        await self.make()
        body = {"design": {"title": "Fete"}, "revision": 1}
        self.assertEqual(await self.ada.refusal("PATCH", self.path, body), (409, "form_changed"))

    async def test_times_are_offered_in_the_zone_of_the_visitor(self):
        question = Question("times", "When?", (Option(id="a", start_s=0, end_s=3600),), "t")
        access = await self.cloud.feature(FormsFeature).forms.create(
            "ada", Design("Date", (question,), is_public=True), kind="date"
        )
        visitor, link = self.frontend.browser(), f"/forms/{access.form.address}"
        visitor.cookies["penncloud_zone"] = "Asia/Tokyo"
        self.assertIn("09:00", (await visitor.get(link)).text)
        await visitor.post(link, {"nonce": "1", "name": "Eve", "q-t-a": "a:maybe"})
        self.assertEqual(
            (await self.ada.call("GET", link))["results"]["counts"], {"t": 1, "t/a:maybe": 1}
        )

    async def test_the_api_takes_back_its_design_and_moves_people_up(self):
        await self.make(has_waiting_list="on", last_day="2030-01-01")
        grace, answer = await self.with_token("grace", "forms"), f"{self.path}/answer"
        self.assertEqual(
            await grace.refusal("PUT", answer, {"values": {"s": ["b"], "x": []}}),
            (409, "bad_answer"),
        )
        for position, client in enumerate((self.ada, grace)):
            self.assertEqual(
                (await client.call("PUT", answer, {"values": {"s": ["a"]}}))["waiting"], position
            )
        design = (await self.ada.call("GET", self.path))["design"]
        design["questions"][0]["options"][0]["places"] = 2
        changed = await self.ada.call("PATCH", self.path, {"design": design, "revision": 2})
        self.assertEqual((changed["design"], changed["results"]["waiting"]), (design, 0))
        seen = await grace.call("GET", self.path)
        self.assertEqual((seen["path"], seen["results"]), (self.path, None))
        first = await self.ada.call("GET", f"{self.path}/answers?limit=1")
        second = await self.ada.call("GET", f"{self.path}/answers?cursor={first['next_cursor']}")
        self.assertEqual(
            sorted(x["user"] for x in first["answers"] + second["answers"]), ["ada", "grace"]
        )
        self.assertIn("Fair", (await self.owner.get("/forms?answered=1")).text)

    async def test_a_member_takes_over_the_link_of_one_who_has_left(self):
        await self.cloud.groups.create("lab", members=["ada", "grace"])
        body = {"owner": "lab", "design": {"title": "Fair", "is_public": True}}
        link = (await self.ada.call("POST", "/forms", body))["path"]
        member, visitor = self.frontend.browser(), self.frontend.browser()
        await member.log_in("grace")
        self.assertNotIn("Take over", (await member.get(link)).text)
        await self.cloud.groups.remove("lab", "ada")
        self.assertEqual((await visitor.get(link)).status, 404)
        self.assertIn("Take over", (await member.get(link)).text)
        await member.post(f"{link}/link", {})
        self.assertEqual((await visitor.get(link)).status, 200)

    async def test_only_a_visitor_with_the_password_answers_and_sees_the_results(self):
        await self.make(shows_results="on")
        own = (await self.send()).header("location")
        await self.ada.call("PATCH", f"{self.path}/link", {"password": "open sesame"})
        for path in (self.link, own, f"{self.link}/results"):
            page = await self.visitor.get(path)
            self.assertIn("Enter the password", page.text)
            self.assertNotIn("Fair", page.text)
        withdrawal = await self.visitor.post(f"{self.link}/withdraw", {})
        self.assertEqual([x.status for x in (withdrawal, await self.send("Fay"))], [403] * 2)
        form = await OpenForm.load(self.visitor, own, "password")
        self.assertIn("Incorrect password", (await form.fill("password", "no").submit()).text)
        self.assertEqual(
            (await form.fill("password", "open sesame").submit()).header("location"), own
        )
        await self.send("Fay", nonce="2", other="1")
        self.assertEqual(await self.names(), ["Eve", "Fay"])
        await self.ada.call("PATCH", f"{self.path}/link", {"password": "another one"})
        self.assertEqual((await self.send("Gil", nonce="3", other="1")).status, 403)

    async def test_an_old_page_lifts_no_limit_of_the_link(self):
        await self.make()
        page = await OpenForm.load(self.owner, f"{self.path}/link", "expires")
        await self.ada.call("PATCH", f"{self.path}/link", {"last_day": "2023-11-14"})
        self.assertEqual((await page.submit()).status, 303)
        self.now = 1_700_006_400.0
        self.assertEqual((await self.visitor.get(self.link)).status, 404)
        self.assertEqual((await self.ada.call("GET", self.path))["link_state"], "expired")
