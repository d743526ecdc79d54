from tests.edits.table import Editable, NoEdit, TestedBy

_TESTS = "tests/edits/test_console.py"

ROWS = [
    Editable(
        "notifications",
        "/notifications/settings",
        "/notifications/settings",
        field=("mail", "silent", "off"),
        other=("missed_mail", "off"),
    ),
    TestedBy("/account/recovery", f"{_TESTS}: test_recovery_address"),
    TestedBy("/guest/account", f"{_TESTS}: test_account_of_a_guest"),
    NoEdit(
        "logs in or out",
        "/connect /forgot /guest/code /guest/login /index.php/apps/notify_push/pre_auth "
        "/index.php/login/flow /index.php/login/v2 /index.php/login/v2/poll /login /login/code "
        "/login/oidc/account /login/passkey /login/passkey/options /logout /account/oidc "
        "/account/two-factor/password",
    ),
    NoEdit(
        "sets a new secret, and sends nothing that was stored",
        "/account/password /reset /account/two-factor/app /account/two-factor/recovery-codes",
    ),
    NoEdit(
        "creates or adds",
        "/account/app-passwords /account/groups/<name>/add /account/moves/new /account/old-mail "
        "/account/push /account/tokens /account/two-factor/passkeys "
        "/account/two-factor/passkeys/options /meetings/room /signup",
    ),
    NoEdit(
        "deletes",
        "/account/app-passwords/delete /account/groups/<name>/remove /account/push/remove "
        "/account/sessions/end /account/tokens/revoke /account/two-factor/app/delete "
        "/account/two-factor/off /account/two-factor/passkeys/delete /guest/leave",
    ),
    NoEdit(
        "starts an action, or sets one named state",
        "/account/checklists/hide /account/moves/<migration_id> /account/paused /account/push/test "
        "/notifications/read",
    ),
    NoEdit(
        "belongs to the protocol of Nextcloud's apps, not to a page",
        "/index.php/core/wipe/check /remote.php/dav/bulk "
        "/ocs/v1.php/<path:path> /ocs/v2.php/<path:path> "
        "/ocs/v1.php/apps/dav/api/v1/direct /ocs/v2.php/apps/dav/api/v1/direct "
        "/ocs/v1.php/apps/files_sharing/api/v1/shares /ocs/v2.php/apps/files_sharing/api/v1/shares",
    ),
]
