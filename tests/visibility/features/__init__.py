"""The features whose visibility is tested. Each module has:

- `ACTIONS`: functions that change the cloud and the model alike. One that has nothing to act on raises
  `Impossible`, through `World.pick` or `require`, before it changes anything.
- `observe(world, client)`, which yields a `View` for each of its surfaces.
- Optionally `prepare(world)` for every run, `start(world)` for those with the module, and
  `check_dialogs(world)`, which yields faults.
"""

from tests.visibility.features import (
    booking,
    calendars,
    chat,
    contacts,
    documents,
    files,
    forms,
    groups,
    mail,
    people,
    tasks,
)

FEATURES = (people, files, documents, mail, chat, calendars, tasks, booking, contacts, forms)

# A seed uses one of these. With few features, a short run acts on the same thing several times.
THEMES = (
    FEATURES,
    (people, files, documents),
    (people, mail),
    (people, calendars, tasks, booking),
    (people, chat, contacts, forms),
)

# From this seed on, the team begins with a guest and an address book.
FIRST_SEED_WITH_GROUPS = 1000
ALL_FEATURES = (*FEATURES, groups)


def features_of(seed: int) -> tuple:
    theme = THEMES[seed % len(THEMES)]
    if seed < FIRST_SEED_WITH_GROUPS:
        return theme
    return tuple(dict.fromkeys((*theme, groups, tasks, contacts)))
