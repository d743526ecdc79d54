"""Admin page that invites a machine, and shows the command to run there."""

from __future__ import annotations

from penncloud.platform.i18n import tr
from penncloud.services.cluster.machine_invitations import (
    MachineInvitations,
    NewInvitation,
    NotInvited,
)
from penncloud.web.admin._layout import AdminPages, without_backticks
from penncloud.web.core.application import see_other
from penncloud.web.core.request import WebRequest


class AddMachinePages(AdminPages):
    tab = "servers"
    done = {"revoke": tr("Invitation revoked.")}

    @property
    def _invitations(self) -> MachineInvitations:
        context = self._context
        return MachineInvitations(context.environment, context.directory, self._cloud.audit)

    async def show(
        self, request: WebRequest, problem: str = "", made: NewInvitation | None = None
    ) -> bytes:
        try:
            found, obstacle = await self._invitations.list(), ""
        except NotInvited as error:
            found, obstacle = None, without_backticks(error)
        return self._page(
            request,
            "add_machine",
            problem,
            problem_status=409,
            found=found,
            obstacle=obstacle,
            made=made,
        )

    async def invite(self, request: WebRequest) -> bytes:
        password = request.form().text("password", "")
        try:
            made = await self._invitations.create(request.login.name, password=password)
        except NotInvited as error:
            return await self.show(request, without_backticks(error))
        return await self.show(request, made=made)

    async def revoke(self, request: WebRequest) -> bytes:
        try:
            await self._invitations.revoke(request.login.name, request.form().text("id"))
        except NotInvited as error:
            return await self.show(request, without_backticks(error))
        return see_other(request, "/admin/add-machine?done=revoke")
