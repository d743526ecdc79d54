from tests.edits.table import Editable, NoEdit, TestedBy


async def _draft(browser):
    await browser.post("/admin/ldap", {"servers": "127.0.0.1"})
    return "/admin/ldap"


ROWS = [
    Editable(
        "settings",
        "/admin/ldap",
        _draft,
        ("base_dn", "dc=a", "dc=b"),
        ("user_filter", "(ou=c)"),
        is_for_admin=True,
    ),
    TestedBy(
        "/admin/ldap/start", "tests/web/admin/test_ldap.py: test_only_what_was_previewed_is_applied"
    ),
    NoEdit("deletes", "/admin/ldap/discard /admin/ldap/disconnect"),
]
