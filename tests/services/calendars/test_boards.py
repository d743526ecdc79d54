"""The order, grouping and limits of a board. tests/web/calendars/test_boards.py has its pages."""

from datetime import UTC

from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars import board_columns, boards
from penncloud.services.calendars.board_columns import (
    MAX_NAME_CHARS,
    BoardColumns,
    NoSuchColumn,
    columns_of,
)
from penncloud.services.calendars.boards import move_card, read_board
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.collections.collections import BadCollection
from tests.harness.guests import add_guest
from tests.services.calendars.case import CalendarCase, event


def done(day):
    return "STATUS:COMPLETED", f"COMPLETED:2020010{day}T080000Z"


class CardTests(CalendarCase):
    def add(self, name, *lines):
        task = event(f"SUMMARY:{name}", *lines, uid=name, kind="VTODO")
        self.do(self.view.write([self.view.as_put(name, task, {}, b"")]))

    def move(self, name, column, after=None):
        tasks = self.cloud.feature(CalendarsFeature).tasks
        return self.do(move_card(tasks, self.view, name, column, after=after, key=None, zone=UTC))

    def shown(self):
        """Return each column as text, in which a card is its name followed by those of its subtasks."""

        def text(card):
            return card.task.item.name + "".join(sorted(x.item.name for x in card.subtasks))

        self.do(self.view.refresh())
        self.board = self.do(read_board(self.view))
        return [" ".join(map(text, cards)) for cards in self.board.cards.values()]

    def test_a_card_goes_below_the_named_one_or_else_to_the_bottom(self):
        for order, name in enumerate("abc"):
            self.add(name, f"X-APPLE-SORT-ORDER:{order}")
        self.add("d", "STATUS:IN-PROCESS")
        for name, column, after, expected in (
            ("c", "todo", "", ["c a b", "d", ""]),
            ("b", "todo", "c", ["c b a", "d", ""]),
            ("c", "todo", "d", ["b a c", "d", ""]),
            ("b", "doing", None, ["a c", "d b", ""]),
            ("d", "todo", "a", ["a d c", "b", ""]),
            ("a", "done", None, ["d c", "b", "a"]),
        ):
            self.move(name, column, after)
            self.assertEqual(self.shown(), expected)
        self.assertRaises(NoSuchColumn, self.move, "b", "gone")

    def test_each_task_is_on_one_card_also_in_a_cycle_or_below_a_completed_task(self):
        for name, parent in ("a", "c"), ("b", "c"), ("c", "b"):
            self.add(name, f"RELATED-TO:{parent}")
        self.add("d", *done(1))
        self.add("e", "RELATED-TO:d", "STATUS:IN-PROCESS")
        self.add("f", "RELATED-TO:d", *done(2))
        self.assertEqual(self.shown(), ["bac", "e", "df"])

    def test_a_full_board_says_so_and_its_cards_keep_their_subtasks(self):
        self.patch(boards, "MAX_LISTED_TASKS", 1)
        self.patch(boards, "MAX_DONE_CARDS", 2)
        self.add("a")
        self.add("x", *done(8))
        self.add("y", *done(9))
        self.assertEqual(self.shown(), ["a", "", "y x"])
        self.assertEqual((self.board.lacks_open, self.board.lacks_done), (False, False))
        self.add("b", "RELATED-TO:a", *done(1))
        self.add("c", "RELATED-TO:b", *done(2))
        self.add("z", *done(3))
        self.assertEqual(self.shown(), ["abc", "", "y x"])
        self.assertEqual((self.board.lacks_open, self.board.lacks_done), (False, True))
        self.add("d")
        self.assertEqual(len(self.shown()[0].split()), 1)
        self.assertTrue(self.board.lacks_open)


class ColumnTests(CalendarCase):
    def setUp(self):
        super().setUp()
        self.columns = BoardColumns(self.calendars.collections)

    def ids(self):
        return [each.id for each in columns_of(self.do(self.calendars.open("ann")))]

    def update(self, column_id, name=None, position=None):
        return self.columns.update(self.view, column_id, name=name, position=position)

    def refused(self, coroutine):
        self.assertRaises(BadCollection, self.do, coroutine)

    def test_names_and_the_number_of_columns_are_limited(self):
        self.patch(board_columns, "MAX_COLUMNS", 5)
        for name in (" ", "x" * (MAX_NAME_CHARS + 1), "to  DO"):
            self.refused(self.columns.add(self.view, name))
            self.refused(self.update("doing", name))
        added = self.do(self.columns.add(self.view, "x" * MAX_NAME_CHARS))
        for _ in range(2):
            self.do(self.columns.add(self.view, "y", "last"))
        self.refused(self.columns.add(self.view, "z"))
        self.do(self.update("last", "Y"))
        self.assertEqual(self.ids(), ["todo", "doing", added, "last", "done"])
        self.assertEqual(columns_of(self.view)[3].title, "Y")

    def test_the_last_column_and_one_other_stay(self):
        self.refused(self.update("done", position=0))
        self.refused(self.update("todo", position=2))
        self.refused(self.columns.remove(self.view, "done"))
        self.do(self.update("done", position=2))
        self.do(self.update("todo", position=1))
        self.assertEqual(self.ids(), ["doing", "todo", "done"])
        self.do(self.columns.remove(self.view, "todo"))
        self.refused(self.columns.remove(self.view, "doing"))
        self.assertEqual(self.ids(), ["doing", "done"])

    def test_a_guest_who_edits_the_calendar_changes_no_column(self):
        guest = self.do(add_guest(self.cloud))
        item = self.view.collection.id
        self.do(self.cloud.grants.give("calendars", "ann", item, guest, can_edit=True))
        view = self.do(self.calendars.open(guest, "ann~default")).require(Edit)
        self.assertRaises(NotAllowed, self.do, self.columns.add(view, "Mine"))
