"""Base classes of the tests of the comments, history, pictures and lifecycle of documents."""

import json
import re
from html import unescape
from itertools import count

from penncloud.services.files.documents.comments import exported_comments
from penncloud.services.files.documents.comments.rows import THREADS
from penncloud.services.files.documents.history.rows import PARTS
from penncloud.services.files.tree.rows import CLEANUP
from penncloud.store.table import Unavailable
from penncloud.web.core.request import SESSION_COOKIE
from tests.rights.ways import Http, Login
from tests.web.files.documents.case import PASSWORD, DocumentCase

PNG = b"\x89PNG\r\n\x1a\n pixels"

TEXT = "one\ntwo\n"


class CommentCase(DocumentCase):
    """A visitor is a username, or the token of a link with the secret of a browser."""

    def ask(self, visitor, route="", query="", **body):
        headers = {"accept": "application/json"}
        if isinstance(visitor, tuple):
            query += f"&link={visitor[0]}&guest=Zoe"
            visitor, headers["x-guest-secret"] = "eve", visitor[1]
        url, session = (
            f"/file/document/{self.document_id}/comments{route}?{query}",
            self.sessions[visitor],
        )
        login = Login(
            visitor, PASSWORD, cookies={SESSION_COOKIE: session.cookie}, csrf=session.csrf
        )
        request = f"POST {url} {json.dumps(body)}" if body else f"GET {url}"
        return Http(self.servers, login, request, headers).finish()

    def place(self, anchor=None):
        passage = {"quote": "one", "length": 3}
        return {"passage": passage, "generation": self.head().generation, "anchor": anchor}

    def write(self, visitor, text, comment="", thread="t", place=None):
        body = {"thread": thread, "comment": comment or thread, "place": place or self.place()}
        return self.ask(visitor, "/write", text=text, **body).json

    def delete(self, visitor, comment):
        return self.ask(visitor, "/delete", thread="t", comment=comment).json

    def link(self, **options):
        return self.do(self.shares.create_link(self.file, **options)).token

    @property
    def row(self):
        return self.cloud.documents.row(self.document_id)

    def texts(self):
        threads = self.do(self.row.values(THREADS))
        return [x["text"] for each in exported_comments(threads) for x in each["comments"]]

    def news(self, user):
        found = self.do(self.cloud.notifications.news(user)).notifications
        return sorted((x.title, x.text) for x in found if x.kind.startswith("comment"))


class HistoryCase(DocumentCase):
    def history(self, path="", user="bob", method="GET"):
        return self.request(user, f"{method} /file/document/{self.document_id}/history{path}")

    def pages(self, user="bob"):
        """Return the HTML of the states, oldest first."""
        found = re.findall(
            r'data-segment="(\w+)" data-number="(\d+)"', self.history(user=user).text
        )
        pages = (self.history(f"/state?segment={x}&number={n}", user) for x, n in reversed(found))
        return [each.find(r"(?s)data-history-text>(.*)</div>") for each in pages]

    def changes(self, user="bob"):
        mark = r'(?s)<(ins|del) [^>]*data-author="(.*?)".*?>(.*?)</\1>'
        return [re.sub(mark, r"[\1 \2:\3]", each) for each in self.pages(user)]

    def texts(self):
        markup = r"(?s)<(del|summary)\b.*?</\1>|<.*?>"
        return [unescape(re.sub(markup, "", each)) for each in self.pages()]

    def causes(self):
        return re.findall(r'data-cause="(\w+)"', self.history().text)[::-1]

    def overwrite(self, content):
        self.put(content)
        self.do(self.cloud.documents.save(self.document_id))

    def stored_bytes(self):
        return sum(map(len, self.do(self.cloud.documents.row(self.document_id).values(PARTS))))


class PictureCase(DocumentCase):
    def paste(self, user="ann", content=PNG, query="name=My photo.png&upload=1"):
        url = f"/file/document/{self.document_id}/picture?{query.replace(' ', '+')}"
        return self.request(user, f"POST {url} {content.decode('latin-1')}")

    def get(self, user, path, route="picture"):
        path = path.replace("%", "%25")
        return self.request(user, f"GET /file/document/{self.document_id}/{route}?path={path}")

    def check_shown(self, user, path):
        self.assertIn("pixels", self.get(user, path).body)


class LifecycleCase(PictureCase):
    def leave_unsaved(self, text="unsaved"):
        """The edit is confirmed, but no editor and no early job is left to write it."""
        self.do(self.cloud.accounts.set_quota("ann", 9))
        editor = self.editor("ann")
        editor.type(text)
        self.wait()
        editor.disconnect()
        self.wait()
        self.assertEqual((editor.unconfirmed, self.content().decode()), ([], TEXT))

    def give_space(self):
        self.do(self.cloud.accounts.set_quota("ann", None))

    def run_cleanup(self):
        for _ in range(2):
            self.run_jobs_after(CLEANUP.delay_s + 1)

    def lookup(self, user, path):
        return self.do(self.cloud.files.home(user).lookup(path.split("/")))

    def check_document(self, owner, path, text):
        file = self.lookup(owner, path)
        self.assertEqual(self.content(file).decode(), text)
        self.assertEqual(self.open_page(f"{owner}/{file.id}", owner), self.document_id)

    def traces(self):
        """Return the rows that mention the document."""
        wanted = self.document_id.encode()
        rows = self.table.rows().items()
        return {x for x, cells in rows for col in cells if wanted in x + col + cells[col][1]}

    def crash(self, work, writes):
        """Let only so many mutations of a coroutine happen. Return whether it needs more."""
        numbers = count()
        hook = self.table.refuse(["mutate"], lambda _: next(numbers) >= writes)
        try:
            self.do(work)
        except Unavailable:
            return True
        finally:
            hook.stop()
        return False
