"""Lets the job that indexes files read documents in the process of the test. Importing this has that effect.

A clock cannot start processes, and starting them is slow.
"""

from penncloud.services.files import feature
from penncloud.services.previews import documents


class ReaderWithoutProcess:
    """A `Renderer` that only reads words."""

    def __init__(self, reactor=None):
        pass

    async def render(self, _client, _kind, _path, content):
        request = b"".join([piece async for piece in content])
        return documents.load_reader(request, lambda: None)(b"")


feature.Renderer = ReaderWithoutProcess
