"""The pages that connect an account through the cloud's registration at Microsoft or Google."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.edits import NO_BASE
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.mail.other_accounts.accounts import NoSuchOtherAccount, OtherAccounts
from penncloud.services.mail.other_accounts.fields import ACCOUNT_FIELDS
from penncloud.services.mail.other_accounts.providers import PROVIDERS, MailProvider
from penncloud.services.mail.other_accounts.registrations_feature import MailProvidersFeature
from penncloud.services.mail.other_accounts.rows import PAGE
from penncloud.services.mail.other_accounts.servers import BadAccount
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._other_accounts import accounts_of, result_url

_REFUSALS: Final = (BadAccount, TooManyAttempts, UpgradePending)


def mount(app: Application, context: WebContext) -> None:
    if not context.cloud.has_feature(MailProvidersFeature.name):
        return
    pages = _Pages(context)
    get = partial(app.route, errors={NoSuchOtherAccount: 404})
    get(f"{PAGE}/oauth/<name>")(pages.form)
    get(f"{PAGE}/oauth/<name>", methods=["POST"])(pages.begin)
    get(f"{PAGE}/oauth/<name>/callback")(pages.callback)


class _Pages:
    def __init__(self, context: WebContext) -> None:
        self._context = context
        self._authorizations = context.cloud.feature(MailProvidersFeature).authorizations

    def _accounts(self, request: WebRequest) -> OtherAccounts:
        return accounts_of(self._context.cloud, request.login.name, request.login)

    async def form(self, request: WebRequest, name: str) -> bytes:
        """Show the settings of the account `id`, or of a new `address`."""
        texts = {"address": request.query.text("address", "")}
        if id_ := request.query.text("id", ""):
            account = await self._accounts(request).get(id_)
            texts = {**Inputs.of(ACCOUNT_FIELDS, account).texts, "id": account.id}
            if account.username == account.address:
                texts["username"] = ""
        return self._page(request, _provider(name), texts)

    async def begin(self, request: WebRequest, name: str) -> bytes:
        provider, sent = _provider(name), request.form().fields
        try:
            accounts = self._accounts(request)
            url = await self._authorizations.begin(request.login, accounts, provider, sent)
        except _REFUSALS as error:
            return self._page(request, provider, _texts(sent), sentence(error))
        # The policy `form-action` forbids redirects of forms to other sites.
        request.setHeader("refresh", f"0; url={url}")
        return self._page(request, provider, _texts(sent), url=url)

    async def callback(self, request: WebRequest, name: str) -> bytes:
        provider, response = _provider(name), _texts(request.query.fields)
        texts: Mapping[str, str] = {}
        try:
            state = response.get("state", "")
            pending = await self._authorizations.take(request.login, provider, state)
            texts, accounts = _texts(pending.form), self._accounts(request)
            account = await self._authorizations.finish(
                request.login.name, accounts, provider, pending, response
            )
        except _REFUSALS as error:
            return self._page(request, provider, texts, sentence(error))
        return see_other(request, result_url("connect", account))

    def _page(
        self,
        request: WebRequest,
        provider: MailProvider,
        texts: Mapping[str, str],
        problem: str = "",
        url: str = "",
    ) -> bytes:
        inputs = Inputs(ACCOUNT_FIELDS, {**dict.fromkeys(ACCOUNT_FIELDS, ""), **texts}, NO_BASE)
        template = "mail/other_account_provider.html"
        return self._context.page(
            request, template, problem, 409, provider=provider, inputs=inputs, url=url
        )


def _provider(name: str) -> MailProvider:
    if name not in PROVIDERS:
        raise WebError(404, tr("There is no such mail provider."))
    return PROVIDERS[name]


def _texts(fields: Mapping[str, Sequence[str]]) -> dict[str, str]:
    return {name: values[-1] for name, values in fields.items() if values}
