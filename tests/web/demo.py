"""The web frontend alone, over an in-memory store: for looking at pages while working on them.

    python -m tests.web.demo [PORT]

Everything is forgotten when it ends. There is an account `admin` with the password `password`. The page
`/components` shows all components of the design.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import cast

from jinja2 import BaseLoader, ChoiceLoader, FileSystemLoader
from twisted.internet.defer import Deferred
from twisted.logger import globalLogBeginner, textFileLogObserver

from penncloud.platform.process import real_environment
from penncloud.store.client.directory import NodeInfo
from tests.web.frontend import start_frontend


def main() -> None:
    from twisted.internet import reactor as global_reactor

    reactor: object = global_reactor
    port = int(sys.argv[1]) if len(sys.argv) > 1 else 8081
    globalLogBeginner.beginLoggingTo([textFileLogObserver(sys.stdout)])
    frontend = start_frontend(reactor, port=port, environment=real_environment(reactor))
    frontend.directory.set(
        NodeInfo("storage", "storage-1", "127.0.0.1", 8700, 1001, "live"),
        NodeInfo("storage", "storage-2", "127.0.0.1", 8701, 1002, "suspected"),
        NodeInfo("http", "http-1", "127.0.0.1", port, 1003, "live"),
    )
    accounts = frontend.context.cloud.accounts
    Deferred.fromCoroutine(
        accounts.create("admin", "password", reserved_names=True, default_password=True)
    ).addErrback(lambda failure: failure.printTraceback())
    templates = frontend.context.templates
    own = FileSystemLoader(Path(__file__).parent)
    templates.loader = ChoiceLoader([cast(BaseLoader, templates.loader), own])
    frontend.site.application.route("/components")(
        lambda request: frontend.context.page(request, "all_components.html")
    )

    print(f"http://localhost:{frontend.port}/", flush=True)
    global_reactor.run()


if __name__ == "__main__":
    main()
