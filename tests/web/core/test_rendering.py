"""Optimized templates call functions and output values directly, with the same result as in plain Jinja."""

from jinja2 import Environment, UndefinedError
from markupsafe import Markup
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


class _Text(str):
    """A subclass of `str`, like translated messages."""

    __slots__ = ()

    def __html__(self):
        return "<b>own</b>"


class DirectOutputTests(SynchronousTestCase):
    def setUp(self):
        self.templates, self.plain = create_templates(str), Environment(autoescape=True)

    def test_values_are_escaped_as_by_jinja(self):
        parent = "{{ x }}{% block a %}{{ x }}{% endblock %}"
        for source in (
            "<p>{{ x }}{{ '<' }}{{ x | safe }}{{ x ~ '<' }}{{ [x, x] | join('&') }}</p>",
            "{{ x if x }}{{ x if not x }}{{ '<' if x else '>' }}{{ 1 if none else x if none }}",
            "{% set y %}<{{ x }}>{% endset %}{{ y }}{% filter upper %}<{{ x }}>{% endfilter %}",
            "{% macro m(a) %}<{{ a }}>{% endmacro %}{{ m(x) }}{{ m(m(x)) }}",
            "{% for y in [x] %}{{ y }}{{ loop.index }}{% endfor %}",
            "{% autoescape false %}{{ x }}{{ x | e }}{% endautoescape %}{{ x }}",
            "{% extends parent %}{{ x }}{% block a %}<{{ x }}{{ super() }}>{% endblock %}",
        ):
            for x in ("", "é", *"<>&'\"", Markup("<i>"), _Text("a"), None, 1.5, ["<"], b"'"):
                plain, ours = (
                    each.from_string(source).render(x=x, parent=each.from_string(parent))
                    for each in (self.plain, self.templates)
                )
                self.assertEqual(ours, plain, (source, x))

    def test_every_character_is_escaped_as_by_jinja(self):
        source = "{% for code in range(1000) %}{{ chr(code) }}{% endfor %}"
        plain, ours = (x.from_string(source).render(chr=chr) for x in (self.plain, self.templates))
        self.assertEqual(ours, plain)

    def test_missing_value_is_an_error(self):
        self.assertRaises(UndefinedError, self.templates.from_string("{{ x }}").render)

    def test_safe_values_are_not_copied(self):
        for value in (Markup("<p>cached</p>"), "plain words"):
            [piece] = self.templates.from_string("{{ x }}").generate(x=value)
            self.assertIs(piece, value)
