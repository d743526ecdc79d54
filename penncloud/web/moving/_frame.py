"""The base class of the migration pages, which adapts them to the admin console or a user's account."""

from __future__ import annotations

from typing import Any

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.moving.plans.service import MigrationService
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import sentence, wait_text
from penncloud.web.core.request import WebRequest


class MigrationPages(Pages):
    def __init__(self, context: WebContext, *, is_own: bool) -> None:
        super().__init__(context)
        self._is_own = is_own
        self.root = "/account/moves" if is_own else "/admin/moves"

    def _service(self, request: WebRequest) -> MigrationService:
        moving, login = self._cloud.moving, request.login
        return moving.own(login.name, login) if self._is_own else moving.administered(login.name)

    def _page(
        self, request: WebRequest, template: str, error: PennCloudError | None = None, **values: Any
    ) -> bytes:
        problem, status = sentence(error) if error else "", 400
        if isinstance(error, TooManyAttempts):
            problem, status = wait_text(error), 429
        values |= {"tab": "moves", "root": self.root, "is_own": self._is_own}
        return self._context.page(request, f"moving/{template}.html", problem, status, **values)
