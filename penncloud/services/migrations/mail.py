"""The conversions of the feature `mail`."""

from __future__ import annotations

from penncloud.services.migrations.converter import Converter


class MailConverter(Converter):
    feature = "mail"
