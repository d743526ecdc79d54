"""Groups that are mailing lists. `mail.list_feature` builds the services.

- `rows`: what a list stores
- `intake`: mail to a list: posts, requests and bounces
- `distribution`, `rewriting`: the job that sends posts, and the header of their copies
- `roster`, `subscriptions`: who gets the posts, and how people join and leave
- `management`, `member_files`, `member_states`: what managers do, and the files that they import
- `notifications`: held posts
"""
