"""The JSON API keeps to its description in all phases of schemathesis. SEED selects other requests."""

import os

from tests.web.api.conformance import ConformanceCase


class SchemathesisTests(ConformanceCase):
    async def test_all_phases(self):
        await self.check(f"--seed={os.environ.get('SEED', '1')}", "--max-examples=30")
