"""Each kind of item with a blob is named when it is damaged, checked in backups, and exported."""

from typing import get_args, get_type_hints

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.blobs import BLOB_CELLS, BlobRef
from penncloud.services.base.damaged_items import ItemFinder
from penncloud.services.base.declarations import Feature
from penncloud.services.cloud import DECLARATIONS
from tests.compatibility.stored_types import all_structs
from tests.services.leaving_world import LeavingWorld

# The structs and columns that refer to a blob. The `ItemFinder` of their feature reads each of them.
SEARCHED = {
    "chat.posting.attachments.StoredFile",
    "files.home.partial_uploads.Part",
    "files.tree.entries.Entry",
    "files.tree.entries.FileVersion",
    "forms.rows.AnswerFile",
    "mail.storage.bodies.Body",
}
_GUIDE = 'See "Blobs" in docs/developing/feature-tools.md.'


def _is_blob(hint):
    return hint is BlobRef or any(map(_is_blob, get_args(hint)))


def _holders():
    for struct in all_structs():
        module = struct.__module__.removeprefix("penncloud.services.")
        if module != struct.__module__ and any(map(_is_blob, get_type_hints(struct).values())):
            yield f"{module}.{struct.__name__}"
    for kind in (kind for feature in DECLARATIONS for kind in feature.rows):
        for column in kind.declarations():
            if BlobRef.__name__ in column.codec.label:
                yield f"{kind.pattern} {column.pattern}"


def _has_blobs(feature):
    return any(BLOB_CELLS.declarations()[0] in kind.declarations() for kind in feature.rows)


def _omissions(feature):
    if not any(ItemFinder in type(each).__mro__ for each in feature.offers()):
        yield f"{feature.name} offers no ItemFinder, so nobody learns which item is damaged"
    if feature.references is Feature.references:
        yield f"{feature.name} has no `references`, so backups do not check its contents"
    for method in ("export", "delete"):
        if getattr(type(feature), method) is getattr(Feature, method):
            yield f"{feature.name} has the default `{method}`, which leaves out blobs"


class CoverageTests(SynchronousTestCase):
    def test_features_with_blobs_handle_them(self):
        features = list(filter(_has_blobs, LeavingWorld().cloud.features))
        self.assertIn("files", [each.name for each in features])
        self.assertEqual([x for each in features for x in _omissions(each)], [], _GUIDE)

    def test_every_holder_of_a_blob_is_searched(self):
        advice = (
            f"Extend the ItemFinder, the references and the export, and then SEARCHED. {_GUIDE}"
        )
        self.assertEqual(sorted(_holders()), sorted(SEARCHED), advice)
