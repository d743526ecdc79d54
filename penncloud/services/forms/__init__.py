"""Forms (surveys and sign-up sheets), polls, and polls for a date, with their answers.

`questions` and `totals` are the rules, and `rows` the cells. `forms` and `answers` have the use cases,
`upkeep` the job with the confirmations, and `links` the listing and pausing of public links. `polls` and
`dates` make forms with one question, for chat and for the calendar. For requests such as expense claims,
`decisions` approves answers, `sheet_flows` copies them to a spreadsheet, and `file_archive` zips their files.
"""
