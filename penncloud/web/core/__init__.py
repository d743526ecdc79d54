"""The web framework that all pages use: requests, routing, forms, live updates and the page frame.

- `site`, `request`, `body`: HTTP. `routing` finds the route, and `application` checks the login: start there
- `security`, `conditions`, `held_rights`, `errors`: checking and refusing requests
- `context`: what a feature's `mount` gets
- `forms`, `rendering`, `template_optimizer`, `compiled_templates`, `statics`: pages
- `languages`, `translations`, `time_zones`: the reader's language and time
- `people_field`, `encodings`, `group_members`, `fields`: parts that several pages share
- `api`, `endpoints`: the JSON API
- `topics`, `events`, `websocket`: live updates
"""
