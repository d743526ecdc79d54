"""Migrations: jobs that import many people from one old system, or a user's own data.

`service` has the use cases, and `workers` the jobs that copy. docs/decisions/moving.md gives the reasons.
"""
