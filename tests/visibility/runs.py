"""Takes the random steps of a seed, and compares the cloud with the model after each."""

from __future__ import annotations

from collections import Counter

from tests.tiers import sample
from tests.visibility.client import Mismatch
from tests.visibility.features import FEATURES, features_of
from tests.visibility.observers import find_faults
from tests.visibility.world import Impossible, World


def name_of(action) -> str:
    return f"{action.__module__.rpartition('.')[2]}.{action.__name__}"


def run(seed: int, steps: int, features=()) -> Counter[str]:
    """Return how often each action was taken. Raises Mismatch. More steps continue the same run."""
    world = World(seed)
    features = features or features_of(seed)
    for feature in FEATURES:
        if hasattr(feature, "prepare"):
            feature.prepare(world)
    for feature in features:
        if hasattr(feature, "start"):
            feature.start(world)
    world.settle()
    world.log.clear()
    actions = [action for each in features for action in each.ACTIONS]
    taken = Counter()
    observed = set(sample(range(steps, 0, -1), every=2))
    try:
        for number in range(1, steps + 1):
            taken[_take_step(world, number, actions, taken)] += 1
            world.settle()
            world.model.allow_notices()
            if number in observed:
                _check(world, features)
    except AssertionError as error:
        replay = f"Replay: python -m tests.visibility --seeds {seed} --steps {number}"
        raise Mismatch("\n".join([f"Seed {seed}:", *world.log, str(error), replay])) from error
    return taken


def _check(world: World, features) -> None:
    faults = list(find_faults(world, features))
    for feature in features:
        if hasattr(feature, "check_dialogs"):
            faults += feature.check_dialogs(world)
    if faults:
        raise Mismatch("\n".join(faults))


def _take_step(world: World, number: int, actions, taken: Counter[str]) -> str:
    """Take a possible action. Those that have been rare so far are more likely."""
    weights = [1 / (0.1 + taken[name_of(each)]) for each in actions]
    while True:
        [action] = world.random.choices(actions, weights)
        world.log.append(f"{number}. {name_of(action)}")
        try:
            action(world)
        except Impossible:
            world.log.pop()
        else:
            return name_of(action)
