"""Deterministic simulation of whole clusters in one process.

The servers run their production code on a simulated clock, network and disk. A scenario derives
everything from one seed: cluster size, workloads and faults. See docs/developing/simulation.md.
"""
