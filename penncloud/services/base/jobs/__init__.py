"""Background work that any frontend can do.

- `queue`: kinds of jobs, and how features request runs. Start there
- `runner`: calls the handlers, under a lease
- `migrator`: the jobs that visit all owners
- `retention`: the time that counts for a handler that erases old data
- `administration`: lists and retries jobs
"""
