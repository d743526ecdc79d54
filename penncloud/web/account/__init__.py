"""A user's account: sign-up, login, second factor and settings."""

from __future__ import annotations

from functools import partial

from penncloud.services.identity.oidc.links import LinkRefused
from penncloud.services.identity.oidc.provider import CALLBACK_PATH
from penncloud.web.account import _groups, _paused
from penncloud.web.account._first_steps import MAX_FILE_BYTES, FirstStepPages, OldMailPage
from penncloud.web.account._oidc import ProviderPages
from penncloud.web.account._pages import AccountPages, RecoveryPages
from penncloud.web.account._settings import AccountSettings
from penncloud.web.account._tokens import TokenPage
from penncloud.web.account._two_factor import LoginPages, SettingsPages
from penncloud.web.core.application import FORM_BYTES, Application, ErrorStatuses
from penncloud.web.core.context import WebContext
from penncloud.web.core.settings import DATA, DEVICES, ENTRIES


def mount(app: Application, context: WebContext) -> None:
    get, post = app.route, partial(app.route, methods=["POST"])

    pages = AccountPages(context)
    get("/healthz", access="open")(pages.healthz)
    get("/session", programs=True, guests=True)(pages.session)
    get("/login", access="public")(pages.login_form)
    post("/login", access="public")(pages.log_in)
    post("/logout", guests=True)(pages.log_out)
    get("/signup", access="public")(pages.sign_up_form)
    post("/signup", access="public")(pages.sign_up)

    provider = ProviderPages(context)
    refusals: ErrorStatuses = {LinkRefused: 409}
    get("/login/oidc", access="public")(provider.log_in)
    get(CALLBACK_PATH, access="public", errors=refusals)(provider.callback)
    post("/login/oidc/account", access="public", errors=refusals)(provider.create_account)
    get("/account/oidc")(provider.link_form)
    post("/account/oidc")(provider.link)
    get("/account/oidc/confirm")(provider.confirm)

    recovery = RecoveryPages(context)
    get("/forgot", access="public")(recovery.forgot_form)
    post("/forgot", access="public")(recovery.forgot)
    get("/reset", access="public")(recovery.reset_form)
    post("/reset", access="public")(recovery.reset)

    _mount_settings(app, context)
    _groups.mount(app, context)
    _paused.mount(app, context)
    _mount_two_factor(app, context)
    _mount_first_steps(app, context)


def _mount_settings(app: Application, context: WebContext) -> None:
    get, post = app.route, partial(app.route, methods=["POST"])
    context.templates.globals["settings_entries"] = ENTRIES

    pages = AccountSettings(context)
    pages.add_sections()
    get("/account")(pages.show)
    get("/account/export", guests=True)(pages.export)
    post("/account/password")(pages.change_password)
    post("/account/recovery")(pages.set_recovery_address)
    post("/account/sessions/end")(pages.end_session)
    post("/account/app-passwords")(pages.create_app_password)
    post("/account/app-passwords/delete")(pages.delete_app_password)

    tokens = TokenPage(context)
    context.settings_sections.add(DEVICES, "account/tokens.html", tokens.read_values, position=60)
    get("/account/tokens")(tokens.show)
    post("/account/tokens")(tokens.create)
    post("/account/tokens/revoke")(tokens.revoke)


def _mount_first_steps(app: Application, context: WebContext) -> None:
    get, post = app.route, partial(app.route, methods=["POST"])

    pages, old_mail = FirstStepPages(context), OldMailPage(context)
    post("/account/checklists/hide")(pages.hide)
    get("/account/phone")(pages.phone)
    context.settings_sections.add(DATA, "account/old_mail.html", old_mail.read_values, position=30)
    get("/account/old-mail")(old_mail.show)
    limit = MAX_FILE_BYTES + FORM_BYTES
    post("/account/old-mail", streamed=True, csrf_in_body=True, max_body_bytes=limit)(
        old_mail.upload
    )


def _mount_two_factor(app: Application, context: WebContext) -> None:
    get, post = app.route, partial(app.route, methods=["POST"])

    login = LoginPages(context)
    get("/login/code", access="public")(login.code_form)
    post("/login/code", access="public")(login.verify_code)
    post("/login/passkey", access="public")(login.log_in_with_passkey)
    post("/login/passkey/options", access="public")(login.passkey_options)

    settings = SettingsPages(context)
    get("/account/two-factor")(settings.settings)
    post("/account/two-factor/password")(settings.confirm_password)
    get("/account/two-factor/app")(settings.app_form)
    post("/account/two-factor/app")(settings.set_up_app)
    post("/account/two-factor/app/delete")(settings.remove_app)
    post("/account/two-factor/passkeys")(settings.create_passkey)
    post("/account/two-factor/passkeys/options")(settings.passkey_options)
    post("/account/two-factor/passkeys/delete")(settings.remove_passkey)
    post("/account/two-factor/recovery-codes")(settings.create_recovery_codes)
    post("/account/two-factor/off")(settings.turn_off)
