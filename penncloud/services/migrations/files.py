"""The conversions of the feature `files`."""

from __future__ import annotations

from penncloud.services.migrations.converter import Converter


class FilesConverter(Converter):
    feature = "files"
