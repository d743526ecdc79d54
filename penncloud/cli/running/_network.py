"""Prints the checks of the machine's network, for `penncloud setup` and `penncloud join`."""

from __future__ import annotations

from penncloud.cli._command import print_line
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.machines.network_check import check_network
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError


async def show_network(
    environment: Environment, layout: Layout, *, with_pointers: bool = False
) -> None:
    """Print the findings. Neither they nor a failure of the check change the exit code."""
    try:
        findings = await check_network(environment, layout, with_pointers=with_pointers)
    except PennCloudError as error:
        print_line(f"The network of this machine cannot be checked: {error}")
        return
    if findings:
        print_line("\nNetwork of this machine:")
    for each in findings:
        print_line(f"{each.level:8} {each.text}")
        if each.advice:
            print_line(f"{'':8} -> {each.advice}")
