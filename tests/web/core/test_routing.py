"""`tests.web.frontend` registers routes in a cheaper way than Klein, with the same result."""

from attrs import evolve
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.web.core import application
from penncloud.web.core.werkzeug_internals import omit_url_builders
from tests.web.frontend import register_route, start_frontend


def _rules(frontend):
    return [
        (
            each.rule,
            each.methods,
            each.endpoint,
            each.defaults,
            each.strict_slashes,
            each.merge_slashes,
        )
        for each in frontend.site.application.url_map.iter_rules()
    ]


def _options(frontend):
    app = frontend.site.application
    routes = [app._routes[each.endpoint] for each in app.url_map.iter_rules()]
    # Each frontend has its own functions and parts.
    return [
        evolve(x, log_in=None, error_body=bool(x.error_body), gate=x.gate.names) for x in routes
    ]


class RealRegistrationTests(TestCase):
    def setUp(self):
        self.cheap = self.start()
        self.patch(application.Application, "route", register_route)
        self.patch(application, "omit_url_builders", omit_url_builders)
        self.real = self.start()

    def start(self):
        frontend = start_frontend(reactor)
        self.addCleanup(lambda: Deferred.fromCoroutine(frontend.stop()))
        return frontend

    def test_routes_are_the_same(self):
        self.assertGreater(len(_rules(self.real)), 500)
        self.assertEqual(_rules(self.cheap), _rules(self.real))
        self.assertEqual(_options(self.cheap), _options(self.real))

    async def test_answers_are_the_same(self):
        paths = "/", "/files/", "/files/missing/a", "//files", "/logout", "/unknown", "/dav/"
        answers = []
        for frontend in (self.cheap, self.real):
            browser = frontend.browser()
            self.assertEqual((await browser.sign_up("ada")).status, 303)
            found = [await browser.get(path) for path in paths]
            answers.append([(each.status, each.body) for each in found])
        self.assertEqual(*answers)

    async def test_route_of_a_request_with_a_body_is_searched_once(self):
        searches = self.real.site.application.url_map._matcher.match
        await self.real.browser().sign_up("ada")
        self.assertGreater(searches.cache_info().hits, 0)
