"""The table of routes keeps its matches."""

from twisted.trial.unittest import SynchronousTestCase
from werkzeug.routing import BaseConverter, Rule

from penncloud.web.core.url_map import MatchingMap


class MatchingTests(SynchronousTestCase):
    def setUp(self):
        converted = self.converted = []

        class Counting(BaseConverter):
            def to_python(self, value):
                converted.append(value)
                return value

        self.map = MatchingMap()
        self.map.converters["counting"] = Counting
        for method in ("GET", "PUT"):
            self.map.add(Rule("/files/<counting:user>", endpoint=method, methods=[method]))
        self.match = self.map.bind("").match

    def test_each_path_and_method_is_matched_once(self):
        for user, method in [("ada", "GET"), ("bob", "GET"), ("ada", "PUT")] * 2:
            self.assertEqual(self.match(f"/files/{user}", method), (method, {"user": user}))
        self.assertEqual(self.converted, ["ada", "bob", "ada"])

    def test_a_new_route_applies_to_a_known_path(self):
        self.match("/files/new")
        self.map.add(Rule("/files/new", endpoint="new"))
        self.assertEqual(self.match("/files/new"), ("new", {}))
