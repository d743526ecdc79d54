"""Admin page with the background jobs and the version of the data."""

from __future__ import annotations

from collections import Counter
from typing import Final

from attrs import define

from penncloud.services.base.job_administration import DataStatus
from penncloud.services.base.jobs import NoSuchJob
from penncloud.store.table import Unavailable
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest

PER_PAGE: Final = 50


@define
class JobPages:
    context: WebContext

    async def show(self, request: WebRequest, problem: str = "") -> bytes:
        """Return the table of jobs. The argument `after` is the `position` of a job."""
        if problem:
            request.setResponseCode(409)
        jobs = await self.context.cloud.job_admin.all()
        after = request.query.text("after", "")
        following = [job for job in jobs if job.position > after]
        return self.context.page(
            request,
            "admin/jobs.html",
            tab="jobs",
            has_tablets=not self.context.cluster.store.url,
            jobs=following[:PER_PAGE],
            counts=Counter(job.state for job in jobs),
            data=await self._data_status(),
            now=self.context.environment.now(),
            next=following[PER_PAGE - 1].position if len(following) > PER_PAGE else "",
            done="A frontend tries it now." if request.query.text("done", "") else "",
            problem=problem,
        )

    async def retry(self, request: WebRequest) -> bytes:
        """Retry the job in the form, or without one all failing jobs."""
        form, jobs = request.form(), self.context.cloud.job_admin
        try:
            if kind := form.text("kind", ""):
                await jobs.retry(request.login.name, kind, form.text("key", ""))
            else:
                await jobs.retry_failing(request.login.name)
        except NoSuchJob:
            return await self.show(request, "This job does not exist any more.")
        return see_other(request, "/admin/jobs?done=retry")

    async def _data_status(self) -> DataStatus | None:
        try:
            nodes = (await self.context.directory.view()).nodes
        except Unavailable:
            return None  # Jobs run without the coordinators, too.
        return await self.context.cloud.job_admin.data_status(nodes)


def mount(app: Application, context: WebContext) -> None:
    pages = JobPages(context)
    app.route("/admin/jobs", access="admin")(pages.show)
    app.route("/admin/jobs/retry", methods=["POST"], access="admin")(pages.retry)
