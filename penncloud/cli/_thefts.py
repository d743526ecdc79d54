"""What `node remove --stolen` and `doctor` need to find the secrets of stolen disks."""

from __future__ import annotations

import argparse
from typing import cast

from penncloud.cli._servers import get_public_dns
from penncloud.deploy.cloud_access import CloudClient
from penncloud.deploy.machines.machine_secrets import MachineSecrets
from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import Outside
from penncloud.services.cloud import Cloud
from penncloud.services.health.thefts import Thefts


def public_dns(arguments: argparse.Namespace, environment: Environment) -> Outside:
    """Return the `Outside` of a cloud that sees its records in DNS as other mail servers do."""
    return Outside(environment.reactor, get_public_dns(arguments, environment))


def thefts_of(arguments: argparse.Namespace, cloud: Cloud) -> Thefts:
    directory = cast(CloudClient, cloud.directory)
    secrets = MachineSecrets(cloud.environment, cloud.cluster, directory, arguments.config)
    return Thefts(cloud, secrets.all())
