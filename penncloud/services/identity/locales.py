"""The language and region in which the cloud writes to somebody who has sent no request."""

from __future__ import annotations

from attrs import frozen

from penncloud.platform.i18n import Locale
from penncloud.platform.i18n.locales import choose_locale
from penncloud.services.identity.cloud_settings import CloudSettings
from penncloud.services.identity.people import People
from penncloud.services.identity.profiles import Person


@frozen
class Locales:
    _people: People
    _settings: CloudSettings

    async def default(self) -> Locale:
        """Return the cloud's locale, which is for outsiders."""
        return choose_locale(await self._settings.language())

    async def of(self, user: str | Person) -> Locale:
        """Return a user's choice, or that of the last browser, or the default. Raises Unavailable."""
        person = await self._people.get(user) if isinstance(user, str) else user
        accepted = person.browser_languages or await self._settings.language()
        return choose_locale(accepted, person.language, person.region)
