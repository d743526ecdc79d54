"""The spam filter, which learns from each mailbox what its owner regards as junk.

`tokens` and `model` compute, without I/O. `learning` collects the examples of a mailbox and stores its model
in `storage`. `judging` applies the models to new messages. `training` has what users have marked.
`reasons` says why a message is in Junk.
"""
