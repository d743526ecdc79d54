"""The list of migrations, a migration's page with its actions, and the items that it skipped."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import as_sentence, tr
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.moving.plans.people_lists import MAX_PEOPLE
from penncloud.services.moving.plans.systems import BadMigration
from penncloud.web.core.application import see_other, send_download
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.moving._frame import MigrationPages

PER_PAGE: Final = 50
# These actions cannot be undone.
_QUESTIONS: Final = ("switch-all", "finish", "cancel", "delete")


class ProgressPages(MigrationPages):
    async def index(self, request: WebRequest) -> bytes:
        if self._is_own:
            return await self._context.settings_page(request, "moving/section.html")
        return self._page(request, "index", **await self.read_list(request))

    async def read_list(self, request: WebRequest) -> dict[str, Any]:
        service = self._service(request)
        results = await service.results() if self._is_own else []
        return {"migrations": await service.all(), "results": results, "root": self.root}

    async def show(
        self, request: WebRequest, migration_id: str, error: PennCloudError | None = None
    ) -> bytes:
        migration = await self._service(request).status(migration_id)
        if (action := request.query.text("ask", "")) in _QUESTIONS and not error:
            return self._page(request, "question", migration=migration, action=action)
        people = sorted(migration.people, key=lambda x: (x.state != "failed", not x.lacking_bytes))
        pages = max(0, len(people) - 1) // PER_PAGE + 1
        number = min(_page_number(request), pages)
        return self._page(
            request,
            "migration",
            error,
            migration=migration,
            people=people[(number - 1) * PER_PAGE : number * PER_PAGE],
            number=number,
            pages=pages,
            sentence=as_sentence,
        )

    async def act(self, request: WebRequest, migration_id: str) -> bytes:
        service, form = self._service(request), request.form()
        actions: Mapping[str, Callable[[], Awaitable[None]]] = {
            "start": lambda: service.start(migration_id),
            "start-gradually": lambda: service.start(migration_id, gradually=True),
            "retry": lambda: service.correct(migration_id),
            "switch": lambda: service.switch(migration_id, [form.text("user")]),
            "switch-all": lambda: service.switch(migration_id, None),
            "remove": lambda: service.remove_people(migration_id, [form.text("user")]),
            "check": lambda: service.check(migration_id),
            "finish": lambda: service.finish(migration_id),
            "cancel": lambda: service.cancel(migration_id),
            "delete": lambda: service.delete(migration_id),
        }
        if (action := form.text("action")) not in actions:
            raise WebError(400, tr("Invalid form data."))
        number = _page_number(request)
        try:
            await actions[action]()
        except (BadMigration, TooManyAttempts) as error:
            return await self.show(request, migration_id, error)
        if action == "delete":
            return see_other(request, self.root)
        query = f"?page={number}" if number > 1 else ""
        return see_other(request, f"{self.root}/{migration_id}{query}")

    async def left_out(self, request: WebRequest, migration_id: str) -> bytes:
        user, after = self._queried_user(request), request.query.text("after", "")[:200]
        items = await self._service(request).left_out(migration_id, user, after, PER_PAGE + 1)
        return self._page(
            request,
            "left_out",
            url=f"{self.root}/{migration_id}",
            user=user,
            items=items[:PER_PAGE],
            has_more=len(items) > PER_PAGE,
            sentence=as_sentence,
        )

    async def result(self, request: WebRequest, migration_id: str) -> bytes:
        user, after = self._queried_user(request), request.query.text("after", "")[:200]
        result = await self._service(request).result(migration_id, user, after, PER_PAGE + 1)
        url = f"{self.root}/{migration_id}"
        return self._page(
            request,
            "result",
            url=url,
            back=self.root if self._is_own else url,  # A user may not see the migration itself.
            result=result,
            items=result.items[:PER_PAGE],
            has_more=len(result.items) > PER_PAGE,
            sentence=as_sentence,
        )

    async def download(self, request: WebRequest, migration_id: str) -> None:
        user = self._queried_user(request)
        rows = self._service(request).left_out_csv(migration_id, user)
        await send_download(request, "left-out.csv", "text/csv; charset=utf-8", rows)

    def _queried_user(self, request: WebRequest) -> str:
        return self._context.cloud.renamed.key(request.query.text("user", "")[:200])


def _page_number(request: WebRequest) -> int:
    return request.query.integer("page", 1, 1, MAX_PEOPLE)
