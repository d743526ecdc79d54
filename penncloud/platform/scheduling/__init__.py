"""How work shares the one thread of a process: the reactor, timers, clocks and long work."""
