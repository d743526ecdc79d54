"""The declaration of files."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature, RowKind
from penncloud.services.common import Common
from penncloud.services.files.references import FileReferences
from penncloud.services.files.service import Files


class FilesFeature(Feature):
    """Files and folders, with their trash, versions and shares."""

    name = "files"
    rows = (RowKind("files/{owner}", "The files of an owner.", is_counted=True),)
    usage_label = "files with versions and trash"
    has_pages = True
    references = FileReferences

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.files = Files(common.table, common.environment, common.quotas)
