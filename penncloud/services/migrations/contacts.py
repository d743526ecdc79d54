"""The conversions of the feature `contacts`."""

from __future__ import annotations

from penncloud.services.migrations.converter import Converter


class ContactsConverter(Converter):
    feature = "contacts"
