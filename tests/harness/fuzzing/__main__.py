"""Runs the targets one after another, each in its own process with limits for memory and time."""

from __future__ import annotations

import argparse
import hashlib
import logging
import resource
import signal
import subprocess
import sys
import time
import traceback
from pathlib import Path
from random import Random

from tests.harness.fuzzing.mutations import mutate, stretch

_MEMORY_BYTES = 1024 * 1024 * 1024
_INPUT_CPU_S = 1.0
# Part of the time for large inputs. They run without instrumentation, which would distort their cost.
_STRETCHED_SHARE = 0.3


class TooSlow(BaseException):
    """Not an Exception, so that parsers do not catch it."""


def _interrupt(*_):
    raise TooSlow


def _guarded(name, run, findings):
    """Return a function that runs an input, and saves the first one that fails at each place."""
    resource.setrlimit(resource.RLIMIT_AS, (_MEMORY_BYTES, _MEMORY_BYTES))
    signal.signal(signal.SIGVTALRM, _interrupt)

    def guarded(data):
        try:
            signal.setitimer(signal.ITIMER_VIRTUAL, _INPUT_CPU_S)
            try:
                run(data)
            finally:
                signal.setitimer(signal.ITIMER_VIRTUAL, 0)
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
    return TARGETS


def _guided(name, seconds, corpus, findings):
    import atheris

    with atheris.instrument_imports(include=["penncloud"]):
        target = _targets()[name]
    for number, sample in enumerate(target.samples):
        (corpus / f"sample-{number}").write_bytes(sample)
        target.run(sample)  # Imports and tables do not count as the time of an input.
    flags = [f"-max_total_time={seconds}", "-max_len=2048", "-verbosity=0", "-print_final_stats=1"]
    atheris.Setup([name, str(corpus), *flags], _guarded(name, target.run, findings))
    atheris.Fuzz()


def _stretched(name, seconds, corpus, findings):
    target, random = _targets()[name], Random()
    for sample in target.samples:
        target.run(sample)
    run = _guarded(name, target.run, findings)
    found = [each.read_bytes() for each in corpus.iterdir()] or target.samples
    end, count = time.monotonic() + seconds, 0
    while time.monotonic() < end:
        data = mutate(random, random.choice((found, target.samples)))
        run(stretch(random, data, target.max_bytes))
        count += 1
    print(f"stat::number_of_executed_units: {count}", file=sys.stderr)


def main():
    parser = argparse.ArgumentParser(prog="scripts/fuzz", description=__doc__)
    parser.add_argument("targets", nargs="*", help="names in targets.py (default: all)")
    parser.add_argument("--seconds", type=int, default=200, help="for each target (default: 200)")
    parser.add_argument("--directory", type=Path, default=Path("build/fuzzing"))
    parser.add_argument("--stage", choices=("guided", "stretched"), help=argparse.SUPPRESS)
    options = parser.parse_args()
    findings = options.directory / "findings"
    findings.mkdir(parents=True, exist_ok=True)
    if options.stage:
        (name,) = options.targets
        corpus = options.directory / name
        corpus.mkdir(exist_ok=True)
        stage = _guided if options.stage == "guided" else _stretched
        return stage(name, options.seconds, corpus, findings)
    has_failed = False
    for name in options.targets or _targets():
        for stage, share in (("guided", 1 - _STRETCHED_SHARE), ("stretched", _STRETCHED_SHARE)):
            seconds = max(1, round(options.seconds * share))
            command = [sys.executable, "-m", __package__, name, f"--stage={stage}"]
            command += [f"--seconds={seconds}", f"--directory={options.directory}"]
            result = subprocess.run(
                command, stderr=subprocess.PIPE, text=True, errors="replace", check=False
            )
            inputs = result.stderr.partition("number_of_executed_units:")[2].split()
            if result.returncode or not inputs:
                has_failed = True
                print(result.stderr[-2000:], file=sys.stderr)
            else:
                print(f"{name}, {stage}: {inputs[0]} inputs in {seconds} s", flush=True)
    return int(has_failed or any(findings.iterdir()))


if __name__ == "__main__":
    sys.exit(main())
