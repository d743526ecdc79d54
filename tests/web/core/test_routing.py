"""Routes are compiled only when a request could match them."""

import random
import re

from twisted.internet import reactor
from twisted.trial.unittest import TestCase
from werkzeug.exceptions import HTTPException

from penncloud.web.core.routing import Router
from tests.web.frontend import start_frontend


def _outcome(find, method, path):
    try:
        return find(method, path)
    except HTTPException as error:
        return error.code, sorted(getattr(error, "valid_methods", ()))


class RoutingTests(TestCase):
    def start(self):
        frontend = start_frontend(reactor)
        self.addCleanup(frontend.stop)
        return frontend

    def test_requests_get_the_same_routes_as_if_all_were_compiled(self):
        complete = self.start().site.application.url_map
        self.assertGreater(len(list(complete.iter_rules())), 500)
        requests = []
        for rule in complete.iter_rules():
            path = re.sub("<.*?>", "1", rule.rule)
            for each in (path, f"/{path}", f"{path}/", path.rstrip("/"), f"{path}/a/b"):
                requests += [(min(rule.methods), each), ("TRACE", each)]
        random.Random(1).shuffle(requests)
        matcher, router = complete.bind(""), self.start().site.application.router
        for method, path in requests:
            expected = _outcome(lambda method, path: matcher.match(path, method)[0], method, path)
            self.assertEqual(_outcome(router.find_endpoint, method, path), expected, path)

    def test_only_candidates_are_compiled(self):
        router = Router(print, print)
        for url in ("/a/<unknown_converter:b>", "/b/<c>"):
            router.add(url, endpoint=url)
        self.assertEqual(router.find_endpoint("GET", "/b/1"), "/b/<c>")
        self.assertRaises(LookupError, router.find_endpoint, "GET", "/a/1")

    async def test_first_request_finds_its_route_however_the_path_is_written(self):
        for path in ("/login", "//login", "/%2Flogin", "/l%6Fgin/"):
            self.assertEqual((await self.start().browser().get(path)).status, 200, path)
