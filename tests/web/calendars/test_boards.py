"""The board of a task list, through its pages, the API and CalDAV."""

import json
import re
from decimal import Decimal
from io import BytesIO
from zipfile import ZipFile

from hypothesis import given, settings, strategies
from twisted.internet.defer import Deferred, gatherResults
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars import board_columns, boards
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.cards import Place, order_between, place_of, placed
from penncloud.services.calendars.tasks import TaskFields
from tests.services.calendars.case import event
from tests.web.calendars.pages_case import JSON, WEEKLY, GroupCase, TaskCase

BOARD = "/calendars/default/board"
PAGE = "/tasks?list=default&board=1"


class OrderTests(SynchronousTestCase):
    @settings(derandomize=True, deadline=None, max_examples=40)
    @given(strategies.lists(strategies.integers(0, 30), max_size=60))
    def test_orders_sort_like_a_list_with_the_same_insertions(self, positions):
        orders = []
        for number, position in enumerate(positions):
            index = min(position, len(orders))
            above, below = [None, *orders, None][index : index + 2]
            orders.insert(index, order_between(above, below, str(number)))
        self.assertEqual(orders, sorted(set(orders)))

    def test_a_gap_takes_thousands_of_moves_and_its_orders_can_be_read(self):
        above, below, count = Decimal(0), Decimal(1), 0
        while (order := order_between(above, below, str(count))) is not None:
            self.assertTrue(above < order < below)
            below, count = order, count + 1
        self.assertGreater(count, 2500)
        task = placed(event(kind="VTODO"), Place("todo", below))
        self.assertEqual(place_of(task).order, below)

    def test_two_tasks_that_enter_a_gap_at_once_leave_room(self):
        self.assertNotEqual(*(order_between(Decimal(1), Decimal(2), uid) for uid in "ab"))

    def test_a_value_that_is_no_plain_number_is_ignored(self):
        for value in ("NaN", "1e999999999", "", "one", "1" * 5000):
            task = event(f"X-PENNCLOUD-ORDER:{value}", "X-APPLE-SORT-ORDER:7", kind="VTODO")
            self.assertEqual(int(place_of(task).order), 7)


class BoardCase(TaskCase):
    async def setUp(self):
        await super().setUp()
        for number, name in enumerate(("one", "two", "three")):
            await self.task(f"CREATED:2023110{number + 1}T080000Z", name=name)
        await self.browser.get(PAGE)

    async def titles(self):
        columns = (await self.ada.call("GET", BOARD))["columns"]
        return [" ".join(card["title"] for card in each["cards"]) for each in columns]

    async def names(self):
        return [each["name"] for each in (await self.ada.call("GET", BOARD))["columns"]]

    async def move_to(self, name, column, **fields):
        await self.ada.call("POST", f"{BOARD}/cards/{name}/move", {"column": column, **fields})


