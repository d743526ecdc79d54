"""Running asyncio code in tests."""

import asyncio
from concurrent.futures import ThreadPoolExecutor


def run(coroutine):
    # After a journey, Playwright's event loop occupies the main thread.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, coroutine).result()
