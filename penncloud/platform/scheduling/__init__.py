"""Scheduling on the main thread of a process: the reactor, timers, clocks and long work."""
