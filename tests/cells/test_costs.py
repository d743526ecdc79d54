"""No feature makes the everyday requests slower unnoticed. `costs` tells how to record an intended change."""

from twisted.trial.unittest import SynchronousTestCase

from tests.cells.costs import RECORD, costs

# Also downwards, so that a gain is recorded and not spent unnoticed.
_ROOM = 0.15
_ADVICE = """Everyday requests have other costs (+) than recorded (-).
To see the reads and calls of one: python -m tests.cells.costs --show 'GET /mail'
To record an intended change:      python -m tests.cells.costs
 request, state | reads and writes | function calls"""


class CostTests(SynchronousTestCase):
    def test_round_trips_and_calls_are_as_recorded(self):
        differences = []
        for line, cost in zip(RECORD.read_text().splitlines(), costs(), strict=True):
            name, round_trips, calls = line.split(" | ")
            is_close = abs(cost.calls.total() / int(calls) - 1) <= _ROOM
            if (name, round_trips) != (cost.name, cost.round_trips) or not is_close:
                differences += [f"-{line}", f"+{cost.line}"]
        if differences:
            self.fail("\n".join([_ADVICE, *differences]))
