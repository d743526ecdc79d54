"""Nobody can identify the answer to an anonymous form by watching it arrive."""

from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.forms.questions import BadForm, Option, Question
from tests.services.forms.case import FormsCase, receipt, shifts


class SealTests(FormsCase):
    def vote(self, **settings):
        self.create(shifts(), is_anonymous=True, **settings)
        self.do(self.answer("bob", receipt(1), shift="a"))

    def page(self):
        return self.answers.page(self.open(), "", 10)

    def set_closed(self, is_closed):
        return self.forms.set_closed(self.open().require(Edit), is_closed=is_closed)

    def exported(self):
        async def names():
            return [each.path.partition("/")[2] async for each in self.feature.export("ada")]

        return self.do(names())

    def test_the_answers_appear_when_the_form_closes_for_good(self):
        self.vote()
        self.failureResultOf(self.page(), NotAllowed)
        self.assertEqual(self.exported(), ["form.json", "answers-withheld.json"])
        self.do(self.set_closed(True))
        self.assertEqual(len(self.do(self.page())[0]), 1)
        self.assertEqual(self.exported(), ["form.json", "answers.csv"])
        self.failureResultOf(self.set_closed(False), BadForm)

    def test_the_last_day_can_be_postponed_only_until_it_is_over(self):
        now = self.cloud.environment.now()
        self.vote(closes_s=now + 10)
        self.do(self.revise(closes_s=now + 20))
        self.clock.advance(20)
        self.assertEqual(len(self.do(self.page())[0]), 1)
        self.failureResultOf(self.revise(closes_s=now + 30), BadForm)

    def test_a_form_without_answers_can_be_reopened(self):
        self.create(is_anonymous=True)
        self.do(self.set_closed(True))
        self.do(self.set_closed(False))

    def test_no_option_counts_its_spots(self):
        self.vote()
        self.failureResultOf(self.revise(questions=(shifts(1000),)), BadForm)

    def test_removing_an_option_does_not_tell_whether_it_was_chosen(self):
        self.vote()
        question = Question("checkboxes", "Shift", (Option("C", "c"),), "shift")
        form = self.do(self.revise(questions=(question,)))
        removed = [each.id for each in form.design.questions[0].options if each.is_removed]
        self.assertEqual(removed, ["a", "b"])