class CardTests(BoardCase):
    async def put_by_app(self, *lines):
        """Write a task as an app does that keeps nothing which it does not know."""
        data = event("SUMMARY:one", *lines, uid="one", kind="VTODO").data
        headers = {"content-type": "text/calendar"}
        return await self.ada.browser.send("PUT", "/calendars/ada/default/one", data, headers)

    async def test_cards_begin_in_the_order_and_state_that_apps_give_them(self):
        await self.task("X-APPLE-SORT-ORDER:5", name="first")
        await self.task("STATUS:IN-PROCESS", name="begun")
        await self.task("STATUS:CANCELLED", name="over")
        await self.task("X-PENNCLOUD-COLUMN:done", name="odd")
        self.assertEqual(await self.names(), ["To do", "In progress", "Done"])
        self.assertEqual(await self.titles(), ["odd first one two three", "begun", "over"])

    async def test_a_move_writes_only_its_task(self):
        others = await self.data("one"), await self.data("two")
        await self.move_to("three", "todo", after="one")
        self.assertEqual(await self.titles(), ["one three two", "", ""])
        self.assertEqual((await self.data("one"), await self.data("two")), others)
        await self.move_to("two", "doing")
        await self.move_to("one", "doing", after="")
        await self.move_to("three", "doing", after="deleted")
        self.assertEqual(await self.titles(), ["", "one two three", ""])

    async def test_the_last_column_completes_and_the_others_reopen(self):
        await self.move_to("one", "done")
        self.now += 1
        await self.move_to("two", "done")
        self.assertIn("STATUS:COMPLETED", await self.data())
        self.assertEqual(await self.titles(), ["three", "", "two one"])
        await self.move_to("one", "doing")
        self.assertNotIn("COMPLETED", await self.data())
        self.assertEqual(await self.titles(), ["three", "one", "two"])

    async def test_an_app_that_drops_the_place_completes_and_reopens_a_card(self):
        for name in ("two", "one", "three"):
            await self.move_to(name, "doing")
        answer = await self.put_by_app("PRIORITY:1")
        # The app has to read what was stored (RFC 4791, 5.3.4).
        self.assertEqual((answer.status, answer.header("etag") or None), (204, None))
        self.assertEqual(await self.titles(), ["", "two one three", ""])
        await self.put_by_app("STATUS:COMPLETED")
        self.assertEqual(await self.titles(), ["", "two three", "one"])
        await self.put_by_app("STATUS:NEEDS-ACTION")
        self.assertEqual(await self.titles(), ["", "two one three", ""])

    async def test_a_repeating_task_goes_to_its_next_date_only_once(self):
        await self.task(*WEEKLY)
        await self.move_to("one", "doing")
        for _ in range(2):
            await self.move_to("one", "done", occurrence="20231120")
        [card] = (await self.ada.call("GET", BOARD))["columns"][1]["cards"]
        self.assertEqual((card["due"], card["done"]), ("2023-11-27", False))

    async def test_a_move_keeps_a_concurrent_edit(self):
        tasks = self.cloud.feature(CalendarsFeature).tasks
        view, place_in = await self.cloud.calendars.open("ada"), boards.place_in

        async def after_an_edit(*arguments):
            boards.place_in = place_in
            await tasks.update(await tasks.open(view, "one"), TaskFields(title="new"))
            return await place_in(*arguments)

        self.patch(boards, "place_in", after_an_edit)
        await self.move_to("one", "doing")
        self.assertEqual(await self.titles(), ["two three", "new", ""])

    async def test_a_form_that_was_opened_before_a_move_keeps_it(self):
        opened = await self.opened()
        await self.move_to("one", "doing")
        await self.browser.post("/calendar/default/tasks/one", opened | {"title": "new"})
        self.assertEqual(await self.titles(), ["two three", "new", ""])

    async def test_a_first_move_can_be_undone(self):
        for column in ("doing", "done"):
            path = "/calendar/default/cards/two"
            answer = await self.browser.post(path, {"column": column}, accept=JSON)
            self.assertEqual((await self.titles())[0], "one three")
            await self.undo(answer)
            self.assertEqual(await self.titles(), ["one two three", "", ""])

    async def test_new_tasks_go_to_the_bottom_of_their_column(self):
        for title in "dcba":
            await self.browser.post("/calendar/tasks", {"title": title, "column": "doing"})
        self.assertEqual((await self.titles())[1], "d c b a")

    async def test_subtasks_are_on_the_card_also_if_they_were_completed_long_ago(self):
        self.patch(boards, "MAX_DONE_CARDS", 1)
        await self.task("RELATED-TO:one", "COMPLETED:20231101T080000Z", name="old")
        await self.task("RELATED-TO:old", "COMPLETED:20231101T070000Z", name="older")
        await self.task("RELATED-TO:one", name="open")
        await self.task("COMPLETED:20231110T080000Z", name="over")
        self.assertEqual(await self.titles(), ["one two three", "", "over"])
        self.assertIn("Subtasks: 2 of 3", (await self.browser.get(PAGE)).text)

    async def test_no_open_task_is_hidden_by_its_parent(self):
        await self.task("RELATED-TO:two", "STATUS:COMPLETED", name="one")
        await self.task("RELATED-TO:one", name="three")
        await self.task("RELATED-TO:b", "X-APPLE-SORT-ORDER:9", name="a")
        await self.task("RELATED-TO:a", name="b")
        self.assertEqual(await self.titles(), ["three a two", "", ""])


