"""Admin page with the background jobs and the version of the data."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.jobs.administration import DataStatus
from penncloud.services.base.jobs.queue import NoSuchJob
from penncloud.store.table import Unavailable
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.request import WebRequest

PER_PAGE: Final = 50


class JobPages(AdminPages):
    async def show(self, request: WebRequest, problem: str = "") -> bytes:
        """Return the table of jobs. The argument `after` is a cursor of `JobAdministration.page`."""
        admin = self._cloud.job_admin
        jobs, cursor = await admin.page(request.query.text("after", ""), PER_PAGE)
        counts, incomplete = await admin.counts()
        return self._page(
            request,
            "jobs",
            problem,
            problem_status=409,
            jobs=jobs,
            counts=counts,
            incomplete=incomplete,
            data=await self._data_status(),
            now=self._context.environment.now(),
            next=cursor,
            done=tr("A frontend tries it now.") if request.query.text("done", "") else "",
        )

    async def retry(self, request: WebRequest) -> bytes:
        """Retry the job in the form, or without one all failing jobs."""
        form, jobs = request.form(), self._cloud.job_admin
        try:
            if kind := form.text("kind", ""):
                await jobs.retry(request.login.name, kind, form.text("key", ""))
            else:
                await jobs.retry_failing(request.login.name)
        except NoSuchJob:
            return await self.show(request, tr("This job does not exist any more."))
        return see_other(request, "/admin/jobs?done=retry")

    async def _data_status(self) -> DataStatus | None:
        try:
            nodes = (await self._context.directory.view()).nodes
        except Unavailable:
            return None  # Jobs run without the coordinators, too.
        return await self._cloud.job_admin.data_status(nodes)
