"""The benchmark of chat: `python -m bench.chat`."""
