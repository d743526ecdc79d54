"""Runs the conversion of old data in a test that has written some."""

from penncloud.services.base.declarations import convert_old_data
from penncloud.services.base.migrations import MIGRATIONS_ROW
from penncloud.services.migrations.old_data import POSITION


async def convert_again(cloud):
    """Convert the old data, also if that was done before, as after a restore."""
    await MIGRATIONS_ROW.open(cloud.table).delete(POSITION)
    await convert_old_data(cloud.features)
