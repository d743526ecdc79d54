"""Web Push: brings notifications to devices on which no page is open.

- `protocol`, `client`: subscriptions, encryption and signatures; the request to a push service
- `devices`: the browsers of a user that have subscribed
- `sender`: sends to all of them, and repeats. `notifications.announcer` decides when
- `feature`: the declaration of rows and jobs
"""
