"""The conversions of the feature `identity`."""

from __future__ import annotations

from penncloud.services.migrations.converter import Converter


class IdentityConverter(Converter):
    feature = "identity"
