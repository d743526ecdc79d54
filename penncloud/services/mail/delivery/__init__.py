"""Delivery of received messages. `local_delivery` has all steps in their order.

It uses `batches` for fewer writes, and `forwarding` for other addresses.
"""
