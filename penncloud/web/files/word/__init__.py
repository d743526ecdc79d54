"""The editor of Word files: its page, the routes below `/file/document/ID/word`, and its live updates."""

from __future__ import annotations

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.files._entries import with_error_responses
from penncloud.web.files.word._dictionary import DictionaryRoutes
from penncloud.web.files.word._live import WordTopic
from penncloud.web.files.word._page import NewWordFiles, user_word_page, visitor_word_page
from penncloud.web.files.word._routes import WordRoutes

__all__ = ["mount_word", "user_word_page", "visitor_word_page"]


def mount_word(app: Application, context: WebContext) -> None:
    create = with_error_responses(NewWordFiles(context).create)
    app.route("/file/word", methods=["POST"], guests=True)(create)
    WordRoutes(context).mount(app)
    DictionaryRoutes(context).mount(app)
    context.events.add("word", WordTopic(context.cloud), guests=True)
