"""Makes the reactor available as `--reactor prompt`. PennCloud's servers use it by default."""

from twisted.application.reactors import Reactor

prompt = Reactor(
    "prompt",
    "penncloud.platform.scheduling.prompt_reactor",
    "epoll(7) with fewer system calls for small responses",
)
