"""Runs the targets one after another, each in its own process with limits for memory and time."""

from __future__ import annotations

import argparse
import gc
import hashlib
import io
import logging
import multiprocessing
import os
import resource
import subprocess
import sys
import time
import traceback
from contextlib import redirect_stderr
from functools import partial
from pathlib import Path
from random import Random

from tests.harness.fuzzing.mutations import mutate, stretch
from tests.harness.fuzzing.time_limits import LIMIT, TooSlow

_MEMORY_BYTES = 1024 * 1024 * 1024
_RUN_S = 3600
# Part of the time for large inputs. They run without instrumentation, which would distort their cost.
_STRETCHED_SHARE = 0.3
_STAGES = ("guided", "stretched")
_COUNT = "stat::number_of_executed_units:"  # as libFuzzer writes it


def _guarded(name, run, findings):
    """Return a function that runs an input, and saves the first one that fails at each place."""
    resource.setrlimit(resource.RLIMIT_AS, (_MEMORY_BYTES, _MEMORY_BYTES))

    def guarded(data, of_size=None, size=0):
        try:
            if of_size:
                LIMIT.check_growth(run, of_size, size)
            else:
                LIMIT.run(run, data)
        except (Exception, TooSlow) as error:  # noqa: BLE001
            frames = traceback.extract_tb(error.__traceback__)
            place = ([each for each in frames if "/penncloud/" in each.filename] or frames)[-1]
            line = hashlib.sha256(f"{place.line}".encode()).hexdigest()[:6]
            path = findings / f"{name}-{type(error).__name__}-{place.name}-{line}"
            if not path.exists():
                path.write_bytes(data)
                path.with_suffix(".txt").write_text(traceback.format_exc(-20), errors="replace")
                print(f"finding: {path}", flush=True)

    return guarded


def _targets():
    from tests.harness.fuzzing.targets import TARGETS

    logging.disable()
    gc.freeze()  # Otherwise an input would pay for a collection that visits all modules.
    # With the threshold of the tests, it would pay for the garbage of thousands of inputs.
    gc.set_threshold(700)
    return TARGETS


def _guided(name, target, seconds, directory):
    import atheris

    corpus = directory / name
    corpus.mkdir(exist_ok=True)
    for number, sample in enumerate(target.samples):
        (corpus / f"sample-{number}").write_bytes(sample)
    flags = [f"-max_total_time={seconds}", "-max_len=2048", "-verbosity=0", "-print_final_stats=1"]
    # libFuzzer's own report of slow inputs counts the time of other processes, too.
    flags += [f"-artifact_prefix={directory}/findings/{name}-", "-report_slow_units=1000"]
    atheris.Setup([name, str(corpus), *flags], _guarded(name, target.run, directory / "findings"))
    atheris.Fuzz()


def _stretch(seed, data, size):
    """With one seed, all sizes repeat the same piece."""
    return stretch(Random(seed), data, size)


def _stretched(name, target, seconds, directory):
    run, random = _guarded(name, target.run, directory / "findings"), Random()
    found = [each.read_bytes() for each in directory.glob(f"{name}/*")] or target.samples
    end, count = time.monotonic() + seconds, 0
    while time.monotonic() < end:
        data = mutate(random, random.choice((found, target.samples)))
        of_size = partial(_stretch, random.random(), data)
        run(of_size(target.max_bytes), of_size, target.max_bytes)
        count += 1
    print(f"{_COUNT} {count}", file=sys.stderr, flush=True)


def _with_log(log, function, *arguments):
    with log.open("w") as file:
        os.dup2(file.fileno(), sys.stderr.fileno())
    function(*arguments)


def _run_stage(options):
    """Import the parsers once, which takes long with instrumentation, and fork for each target."""
    if options.stage == "guided":
        import atheris

        with atheris.instrument_imports(include=["penncloud"]), redirect_stderr(io.StringIO()):
            targets = _targets()
        function, share = _guided, 1 - _STRETCHED_SHARE
    else:
        targets, function, share = _targets(), _stretched, _STRETCHED_SHARE
    seconds = max(1, round((options.seconds or _RUN_S / len(targets)) * share))
    log, status = options.directory / "log", 0
    for name in options.targets or targets:
        for sample in targets[name].samples:
            targets[name].run(sample)  # Imports and tables do not count as the time of an input.
        arguments = (log, function, name, targets[name], seconds, options.directory)
        process = multiprocessing.get_context("fork").Process(target=_with_log, args=arguments)
        process.start()
        process.join()
        output = log.read_text(errors="replace")
        if process.exitcode == 0:
            count = output.partition(_COUNT)[2].split()[0]
            print(f"{name}, {options.stage}: {count} inputs in {seconds} s", flush=True)
        else:
            print(f"{name} has failed:\n{output[-2000:]}", flush=True)
            status = 1
    return status


def main():
    parser = argparse.ArgumentParser(prog="scripts/fuzz", description=__doc__)
    parser.add_argument("targets", nargs="*", help="names in targets.py (default: all)")
    parser.add_argument(
        "--seconds", type=int, help="for each target (default: its part of an hour)"
    )
    parser.add_argument("--directory", type=Path, default=Path("build/fuzzing"))
    parser.add_argument("--stage", choices=_STAGES, help="run only one of the two stages")
    options = parser.parse_args()
    findings = options.directory / "findings"
    findings.mkdir(parents=True, exist_ok=True)
    if options.stage:
        statuses = [_run_stage(options)]
    else:
        command = [sys.executable, "-m", __package__, *sys.argv[1:]]
        statuses = [subprocess.call([*command, f"--stage={stage}"]) for stage in _STAGES]
    return int(any(statuses) or any(findings.iterdir()))


if __name__ == "__main__":
    sys.exit(main())
