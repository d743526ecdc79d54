"""Log observer that writes Twisted's usual lines in less time, because each message or request has one.

2026-01-31T12:00:00+0000 [penncloud.taps._service#info] storage-1 is ready
"""

from __future__ import annotations

import time
from typing import TextIO

from twisted.logger import FileLogObserver, ILogObserver, LogEvent, formatEventAsClassicLogText

from penncloud.platform.text.terminal_text import escaping


def text_log(out: TextIO) -> ILogObserver:
    return FileLogObserver(escaping(out), _as_text)


def _as_text(event: LogEvent) -> str | None:
    if "log_failure" in event or "log_system" in event or "log_flattened" in event:
        return formatEventAsClassicLogText(event)
    try:
        text = event["log_format"].format_map(event).replace("\n", "\n\t")
        when = time.strftime("%Y-%m-%dT%H:%M:%S%z", time.localtime(event["log_time"]))
        system = f"{event['log_namespace']}#{event['log_level'].name}"
    except Exception:  # noqa: BLE001 - Twisted knows further formats, and reports invalid ones
        return formatEventAsClassicLogText(event)
    return f"{when} [{system}] {text}\n" if text else None
