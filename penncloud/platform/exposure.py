"""Decides from a server's configuration whether the cloud is private, which means local to one machine.

Only a private cloud has open sign-up by default, and accepts the passwords that the manual publishes. No
server has the whole configuration, so a load balancer that is not private says so in each request (`EXPOSED`
in `http.public_address`).
"""

from __future__ import annotations

from urllib.parse import urlsplit

from penncloud.platform.addresses import is_loopback
from penncloud.platform.config import Cluster, Http, Lb, Role, parse_address


def is_private(cluster: Cluster, role: Role) -> bool:
    """Return whether a server has only loopback addresses, and knows of no public name and no proxy."""
    if cluster.acme_names or not is_loopback_only(cluster, role):
        return False
    if isinstance(role, Lb):
        return not role.trusted_proxies
    if isinstance(role, Http):
        return all(map(is_loopback, host_names(cluster, role)))
    return True


def is_loopback_only(cluster: Cluster, role: Role) -> bool:
    """Return whether a server and its coordinators have only loopback addresses."""
    hosts = [parse_address(address)[0] for address in cluster.coordinators]
    return all(map(is_loopback, [*hosts, role.host, role.public_host]))


def host_names(cluster: Cluster, http: Http) -> list[str]:
    """Return the configured names under which users open the cloud, starting with that of `lb_url`."""
    names = [*http.host_names, *cluster.acme_names]
    if not is_loopback(http.public_host):
        names.append(http.public_host)
    try:
        return [urlsplit(http.lb_url).hostname or "localhost", *names]
    except ValueError:
        return [http.lb_url, *names]
