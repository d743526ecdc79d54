from types import SimpleNamespace

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.imports.imapclient_internals import list_folders


class ListTests(SynchronousTestCase):
    def test_a_client_without_the_private_name_lists_its_folders(self):
        parsed = [((b"\\Sent",), b"/", b"Out"), ((), None, "2026"), ((), b".", None)]
        self.assertEqual(
            list_folders(SimpleNamespace(list_folders=lambda: parsed)),
            [({"\\sent"}, "/", b"Out"), (set(), "", b"2026"), (set(), ".", b"NIL")],
        )
