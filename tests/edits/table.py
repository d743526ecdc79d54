"""The kinds of rows in the table of edits. `routes` are patterns with spaces between them."""

from collections.abc import Callable

from attrs import frozen


@frozen
class Editable:
    """A form, which the tests open in two browsers.

    page: its address, or a coroutine function that creates the item with a browser and returns that.
    field: a name with two new values. other: another name with a new value, unless there is only one field.
    A value of None clears a checkbox. selector: finds the form, if several have the field.
    """

    name: str
    routes: str
    page: str | Callable
    field: tuple
    other: tuple = ()
    selector: str = "form"
    is_for_admin: bool = False


@frozen
class TestedBy:
    """An edit without such a form. `test` is `FILE: NAME` of a test in which two edits meet."""

    routes: str
    test: str


@frozen
class NoEdit:
    """Routes that replace nothing which somebody else may have written."""

    reason: str
    routes: str
