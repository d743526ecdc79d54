"""Torture tests: real processes under real faults, with the workloads and checkers of the simulation.

See docs/developing/torture.md.
"""