class ColumnTests(BoardCase):
    async def test_columns_are_added_renamed_moved_and_deleted(self):
        added = await self.ada.call("POST", f"{BOARD}/columns", {"name": " In\nreview "})
        path = f"{BOARD}/columns/{added['id']}"
        await self.move_to("two", added["id"])
        self.assertEqual(await self.names(), ["To do", "In progress", "In review", "Done"])
        await self.ada.call("PATCH", path, {"name": "<b>Ideas", "position": 1})
        self.assertEqual(await self.titles(), ["one three", "two", "", ""])
        self.assertNotIn("<b>Ideas", (await self.browser.get(PAGE)).text)
        await self.ada.call("DELETE", path)
        self.assertEqual(await self.titles(), ["two one three", "", ""])
        refusal = await self.ada.refusal("POST", f"{BOARD}/cards/one/move", {"column": added["id"]})
        self.assertEqual(refusal, (404, "no_such_column"))

    async def test_a_board_keeps_its_last_column_and_one_other(self):
        self.patch(board_columns, "MAX_COLUMNS", 2)
        await self.ada.call("DELETE", f"{BOARD}/columns/todo")
        for method, path, body in (
            ("DELETE", "/done", None),
            ("DELETE", "/doing", None),
            ("PATCH", "/done", {"position": 0}),
            ("PATCH", "/doing", {"position": 1}),
            ("PATCH", "/doing", {"name": " "}),
            ("POST", "", {"name": "Third"}),
        ):
            refusal = await self.ada.refusal(method, f"{BOARD}/columns{path}", body)
            self.assertEqual(refusal, (409, "bad_column"), (method, path))

    async def test_no_two_columns_get_the_same_name(self):
        await self.ada.call("PATCH", f"{BOARD}/columns/todo", {"name": "TO DO"})
        for method, path, name in (("POST", "", "done"), ("PATCH", "/doing", "To  do")):
            refusal = await self.ada.refusal(method, f"{BOARD}/columns{path}", {"name": name})
            self.assertEqual(refusal, (409, "bad_column"), name)

    async def test_columns_are_exported_and_go_to_a_new_owner(self):
        await self.ada.call("PATCH", f"{BOARD}/columns/todo", {"name": "Ideas"})
        pieces = [piece async for piece in self.cloud.exports.zip("ada", actor="admin")]
        archive = ZipFile(BytesIO(b"".join(pieces)))
        [name] = [each for each in archive.namelist() if each.endswith(" board.json")]
        self.assertEqual(json.loads(archive.read(name))[0], {"id": "todo", "name": "Ideas"})
        await self.cloud.feature(CalendarsFeature).hand_over("ada", "grace")
        views = await self.cloud.calendars.owned_by("grace")
        self.assertIn("Ideas", [board_columns.columns_of(each)[0].title for each in views])

    async def test_concurrent_changes_of_columns_merge(self):
        columns = board_columns.BoardColumns(self.cloud.calendars.collections)
        first, second = [await self.cloud.calendars.open("ada") for _ in range(2)]
        changes = (
            columns.add(first, "Review"),
            columns.update(second, "todo", name="Ideas", position=None),
        )
        await gatherResults(map(Deferred.fromCoroutine, changes))
        self.assertEqual(await self.names(), ["Ideas", "In progress", "Review", "Done"])

    async def test_a_form_that_is_sent_twice_adds_one_column_and_other_pages_follow(self):
        async def version():
            return re.search('data-version="(.*?)"', (await self.browser.get(PAGE)).text)[1]

        before = await version()
        for _ in range(2):
            await self.browser.post("/calendar/default/columns", {"name": "Review", "nonce": "a"})
        self.assertEqual(len(await self.names()), 4)
        self.assertNotEqual(await version(), before)


class GroupTests(GroupCase):
    async def test_members_share_a_board_without_the_private_tasks_of_others(self):
        await self.assign("grace")
        await self.of_grace.get("/tasks")
        path = "/calendar/lab~default/cards/one"
        answer = await self.of_grace.post(path, {"column": "doing"}, accept=JSON)
        self.assertEqual(json.loads(answer.text)["message"], "Task saved")
        secret = event("SUMMARY:Secret", "CLASS:PRIVATE", uid="secret", kind="VTODO")
        await (await self.cloud.calendars.open("grace", "lab~default")).put("secret", secret)
        columns = (await self.ada.call("GET", "/calendars/lab~default/board"))["columns"]
        cards = [
            [(x["title"], x["due"], x["assignees"]) for x in each["cards"]] for each in columns
        ]
        self.assertEqual(cards, [[], [("Poster", "2023-11-14", ["grace"])], []])
