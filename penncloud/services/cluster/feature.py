"""The declaration of what the cloud stores about its own servers."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature
from penncloud.services.cluster.certificate_warnings import CertificateWarnings
from penncloud.services.common import Common
from penncloud.services.mail.feature import MailFeature


class ClusterFeature(Feature):
    """The state of servers, and the public certificate."""

    name = "cluster"

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        notices = common.feature(MailFeature).notices
        self.certificate_warnings = CertificateWarnings(
            common.environment, common.table, common.cluster, common.accounts, notices
        )
