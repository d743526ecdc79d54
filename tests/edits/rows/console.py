from tests.edits.table import Editable, NoEdit, TestedBy

_TESTS = "tests/edits/test_console.py"


def _after(route, fields, page=""):
    """Return a `page` that posts first. By default, it is the page to which that leads."""

    async def create(browser):
        answer = await browser.post(route, fields)
        return page or answer.header("location")

    return create


async def _guest(browser):
    await browser.post("/admin/guests/mode", {"guests": "users"})
    return await _after("/admin/guests/add", {"address": "gina@outside.test"})(browser)


def _form(*arguments, **options):
    return Editable(*arguments, is_for_admin=True, **options)


ROWS = [
    _form(
        "accounts",
        "/admin/settings",
        "/admin/settings",
        ("sign_up", "closed", "open"),
        ("quota", "2"),
    ),
    _form(
        "language",
        "/admin/settings/language",
        _after("/admin/settings/language", {"language": "en"}),
        ("language", "de", "fr"),
    ),
    _form(
        "meetings",
        "/admin/settings/meetings",
        "/admin/settings",
        ("meeting_service", "https://a.test/", "https://b.test/"),
    ),
    _form(
        "appearance",
        "/admin/appearance",
        "/admin/appearance",
        ("name", "Club", "Choir"),
        ("colour", "#123456"),
    ),
    _form("guests", "/admin/guests/mode", "/admin/guests", ("guests", "administrators", "users")),
    _form(
        "last_day", "/admin/guests/<name>/limit", _guest, ("last_day", "2030-01-01", "2031-01-01")
    ),
    _form("quota", "/admin/users/<name>/<action>", "/admin/users/ada", ("quota", "2.5", "none")),
    _form(
        "group",
        "/admin/groups/<name>/<action>",
        _after("/admin/addresses/group", {"action": "create", "name": "board"}),
        ("description", "Elected", "Appointed"),
        ("folder", "on"),
    ),
    _form(
        "room",
        "/admin/rooms/<action>",
        _after("/admin/rooms/create", {"name": "lab", "title": "Lab"}),
        ("title", "Laser", "Microscope"),
        ("kind", "instrument"),
        selector="form[action$=save]",
    ),
    _form(
        "backups",
        "/admin/backups",
        _after("/admin/backups", {"target": "s3://first/x"}, "/admin/backups"),
        ("target", "s3://second/x", "s3://third/x"),
        ("keep_daily", "9"),
    ),
    TestedBy("/admin/addresses/<kind>", f"{_TESTS}: test_removed_target_of_an_alias_stays_removed"),
    TestedBy("/admin/dns/<action>", f"{_TESTS}: test_addresses_of_a_machine"),
    TestedBy(
        "/admin/moves/<migration_id>/change /account/moves/<migration_id>/change",
        f"{_TESTS}: test_password_for_an_old_server_goes_to_no_other",
    ),
    NoEdit(
        "creates or adds",
        "/admin/add-machine /admin/add-user /admin/guests/add /admin/guests/<name>/promote "
        "/admin/import /admin/moves/new /admin/users/invite /admin/users/<name>/reset",
    ),
    NoEdit(
        "deletes",
        "/admin/add-machine/revoke /admin/deletions/<name> /admin/guests/<name>/remove "
        "/admin/links/revoke /admin/users/revoke",
    ),
    NoEdit(
        "starts an action, or sets one named state",
        "/admin/backups/<action> /admin/deletions/<name>/<action> /admin/jobs/retry "
        "/admin/mail-queue/<action> /admin/moves/<migration_id> /admin/servers/<node_id>/<action> "
        "/admin/renames/<name> /admin/upgrade/finalize /admin/warnings/<action>",
    ),
]
