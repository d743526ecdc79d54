"""Calls. Browsers send audio and video to each other; the cloud tells them how to connect.

docs/decisions/calls.md explains the design.
"""
