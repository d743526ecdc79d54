"""The outgoing mail queue. `items` implements it, and `waiting` lists it for administrators.

The mail server sends the items and tries them again, see `penncloud.smtp.queue_runner`.
"""
