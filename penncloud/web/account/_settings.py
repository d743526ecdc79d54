"""The account settings page at /account, with its sections for passwords, sessions and storage."""

from __future__ import annotations

from typing import Any, Final

from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.edits import Base
from penncloud.services.identity.accounts import AccountChanged, ManagedByDirectory
from penncloud.services.identity.given_access import EVERY_SHARE, PAUSED_SHARES
from penncloud.services.identity.logins.app_passwords import NewAppPassword, TooManyPasswords
from penncloud.services.identity.logins.device_labels import device_label
from penncloud.services.identity.oidc.provider import plain_issuer
from penncloud.services.identity.passwords import MIN_CHARACTERS, BadPassword
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.joining.recovery import BadRecoveryAddress
from penncloud.web.account._login import LoginSteps
from penncloud.web.core.application import see_other, send_download
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.request import WebRequest
from penncloud.web.core.settings import DATA, DEVICES, SECURITY

_PROFILE: Final = "people/profile_form.html"
_SECURITY: Final = "account/security.html"
_BROWSERS: Final = "account/browsers.html"
_APP_GUIDES: Final = "account/app_guides.html"
_APP_PASSWORDS: Final = "account/app_passwords.html"
_STORAGE: Final = "account/storage.html"
# By the argument `section`.
_SECTIONS: Final = {
    "profile": _PROFILE,
    "security": _SECURITY,
    "devices": _BROWSERS,
    "data": _STORAGE,
}
# Sections with their confirmations, by the argument `done`.
_DONE: Final = {
    "password-changed": (
        _SECURITY,
        tr("Password changed. All other access has ended, except what you chose to keep."),
    ),
    "app-password-deleted": (_APP_PASSWORDS, tr("App password deleted.")),
    "linked": (_SECURITY, tr("Your account is linked.")),
    "logged-out": (_BROWSERS, tr("Logged out.")),
    "recovery": (_SECURITY, tr("Recovery email saved.")),
}


class AccountSettings(LoginSteps):
    def add_sections(self) -> None:
        add = self._context.settings_sections.add
        add(SECURITY, _SECURITY, self._read_security, position=10)
        add(DEVICES, _BROWSERS, self._read_browsers, position=10)
        add(DEVICES, _APP_GUIDES, position=30)
        add(DEVICES, _APP_PASSWORDS, self._read_app_passwords, position=40)
        add(DATA, _STORAGE, self._read_storage, position=10)

    async def show(self, request: WebRequest) -> bytes:
        if confirmation := _DONE.get(request.query.text("done", "")):
            template, done = confirmation
            return await self._context.settings_page(request, template, done=done)
        if section := _SECTIONS.get(request.query.text("section", "")):
            return await self._context.settings_page(request, section)
        # Only the browser knows the anchor of a link such as /account#app-passwords.
        return await self._context.settings_page(
            request, _PROFILE, hidden_entries=(SECURITY, DEVICES, DATA)
        )

    async def export(self, request: WebRequest) -> None:
        """Send all of the account's data as a download."""
        name = request.login.name
        pieces = self._cloud.exports.zip(name, actor=name)
        await send_download(request, f"penncloud-{shown_name(name)}.zip", "application/zip", pieces)

    async def create_app_password(self, request: WebRequest) -> bytes:
        """Create an app password and show it once."""
        label = request.form().text("label", "").strip() or "App"
        try:
            password = await self._cloud.credential_issuer.add(
                self._cloud.authenticator.app_passwords,
                request.login.name,
                NewAppPassword(label),
                request.login,
            )
        except TooManyPasswords as error:
            return await self._context.settings_page(request, _APP_PASSWORDS, message_of(error))
        return await self._context.settings_page(request, _APP_PASSWORDS, new_app_password=password)

    async def delete_app_password(self, request: WebRequest) -> bytes:
        await self._cloud.authenticator.app_passwords.revoke(
            request.login.name, request.form().text("id")
        )
        return see_other(request, "/account?done=app-password-deleted")

    async def end_session(self, request: WebRequest) -> bytes:
        """End one of the user's sessions, or all except the current session."""
        session_id, sessions = request.form().text("id"), self._cloud.sessions
        if session_id == "others":
            await sessions.end_others(request.login)
        else:
            await sessions.end_by_id(request.login.name, session_id)
        return see_other(request, "/account?done=logged-out")

    async def set_recovery_address(self, request: WebRequest) -> bytes:
        """Set or remove the recovery address, which gives access to the account. So it needs the password."""
        form, name = request.form(), request.login.name
        typed = form.text("address", "").strip()
        account = await self._verify_password(request, name, form.text("password", ""))
        if account is None:
            return await self._refuse(request, tr("The current password is incorrect."))
        secrets = {"password": tr("Current password")}
        try:
            with ask_on_conflict({"address": tr("Recovery email")}, form, secrets=secrets):
                await self._joining.recovery.set_address(account, typed, read_base(form))
        except (AccountChanged, BadRecoveryAddress) as error:
            return await self._refuse(request, message_of(error))
        return see_other(request, "/account?done=recovery")

    async def change_password(self, request: WebRequest) -> bytes:
        form = request.form()
        login = request.login
        new = form.text("new", "")
        if new != form.text("again", ""):
            return await self._refuse(request, tr("The new passwords don't match."))
        account = await self._verify_password(request, login.name, form.text("old", ""))
        if account is None:
            return await self._refuse(request, tr("The current password is incorrect."))
        try:
            account = await self._cloud.revocations.change_password(account, new, form.all("keep"))
        except (AccountChanged, BadPassword, ManagedByDirectory) as error:
            return await self._refuse(request, message_of(error))
        await self._begin_session(request, account)
        return see_other(request, "/account?done=password-changed")

    async def _refuse(self, request: WebRequest, problem: str) -> bytes:
        return await self._context.settings_page(
            request, _SECURITY, problem, kept=request.form().all("keep")
        )

    async def _read_security(self, request: WebRequest) -> dict[str, Any]:
        account = await self._own_account(request)
        revocable = await self._cloud.revocations.revocable(account)
        return {
            "account": account,
            "recovery_base": Base.of({"address": account.recovery_address}),
            "provider": self._provider_name,
            "issuer": plain_issuer(self._context.config.oidc_issuer),
            "revocable": [each for each in revocable if each.kind != PAUSED_SHARES],
            "recent_shares": [each for each in revocable if each.kind == PAUSED_SHARES],
            "every_share": EVERY_SHARE,
            "kept": (),
            "min_characters": MIN_CHARACTERS,
        }

    async def _read_browsers(self, request: WebRequest) -> dict[str, Any]:
        sessions = await self._cloud.sessions.all(request.login.name)
        return {"sessions": sessions, "device_label": device_label}

    async def _read_app_passwords(self, request: WebRequest) -> dict[str, Any]:
        name = request.login.name
        return {"app_passwords": await self._cloud.authenticator.app_passwords.all(name)}

    async def _read_storage(self, request: WebRequest) -> dict[str, Any]:
        name = request.login.name
        return {
            "usage": await self._cloud.space.added_to(await self._cloud.quotas.usage(name)),
            "chat_bytes": await self._chat_bytes(name),
        }
