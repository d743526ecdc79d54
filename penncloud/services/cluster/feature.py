"""The declaration of what the cloud stores about its own servers."""

from __future__ import annotations

from penncloud.services.base.declarations import Feature, RowKind
from penncloud.services.cluster.certificate_warnings import CertificateWarnings
from penncloud.services.common import Common
from penncloud.services.mail.feature import MailFeature


class ClusterFeature(Feature):
    """The state of servers, and the public certificate."""

    name = "cluster"
    rows = (
        RowKind(
            "certificate",
            "The public certificate.",
            {
                "current": "JSON: the certificate in use, with its key",
                "renewal": "JSON: when the next one can be ordered, and the last error",
                "schedule": "JSON: when the authority wants it to be renewed",
                "warning": "JSON: the latest mail to the administrators",
                "challenges": "JSON: responses to the challenges of the authority",
                "account": "PEM: the key of the account at the authority",
            },
        ),
        RowKind(
            "stopped-servers",
            "The servers that an administrator has stopped.",
            {"ID": "the incarnation that was stopped"},
        ),
        RowKind(
            "servers",
            "The directory of servers of a cloud with PostgreSQL. It is not in backups.",
            {
                "server/ID": "the latest report of a server",
                "disabled/ID": "empty; the frontend gets no new clients",
            },
        ),
        RowKind(
            "backup/cluster",
            "What backups know about this cloud. It is not in backups.",
            {
                "id": "a random id",
                "restored": "time of the latest restore",
                "bucket": "empty; the blobs are in S3",
            },
        ),
        RowKind(
            "restore/{number}",
            "Written while a restore advances the version of a tablet.",
            {"version": "empty"},
        ),
    )

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        notices = common.feature(MailFeature).notices
        self.certificate_warnings = CertificateWarnings(
            common.environment, common.table, common.cluster, common.accounts, notices
        )
