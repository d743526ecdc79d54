"""Mail merge: sends one personal message to each row of a table.

`tables` reads the rows and checks them, and `records` has the cells. `merges` has the use cases, `messages`
builds the message of a row, and `sender` is the job. The fields are filled by `formats.merge_fields`.
"""
