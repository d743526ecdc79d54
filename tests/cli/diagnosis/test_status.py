"""`penncloud status` shows the machines, and what the cloud survives."""

import json

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._command import format_json
from penncloud.cli.diagnosis.status import as_document, as_text
from penncloud.store.placement.capacity import space_of
from tests.store.coordinator.views import THREE, view
from tests.store.placement.disks import GB, disks


class MachineTests(SynchronousTestCase):
    def test_text(self):
        *_, machines, sentence = as_text(view(THREE, THREE, THREE)).split("\n\n")
        self.assertEqual(
            machines.splitlines()[2].split(),
            ["machine-2", "10.0.0.1", "live", "1", "storage-2", "http-2", "coordinator-2"],
        )
        self.assertEqual(sentence, "The cloud survives the loss of any one machine.")

    def test_space(self):
        unknown = view(THREE, THREE, THREE)
        self.assertIsNone(as_document(unknown)["space"])
        known = replace(unknown, space=space_of(disks(400 * GB, 400 * GB, 120 * GB), 100 * GB, 3))
        self.assertEqual(as_document(known)["space"]["free_bytes"], 300 * GB)
        self.assertRegex(
            as_text(known), r"Space: 100\S* GB used, 300\S* GB free.\nNote: m3: too little"
        )

    def test_space_that_needs_a_dead_machine(self):
        four = [replace(x, server=f"storage-{x.joined}") for x in disks(*[300 * GB] * 4)]
        space = space_of(four, 100 * GB, 3)
        self.assertNotIn("down", as_text(replace(view(THREE, THREE, THREE), space=space)))
        text = as_text(replace(view(THREE, THREE, [2, 3], dead=[1]), space=space))
        self.assertRegex(text, r"used, 200\S* GB free while storage-1 is down, otherwise 300")

    def test_json(self):
        document = json.loads(format_json(**as_document(view(THREE, THREE, [2, 3], dead=[1]))))
        self.assertEqual(
            [(one["name"], one["state"], one["copies"]) for one in document["machines"]],
            [("machine-1", "dead", 0), ("machine-2", "live", 1), ("machine-3", "live", 1)],
        )
        self.assertEqual(document["nodes"][0]["machine"], "machine-1")
        survives = document["survives"]
        self.assertEqual(
            (survives["level"], survives["needed"]), ("nothing", ["machine-2", "machine-3"])
        )
