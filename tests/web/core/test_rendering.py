"""Templates call functions directly, with the same result as in plain Jinja."""

from jinja2 import Environment, UndefinedError
from twisted.trial.unittest import SynchronousTestCase

from penncloud.web.core.rendering import create_templates

_MACRO = "{% macro m(a, b='<') %}<i>{{ a }}{{ b }}{{ caller(f(a)) if caller is defined }}</i>{% endmacro %}"


def _describe(*args, **kwargs):
    return f"<{args} {kwargs}>"


class DirectCallTests(SynchronousTestCase):
    def setUp(self):
        self.templates = create_templates(str)

    def test_results_are_those_of_jinja(self):
        for source in (
            "{{ f(1, *[2], a=f(), **{'b': 3}) }} {{ f(obj=1, self=2, class=3) }}",
            "{{ m(f('&'), b=m(1)) }} {{ '<'.upper() }} {{ ('<b>' | safe).join(['<', '>']) }}",
            "{% call(x) m(f(1)) %}{{ x }}{{ f(x) }}{% endcall %}",
            "{% for x in range(2) %}{{ f(x, loop.cycle('a', 'b')) }}{% endfor %}",
            "{% for x in [[[]]] recursive %}<{{ loop(x) }}>{% endfor %}",
            "{% block a %}{{ f(1) }}{% endblock %}{{ self.a() }}",
            "{% set all = [] %}{{ all.append('<') or all }}{{ missing() if false }}",
        ):
            plain, ours = (
                each.from_string(_MACRO + source).render(f=_describe)
                for each in (Environment(autoescape=True), self.templates)
            )
            self.assertEqual(ours, plain, source)

    def test_missing_function_is_an_error(self):
        self.assertRaises(UndefinedError, self.templates.from_string("{{ f() }}").render)

    def test_calls_do_not_pass_through_the_context(self):
        self.assertNotIn("context.call", self.templates.compile("{{ f(g()) }}", raw=True))
