"""An administrator's settings for an application, and their limits."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Any, ClassVar, Final

from penncloud.platform.addresses import is_loopback, url_host
from penncloud.platform.errors import PennCloudError
from penncloud.platform.http.public_address import PublicAddress
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.applications.redirects import is_private_use, is_web_url
from penncloud.services.base.fields import Field, Fields, Switch, Text
from penncloud.services.base.strictness import BOTH, INTERSECTION

MAX_URIS: Final = 20
_MAX_URI_CHARACTERS: Final = 500


class BadApplication(PennCloudError):
    """An application's settings are invalid. The message says why."""


def _check_uri(uri: str, *, can_be_private: bool) -> str:
    is_valid = is_web_url(uri) or (can_be_private and is_private_use(uri))
    if not is_valid or len(uri) > _MAX_URI_CHARACTERS:
        raise BadApplication(tr("“{uri}” is not a complete URL without “#” and “*”", uri=uri[:100]))
    return uri


def _require_https(uris: tuple[str, ...]) -> tuple[str, ...]:
    for origin in filter(None, map(PublicAddress.of, uris)):
        # RFC 9700, 2.6: codes do not cross a network unencrypted.
        if not origin.is_https and not is_loopback(origin.host):
            raise BadApplication(tr("a redirect URI needs HTTPS, unless its host is localhost"))
    return uris


class _Url(Field):
    """An optional URL of a website."""

    kind: ClassVar[str] = "url"
    direction: ClassVar[str] = "ltr"

    def _normalize(self, value: str) -> str:
        return value.strip() and _check_uri(value.strip(), can_be_private=False)


class _Uris(_Url):
    """The URIs to which browsers may be sent, one per line. They can have an app's own scheme."""

    is_list: ClassVar[bool] = True
    rows: ClassVar[int] = 2

    def parse(self, texts: Sequence[str]) -> tuple[str, ...]:
        return tuple(texts[-1].split())

    def format(self, value: Sequence[str]) -> str:
        return "\n".join(value)

    def _normalize(self, value: Any) -> Any:
        if len(value) > MAX_URIS:
            raise BadApplication(
                tr("an application must have 1 to {limit} redirect URIs", limit=MAX_URIS)
            )
        return tuple(_check_uri(each, can_be_private=True) for each in value)


class ClientSettings(Stored, frozen=True):
    """An administrator's settings for an application."""

    name: Annotated[str, Text(tr("Name"), 60, is_required=True)] = ""
    redirect_uris: Annotated[
        tuple[str, ...],
        _Uris(
            tr("Redirect URIs"),
            help="where browsers return after a login; may be repeated",
            metavar="URL",
            hint=tr("One per line. The application may call it the callback URL."),
            is_required=True,
            clean=_require_https,
        ),
        INTERSECTION,
    ] = ()
    home_url: Annotated[
        str,
        _Url(
            tr("Link on the home page"),
            help="the link on the home page (default: the site of the first redirect URI)",
            metavar="URL",
            hint=tr("Optional. By default, it is the site of the first redirect URI."),
        ),
    ] = ""
    backchannel_logout_uri: Annotated[
        str,
        _Url(
            tr("Back-channel logout URI"),
            help="where the cloud sends back-channel logout requests",
            metavar="URL",
            hint=tr("Optional. The cloud notifies this URI when a user logs out or loses access."),
        ),
    ] = ""
    post_logout_redirect_uris: Annotated[
        tuple[str, ...],
        _Uris(
            tr("Post-logout redirect URIs"),
            help="where browsers may return after a logout; may be repeated",
            metavar="URL",
            hint=tr("Optional. One per line."),
        ),
        INTERSECTION,
    ] = ()
    allows_all_users: Annotated[bool, Switch(tr("All users")), BOTH] = False
    allows_guests: Annotated[
        bool, Switch(tr("All guests can log in too"), help="allow all guests"), BOTH
    ] = False
    # With `allows_all_users`. See `CurrentUser.is_unvetted`.
    allows_provider_users: Annotated[
        bool,
        Switch(
            tr("“All users” includes everybody at the identity provider"),
            help="with --all-users and oidc_allow = *: also allow everybody at the identity provider",
            hint=tr(
                "Anybody who has an account there can create one here, because oidc_allow is *."
            ),
        ),
        BOTH,
    ] = False
    # For the claim `email`, instead of the account's address.
    uses_directory_address: Annotated[
        bool,
        Switch(
            tr("Send the email address from the directory"),
            hint=tr(
                "For users from LDAP. After a change, an application that recognizes people by their"
                " address may take them for new people."
            ),
        ),
    ] = False

    def host_shared_with(self, cloud_hosts: Iterable[str]) -> str:
        """Return one of the cloud's host names to which this application would send browsers, or "".

        It would get their session cookies there, because cookies ignore ports (RFC 6265, 8.5).
        """
        uris = (*self.redirect_uris, *self.post_logout_redirect_uris, self.home_url)
        hosts = {each.host for each in map(PublicAddress.of, uris) if each}
        addresses = (PublicAddress.of(f"https://{url_host(each)}") for each in cloud_hosts)
        return next((each.host for each in addresses if each and each.host in hosts), "")


CLIENT_FIELDS: Final = Fields(ClientSettings, BadApplication)
